import { RegionBitmap } from '@dmlog/bitmap';
import { Leases } from './leases.js';
import { type NodeState, Presence } from './node-state.js';
import { TrackedBitmap } from './tracked-bitmap.js';

/**
 * Receives the changes of the state that concern the disk image. Called while an ordered message is applied.
 */
export interface StateWatcher {
  /** The region was clean and is dirty now. */
  dirtied(region: number): void;
  /** The region was dirty and is clean now. */
  cleaned(region: number): void;
  /** A node that was presumed dead is back. */
  returned(): void;
  /** A node that is not the writer has written the image. */
  wroteLate(): void;
}

export const NO_WATCHER: StateWatcher = { dirtied() {}, cleaned() {}, returned() {}, wroteLate() {} };

/** Limit on the regions that the search for {@link RegionState.syncHint} scans. */
const SCAN_MAX = 256;

/**
 * The part of `ReplicatedState` that holds the state of each region, and its transitions.
 *
 * A region is
 * - *in sync* when IN_SYNC is answered with yes.
 * - *suspect* when IN_SYNC is still answered with yes although the legs may differ: a
 *   node died while it was writing, or a leg failed. It stays so until every kernel that may assume it in
 *   sync was reloaded ({@link needReload}).
 * - *given up* when it could not be recovered. Each kernel writes it on one leg, by its own region hash. So
 *   no node may recover it before all tables were reloaded.
 * - *work* when a node may lease and recover it.
 *
 * Invariants:
 * 1. `clean` = in sync, not suspect, and marked by no node.
 * 2. `work` = not in sync and not given up. Suspect regions are in sync; given-up ones are not.
 * 3. A leased region is work, or was given up while a live node may be recovering it. It is in the leases of
 *    one node, once.
 * 4. Suspect regions without marks exist only while `needReload` is not empty. So do given-up regions.
 * 5. The regions in `believed` are given up.
 */
export abstract class RegionState {
  readonly regionCount: number;
  readonly inSync: TrackedBitmap;
  readonly suspect: TrackedBitmap;
  readonly givenUp: TrackedBitmap;
  readonly work: RegionBitmap;
  /** In the kernel's bit order: the disk image's bitmap. */
  readonly clean: RegionBitmap;
  protected readonly leases: Leases;
  /**
   * Given-up regions that some kernel may still assume in sync: it got that answer earlier, in this history
   * or in another. While the kernel has such a region marked, it may read both legs.
   */
  readonly believed: TrackedBitmap;
  readonly nodes = new Map<number, NodeState>();
  /**
   * Nodes whose tables have to be reloaded: the kernel may assume that a suspect region is in sync, or write
   * a given-up one.
   */
  readonly needReload = new Set<number>();
  /** Ordered messages applied since the log was founded. */
  position = 0;
  /**
   * The position at which regions that were in sync were given up last. Kernels may write them on one leg
   * without a FLUSH. Not part of a snapshot: only members that were there know it.
   */
  givenUpAt = 0;
  /** The position at which a suspect region became work last. The image may still call it clean. Not in a snapshot either. */
  demotedAt = 0;
  watcher: StateWatcher = NO_WATCHER;

  /** A state in which nothing is in sync. */
  constructor(regionCount: number) {
    this.regionCount = regionCount;
    this.inSync = new TrackedBitmap(regionCount, { searchOnes: false });
    this.suspect = new TrackedBitmap(regionCount, { searchZeros: false });
    this.givenUp = new TrackedBitmap(regionCount, { searchZeros: false });
    this.work = new RegionBitmap(regionCount, { searchZeros: false });
    this.clean = new RegionBitmap(regionCount, { searchOnes: false, searchZeros: false });
    this.believed = new TrackedBitmap(regionCount, { searchZeros: false });
    this.work.fill(true);
    this.leases = new Leases(this.work, this.nodes);
  }

  /** Begins with the regions of `inSync` in sync and clean; only before the first message. */
  begin(inSync: RegionBitmap): void {
    this.inSync.copyFrom(inSync);
    this.clean.copyFrom(inSync);
    this.work.fill(true);
    this.work.andNot(inSync);
  }

  /**
   * Loads the bitmaps of a snapshot. The nodes' marks and leases must be set already. Throws an Error if they
   * contradict each other.
   */
  restore(inSync: RegionBitmap, suspect: RegionBitmap, givenUp: RegionBitmap, believed: RegionBitmap): void {
    this.inSync.copyFrom(inSync);
    this.suspect.copyFrom(suspect);
    this.givenUp.copyFrom(givenUp);
    this.believed.copyFrom(believed);
    this.clean.copyFrom(inSync);
    this.clean.andNot(suspect);
    this.work.fill(true);
    this.work.andNot(inSync);
    this.work.andNot(givenUp);
    for (const node of this.nodes.values()) {
      this.clean.andNot(node.marks);
      for (const region of node.leases) {
        if (this.inSync.get(region) || !this.leased.set(region)) {
          throw new Error(`node ${node.nodeId} has region ${region} leased, which cannot be leased`);
        }
      }
    }
  }

  /** Regions whose legs agree, as far as is known. */
  get inSyncCount(): number {
    return this.inSync.count - this.suspect.count;
  }

  /**
   * The first region about which the node's kernel must keep asking: it never asks again about regions below
   * the hint (`in_sync_hint`). A kernel that has to be reloaded anyway is not held back by given-up regions,
   * unless another kernel may read both of their legs meanwhile.
   */
  syncHint(nodeId: number): number {
    const firsts = [this.work.nextOne(0), this.suspect.nextOne(0)];
    firsts.push(this.needReload.has(nodeId) ? this.#firstReadElsewhere(nodeId) : this.givenUp.nextOne(0));
    return Math.min(...firsts.map((region) => (region < 0 ? this.regionCount : region)));
  }

  /**
   * Whether another node's kernel may read both legs of this given-up region: it assumes that the region is
   * in sync, and has it marked.
   */
  isReadElsewhere(region: number, nodeId: number): boolean {
    if (!this.believed.get(region)) return false;
    for (const node of this.nodes.values()) if (node.nodeId !== nodeId && node.marks.get(region)) return true;
    return false;
  }

  /**
   * The first region that {@link isReadElsewhere}, or a lower one if the scan reaches its limit; −1 for none.
   */
  #firstReadElsewhere(nodeId: number): number {
    let region = this.believed.nextOne(0);
    for (let scanned = 0; region >= 0 && scanned < SCAN_MAX; scanned++) {
      if (this.isReadElsewhere(region, nodeId)) return region;
      region = this.believed.nextOne(region + 1);
    }
    return region;
  }

  isMarked(region: number): boolean {
    for (const node of this.nodes.values()) if (node.marks.get(region)) return true;
    return false;
  }

  /** Regions that some node has leased. */
  get leased(): RegionBitmap {
    return this.leases.regions;
  }

  /** The region at which the next search for work starts. */
  get searchFrom(): number {
    return this.leases.searchFrom;
  }

  set searchFrom(region: number) {
    this.leases.searchFrom = region;
  }

  /** See `Leases.lessee`. */
  lessee(region: number): number {
    return this.leases.lessee(region);
  }

  // Messages of a node. The decoder has checked that the regions are in range.

  mark(node: NodeState, regions: ArrayLike<number>): void {
    for (let i = 0; i < regions.length; i++) this.markOne(node, regions[i] as number);
  }

  /**
   * The node's daemon died and left no state, so its kernel may have marked anything. Every region that is in
   * sync counts as marked by the node, until its table is reloaded.
   */
  markAll(node: NodeState): void {
    for (let r = 0; r < this.regionCount; r++) if (this.inSync.get(r)) this.markOne(node, r);
    this.needReload.add(node.nodeId);
  }

  unmark(node: NodeState, regions: ArrayLike<number>): void {
    for (let i = 0; i < regions.length; i++) this.#unmarkOne(node, regions[i] as number);
  }

  unmarkAll(node: NodeState): void {
    for (let r = node.marks.nextOne(0); r >= 0; r = node.marks.nextOne(r + 1)) this.#unmarkOne(node, r);
  }

  /**
   * The node has recovered regions that it had leased. They stay marked by it until its kernel has cleared
   * them and the legs were flushed.
   */
  synced(node: NodeState, regions: ArrayLike<number>): void {
    for (let i = 0; i < regions.length; i++) {
      const region = regions[i] as number;
      if (!this.leases.take(node, region)) continue;
      // The region was given up meanwhile.
      if (!this.work.clear(region)) continue;
      this.inSync.set(region);
      node.marks.set(region);
    }
  }

  /** A write to one leg failed, or a recovery did. */
  failed(node: NodeState, regions: ArrayLike<number>): void {
    for (let i = 0; i < regions.length; i++) {
      const region = regions[i] as number;
      this.leases.take(node, region);
      this.distrust(region);
    }
    this.askForReloads();
  }

  /** See `Leases.give`. */
  lease(node: NodeState, want: number, preferred: number): void {
    this.leases.give(node, want, preferred);
  }

  /** See `Leases.hasWork`. */
  hasWork(): boolean {
    return this.leases.hasWork();
  }

  release(node: NodeState): void {
    this.leases.release(node);
  }

  // Doubt

  /**
   * Puts every region in doubt, because other nodes may have continued from this state, and written and
   * recovered regions that are unknown here. Kernels keep their earlier answers until their tables are
   * reloaded.
   *
   * @param untouched regions that those nodes have left clean. They stay clean if they are clean here too.
   */
  doubtAll(untouched: RegionBitmap | null = null): void {
    for (let r = 0; r < this.regionCount; r++)
      if (untouched?.get(r) !== true || !this.clean.get(r)) this.distrust(r);
    this.believed.copyFrom(this.givenUp);
    this.askForReloads();
  }

  /**
   * Gives up every region, because nothing is known of the kernel of the node `stranger`. That kernel may
   * assume any region in sync, and write any region on one leg. Other kernels read both legs of the regions
   * that they have marked.
   */
  distrustAll(stranger: NodeState): void {
    for (const node of this.nodes.values()) {
      if (node === stranger) continue;
      for (let r = node.marks.nextOne(0); r >= 0; r = node.marks.nextOne(r + 1))
        if (this.inSync.get(r)) this.believed.set(r);
    }
    for (let r = 0; r < this.regionCount; r++) this.giveUp(r);
    this.askForReloads();
  }

  protected markOne(node: NodeState, region: number): void {
    if (!node.marks.set(region)) return;
    if (this.clean.clear(region)) this.watcher.dirtied(region);
  }

  #unmarkOne(node: NodeState, region: number): void {
    if (!node.marks.clear(region) || !this.inSync.get(region) || this.isMarked(region)) return;
    if (!this.suspect.get(region)) {
      this.clean.set(region);
      this.watcher.cleaned(region);
    } else if (this.needReload.size === 0) this.#demote(region);
  }

  protected giveUp(region: number): void {
    if (!this.inSync.clear(region)) return this.distrust(region);
    this.suspect.clear(region);
    // This is needed for a dirty region too: its mark may be just as recent, and not on the image yet.
    this.givenUpAt = this.position;
    if (this.clean.clear(region)) this.watcher.dirtied(region);
    this.givenUp.set(region);
  }

  /** The legs may differ: a region in sync becomes suspect, any other is given up. */
  protected distrust(region: number): void {
    if (this.inSync.get(region)) {
      this.suspect.set(region);
      if (this.clean.clear(region)) this.watcher.dirtied(region);
    } else if (this.work.clear(region)) {
      this.#dropDeadLease(region);
      this.givenUpAt = Math.max(this.givenUpAt, this.demotedAt);
      this.givenUp.set(region);
    }
  }

  /**
   * The node's marks have no owner any more: its regions become suspect. Regions that are out of sync are
   * recovered anyway.
   */
  protected orphan(node: NodeState): void {
    const { marks } = node;
    let found = false;
    for (let r = marks.nextOne(0); r >= 0; r = marks.nextOne(r + 1)) {
      marks.clear(r);
      if (!this.inSync.get(r)) continue;
      this.suspect.set(r);
      found = true;
    }
    if (found) this.askForReloads(node.nodeId);
  }

  /**
   * Every kernel whose mirror is not suspended has to be reloaded before regions in doubt can be recovered.
   */
  protected askForReloads(except = 0): void {
    for (const node of this.nodes.values()) {
      if (node.presence !== Presence.SUSPENDED && node.nodeId !== except) this.needReload.add(node.nodeId);
    }
    this.#afterReload();
  }

  protected reloaded(nodeId: number): void {
    this.needReload.delete(nodeId);
    this.#afterReload();
  }

  #afterReload(): void {
    if (this.needReload.size > 0 || this.suspect.count + this.givenUp.count === 0) return;
    for (let r = this.suspect.nextOne(0); r >= 0; r = this.suspect.nextOne(r + 1)) {
      if (!this.isMarked(r)) this.#demote(r);
    }
    for (let r = this.givenUp.nextOne(0); r >= 0; r = this.givenUp.nextOne(r + 1)) {
      this.givenUp.clear(r);
      this.believed.clear(r);
      this.work.set(r);
    }
    this.searchFrom = 0;
  }

  /** A suspect region becomes work: no kernel assumes any more that it is in sync, and none writes it. */
  #demote(region: number): void {
    this.demotedAt = this.position;
    this.suspect.clear(region);
    this.inSync.clear(region);
    this.work.set(region);
    this.searchFrom = 0;
  }

  /**
   * The region is given up. A live node keeps its lease until its kernel has ended the recovery, as that may
   * be copying older data; writes wait for it. A node that is not live cannot report that end, and loses the
   * lease now.
   */
  #dropDeadLease(region: number): void {
    if (!this.leased.get(region)) return;
    for (const node of this.nodes.values())
      if (node.presence !== Presence.LIVE) this.leases.take(node, region);
  }

  /** @deprecated Use {@link suspect}. */
  get stale(): TrackedBitmap {
    return this.suspect;
  }
}
