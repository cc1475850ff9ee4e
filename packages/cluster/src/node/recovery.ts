import { type Entry, EntryType, entry, regionEntries } from '../agreed/entries.js';
import { LEASE_MAX } from '../agreed/leases.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ClusterEffects } from '../cluster-effects.js';

/** The number of recovered regions that are announced together, unless another message goes out before. */
const ANNOUNCED_TOGETHER = 16;

/** With this many leased regions left, the node asks for more. */
const LEASE_AGAIN_AT = 16;

const WAITERS_MAX = 64;

/** Sends entries to be ordered, and returns the message's number. */
type Submit = (entries: readonly Entry[]) => number;

/**
 * Recovery on one node. Hands out the regions that the node has leased, one at a time, and announces the ones
 * that its kernel has recovered (rule: no recovery under a write). The caller sends what has to be ordered.
 */
export class Recovery {
  /** The region that the kernel recovers, −1 for none. A repeated request gets it again. */
  handedOut = -1;
  /** Regions that the kernel has recovered and the state does not show yet. */
  readonly recovered = new Set<number>();
  /** Grows with each change of {@link recovered}, so that the owner of a copy need not compare. */
  revision = 0;
  /** Regions that the daemon is writing (`DaemonCopies`). No lease is given back meanwhile. */
  readonly copying = new Set<number>();
  /** This node has left the group's state since those copies began. */
  areCopiesVoid = false;
  #toAnnounce: number[] = [];
  /** Leases that this node has given back because the regions were given up. The state still has them. */
  readonly #givenBack = new Set<number>();
  /** Leases of a daemon whose state is lost. The kernel may be recovering any of them until it asks for work. */
  #inherited: readonly number[] = [];
  /** Number of the LEASE on its way, 0 for none. */
  #leaseNumber = 0;
  /**
   * See {@link releases}; 0 for none. After that message another node may recover what is leased until then.
   */
  #releaseNumber = 0;
  #preferred = -1;
  #waiters: { seq: number; port: number }[] = [];
  readonly #holds: ReadonlySet<string>;
  readonly #isDaemonCopying: () => boolean;

  /** No further region is handed out while `holds` is not empty, or the daemon copies. */
  constructor(holds: ReadonlySet<string> = new Set(), isDaemonCopying: () => boolean = () => false) {
    this.#holds = holds;
    this.#isDaemonCopying = isDaemonCopying;
  }

  /** A LEASE or RELEASE of this node is on its way. */
  get isLeasing(): boolean {
    return this.#leaseNumber !== 0 || this.#releaseNumber !== 0;
  }

  get isHeld(): boolean {
    return this.#holds.size > 0;
  }

  /** Some regions are still to be announced. */
  get hasAnnouncements(): boolean {
    return this.#toAnnounce.length > 0;
  }

  /** A kernel wants to write this region: it should be recovered soon. */
  prefer(region: number): void {
    this.#preferred = region;
  }

  /** GET_RESYNC_WORK. Answers, or holds the request until the submitted LEASE was applied. */
  ask(
    state: ReplicatedState,
    nodeId: number,
    seq: number,
    port: number,
    effects: ClusterEffects,
    submit: Submit,
  ): void {
    if (this.hasInherited) this.#endInherited(state, nodeId, submit);
    if (this.#isDaemonCopying()) return effects.pair(this.handedOut < 0 ? 0 : 1, Math.max(this.handedOut, 0));
    if (this.isHeld) return this.#deny(state, nodeId, effects, submit);
    const region = this.#next(state, nodeId);
    if (region >= 0) {
      this.#leaseMore(state, nodeId, submit);
      return effects.pair(1, region);
    }
    // A region that is being given back goes to the next node that asks.
    const hasWork = this.#releaseNumber !== 0 || state.hasWork();
    if (!hasWork || this.#waiters.length >= WAITERS_MAX) return effects.pair(0, 0);
    if (this.#leaseNumber === 0) this.#lease(submit);
    this.#waiters.push({ seq, port });
    effects.later();
  }

  /** The kernel may be recovering a region that an earlier daemon has leased. */
  get hasInherited(): boolean {
    return this.#inherited.length > 0;
  }

  /** The caller has these leased regions given up. */
  inherit(leases: readonly number[]): void {
    this.#inherited = [...leases];
  }

  #endInherited(state: ReplicatedState, nodeId: number, submit: Submit): void {
    this.#inherited = [];
    this.#giveBack(state, nodeId);
    if (this.hasAnnouncements) submit([]);
  }

  /** Ends the region under way, and gives the other leases back: a suspend of another node would wait. */
  #deny(state: ReplicatedState, nodeId: number, effects: ClusterEffects, submit: Submit): void {
    if (this.handedOut >= 0) return effects.pair(1, this.handedOut);
    if (this.#releaseNumber === 0 && this.#mayRelease(state, nodeId))
      this.releases(submit([entry(EntryType.RELEASE)]));
    effects.pair(0, 0);
  }

  /** This node's message `number` asks for leases. */
  leases(number: number): void {
    this.#leaseNumber = number;
  }

  /** The leased regions whose copy may begin. */
  uncopied(state: ReplicatedState, nodeId: number): number[] {
    if (this.#releaseNumber !== 0) return [];
    const leases = state.nodes.get(nodeId)?.leases ?? [];
    return leases.filter((region) => region !== this.handedOut && this.#isUncopied(state, region));
  }

  #isUncopied(state: ReplicatedState, region: number): boolean {
    return !this.recovered.has(region) && !this.copying.has(region) && state.work.get(region);
  }

  /** The daemon has stopped writing the region. */
  endCopy(state: ReplicatedState | null, nodeId: number, region: number): void {
    this.copying.delete(region);
    if (this.copying.size === 0) this.areCopiesVoid = false;
    if (state?.givenUp.get(region) === true) this.#giveBack(state, nodeId);
  }

  /** This node's message `number` gives leases back or up. Until it is applied no copy begins, or counts. */
  releases(number: number): void {
    this.#releaseNumber = number;
  }

  /** This node's message `number` was applied. */
  applied(state: ReplicatedState, nodeId: number, number: number, effects: ClusterEffects): void {
    if (this.recovered.size > 0) this.#forgetUnleased(state, nodeId);
    if (state.givenUp.count > 0) this.#giveBack(state, nodeId);
    if (number === 0) return;
    if (number === this.#releaseNumber) this.#releaseNumber = 0;
    if (number !== this.#leaseNumber) return;
    this.#leaseNumber = 0;
    // A write may pass while a region is handed out, so only a kernel that waits gets one.
    if (this.#waiters.length > 0) this.#answer(this.#next(state, nodeId), effects);
  }

  /** No node recovers a region that was given up. Writes wait until this kernel has stopped copying it. */
  #giveBack(state: ReplicatedState, nodeId: number): void {
    const leases = state.nodes.get(nodeId)?.leases ?? [];
    for (const region of this.#givenBack) if (!leases.includes(region)) this.#givenBack.delete(region);
    for (const region of leases) {
      if (state.work.get(region) || region === this.handedOut || this.#givenBack.has(region)) continue;
      if (this.copying.has(region) || this.#inherited.includes(region)) continue;
      this.#givenBack.add(region);
      this.#toAnnounce.push(region);
    }
  }

  /** A region in sync is known to all nodes. One that is not leased any more, or is no work, was given up. */
  #forgetUnleased(state: ReplicatedState, nodeId: number): void {
    const leases = state.nodes.get(nodeId)?.leases ?? [];
    for (const region of this.recovered)
      if (!leases.includes(region) || !state.work.get(region)) this.#unrecover(region);
  }

  /** SET_REGION_SYNC with success; true if the region was leased to the node, and so is in sync now. */
  done(state: ReplicatedState, nodeId: number, region: number): boolean {
    if (this.handedOut === region) this.handedOut = -1;
    const leased = state.nodes.get(nodeId)?.leases.includes(region) === true;
    if (!leased || this.recovered.has(region)) return leased;
    if (this.#releaseNumber !== 0) return false;
    if (!state.work.get(region)) {
      this.#giveBack(state, nodeId);
      return false;
    }
    this.#recover(region);
    this.#toAnnounce.push(region);
    return true;
  }

  /** The kernel could not recover the region. */
  failed(region: number): void {
    if (this.handedOut === region) this.handedOut = -1;
    this.#unrecover(region);
  }

  /** Entries that announce what was recovered, if that is worth a message, or `now`. */
  announcement(state: ReplicatedState, nodeId: number, now: boolean): Entry[] {
    const left = (state.nodes.get(nodeId)?.leases.length ?? 0) - this.recovered.size;
    if (!now && this.#toAnnounce.length < ANNOUNCED_TOGETHER && left > 0) return [];
    const regions = this.#toAnnounce;
    this.#toAnnounce = [];
    return regionEntries(EntryType.SYNCED, regions);
  }

  /**
   * The kernel has stopped recovery, and will not report the region that was handed out. True if leases are
   * to be given back.
   */
  stop(state: ReplicatedState | null, nodeId: number, effects: ClusterEffects): boolean {
    this.handedOut = -1;
    this.#inherited = [];
    this.#answer(-1, effects);
    return !this.#isDaemonCopying() && this.#mayRelease(state, nodeId);
  }

  #mayRelease(state: ReplicatedState | null, nodeId: number): boolean {
    return this.copying.size === 0 && (state?.nodes.get(nodeId)?.leases.length ?? 0) > 0;
  }

  /**
   * Takes over what an earlier process left: the kernel is still recovering `handedOut`, and has recovered
   * `recovered`.
   */
  restore(handedOut: number, recovered: readonly number[]): void {
    this.handedOut = handedOut;
    for (const region of recovered) this.#recover(region);
    this.announceAgain();
  }

  /**
   * The group was lost, or an earlier process left it: the last messages may not have been delivered. The
   * state decides which of them count.
   */
  announceAgain(): void {
    this.areCopiesVoid = this.copying.size > 0;
    this.#leaseNumber = 0;
    this.#toAnnounce = [...this.recovered];
  }

  /** The group is gone: no region is leased for now. */
  interrupt(effects: ClusterEffects): void {
    this.#releaseNumber = 0;
    this.#answer(-1, effects);
    this.announceAgain();
  }

  /**
   * The state is a later one of the same history. A region that this node had leased, and has not any more,
   * was given up or is known to be in sync.
   */
  keepLeased(state: ReplicatedState, nodeId: number): void {
    const leases = state.nodes.get(nodeId)?.leases ?? [];
    this.#forgetUnleased(state, nodeId);
    if (!leases.includes(this.handedOut)) this.handedOut = -1;
    this.announceAgain();
  }

  /** Regions that this node may be recovering, or has recovered without the group knowing. */
  get underWay(): number[] {
    return [...this.recovered, ...this.copying, ...(this.handedOut < 0 ? [] : [this.handedOut])];
  }

  /**
   * The state was replaced. Recoveries that were not announced in time are discarded. The kernel may still
   * report the region that was handed out.
   */
  forget(effects: ClusterEffects): void {
    for (const region of this.recovered) this.#unrecover(region);
    this.announceAgain();
    this.#answer(-1, effects);
  }

  #recover(region: number): void {
    this.recovered.add(region);
    this.revision++;
  }

  #unrecover(region: number): void {
    if (this.recovered.delete(region)) this.revision++;
  }

  #next(state: ReplicatedState, nodeId: number): number {
    if (this.handedOut >= 0 || this.#releaseNumber !== 0 || this.isHeld) return this.handedOut;
    if (this.#isDaemonCopying()) return -1;
    const leases = state.nodes.get(nodeId)?.leases ?? [];
    const free = (region: number) => this.#isUncopied(state, region);
    const chosen = leases.includes(this.#preferred) && free(this.#preferred) ? this.#preferred : undefined;
    this.handedOut = chosen ?? leases.find(free) ?? -1;
    return this.handedOut;
  }

  #leaseMore(state: ReplicatedState, nodeId: number, submit: Submit): void {
    const leases = state.nodes.get(nodeId)?.leases ?? [];
    const left = leases.length - this.recovered.size;
    const others = state.work.count - state.leased.count;
    if (this.#leaseNumber === 0 && left <= LEASE_AGAIN_AT && others > 0) this.#lease(submit);
  }

  #lease(submit: Submit): void {
    this.#leaseNumber = submit([entry(EntryType.LEASE, [LEASE_MAX, this.#preferred + 1])]);
  }

  #answer(region: number, effects: ClusterEffects): void {
    for (const { seq, port } of this.#waiters) {
      effects.pairs.push({ seq, port, first: region < 0 ? 0 : 1, second: Math.max(region, 0) });
    }
    this.#waiters = [];
  }

  /** @deprecated Use {@link hasAnnouncements}. */
  get hasNews(): boolean {
    return this.hasAnnouncements;
  }

  /** @deprecated Use {@link prefer}. */
  wishFor(...args: Parameters<Recovery['prefer']>): ReturnType<Recovery['prefer']> {
    return this.prefer(...args);
  }
}
