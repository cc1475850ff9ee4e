import { RegionBitmap } from '@dmlog/bitmap';
import type { Entry } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { Recovery } from './recovery.js';
import type { RecoveryTimeouts } from './recovery-timeouts.js';
import type { ReplicaControls } from './replica-controls.js';

/** More regions than this that a kernel may write on one leg count as all. */
const ONE_LEG_MAX = 65_536;

/**
 * The answers about regions that this node's kernel has cached. A kernel keeps such answers for as long as
 * its table lives, in its region hash (dm-region-hash.c) and in `in_sync_hint` (dm-log-userspace-base.c),
 * while the shared state changes (rule: in sync stays in sync).
 */
export class KernelView {
  readonly #regionCount: number;
  readonly #recovery: Recovery;
  readonly #timeouts: RecoveryTimeouts;
  readonly #controls: ReplicaControls;
  #writesOneLeg = false;
  #oneLeg: Set<number> | null = new Set();
  /** Regions out of sync that the kernel, which is being suspended, writes on both legs. */
  readonly #bothLegs = new Set<number>();
  #hint = 0;

  constructor(
    regionCount: number,
    recovery: Recovery,
    timeouts: RecoveryTimeouts,
    controls: ReplicaControls,
  ) {
    this.#controls = controls;
    this.#regionCount = regionCount;
    this.#recovery = recovery;
    this.#timeouts = timeouts;
  }

  /** The table was live before, and its kernel may write some region on one leg. */
  get writesOneLeg(): boolean {
    return this.#writesOneLeg;
  }

  /** The regions that the kernel may write on one leg. Null: any, as an earlier process answered for them. */
  get oneLeg(): ReadonlySet<number> | null {
    return this.#oneLeg;
  }

  /** Below this region the kernel does not ask whether another node recovers it (`in_sync_hint`). */
  get hint(): number {
    return this.#hint;
  }

  /** An earlier process has answered this kernel. `isLive`: the mirror is still live. */
  inherits(isLive: boolean): void {
    this.#oneLeg = null;
    if (isLive) this.#hint = this.#regionCount;
  }

  /** See `Replica.resume`. */
  resumes(reconnected: boolean, writesOneLeg: boolean): void {
    this.#bothLegs.clear();
    // At the RESUME of a reconnect, the kernel keeps its previous hint.
    this.#hint = reconnected ? this.#regionCount : 0;
    this.#writesOneLeg = writesOneLeg;
    if (!writesOneLeg) this.#oneLeg = new Set();
    else if (this.#oneLeg?.size === 0) this.#oneLeg = null;
  }

  suspends(writesOneLeg: boolean): void {
    this.#bothLegs.clear();
    this.#writesOneLeg = writesOneLeg;
  }

  /** See `Replica.recordOneLeg`. */
  recordOneLeg(region: number): void {
    if (this.#oneLeg === null) return;
    this.#oneLeg.add(region);
    if (this.#oneLeg.size > ONE_LEG_MAX) this.#oneLeg = null;
  }

  /** See `Replica.isInSync`. */
  isInSync(state: ReplicatedState | null, nodeId: number, region: number): boolean {
    if (this.#recovery.recovered.has(region)) return true;
    if (this.#bothLegs.has(region)) return true;
    if (state === null) return false;
    if (!state.inSync.get(region))
      return this.#controls.writesAllLegs && state.givenUp.get(region) && state.needReload.has(nodeId);
    return !state.suspect.get(region) || state.needReload.has(nodeId);
  }

  /** The kernel was sent this sync count. A full count raises its hint to the end of the mirror. */
  countReported(count: number): void {
    if (count >= this.#regionCount) this.#hint = this.#regionCount;
  }

  /** From now on the kernel does not ask about regions below `hint`. */
  hintReported(hint: number): void {
    this.#hint = hint;
  }

  /** See {@link ReplicatedState.syncHint}. */
  syncHint(state: ReplicatedState, nodeId: number): number {
    let hint = state.syncHint(nodeId);
    if (this.#controls.asksForGivenUp && state.givenUp.count > 0)
      hint = Math.min(hint, state.givenUp.nextOne(0));
    // The kernel asks before it writes such a region, as long as it has to wait.
    for (const region of this.#oneLeg ?? []) if (region < hint && state.suspect.get(region)) hint = region;
    return hint;
  }

  /**
   * See `Replica.mustWait` and `Replica.imageShowsGivenUp`. If the kernel has waited for too long
   * (`RecoveryTimeouts.overdueEntries`), the entries that end the wait go to `submit`.
   */
  mustWait(
    state: ReplicatedState,
    nodeId: number,
    region: number,
    nowMs: number,
    imageShowsGivenUp: boolean,
    submit: (entries: readonly Entry[]) => number,
    imageFails = false,
  ): boolean {
    const recovery = this.#recovery;
    if (region === recovery.handedOut) return false;
    const isGivenUp = state.givenUp.get(region);
    const inDoubt = isGivenUp || state.suspect.get(region);
    if (this.isInSync(state, nodeId, region) && !inDoubt) return false;
    // A kernel that has to be reloaded before the region is recovered continues as before. A kernel that was
    // reloaded must not begin to write the region: it would remember "in sync" or "one leg", and either is
    // wrong when the region becomes work.
    if (inDoubt && state.needReload.has(nodeId)) {
      if (!isGivenUp || this.#controls.writesAllLegs)
        return this.#isReadMeanwhile(state, nodeId, region, nowMs);
      return !imageShowsGivenUp || this.#wouldBeMissed(state, nodeId, region, nowMs);
    }
    recovery.prefer(region);
    if (recovery.handedOut >= 0 || state.leased.get(region)) return true;
    // The image may call the region clean. A write to all legs needs a FLUSH, which fails.
    if (imageFails) return !this.#passesToBothLegs(region, nowMs);
    // Only a suspend cannot wait for the end of a hold.
    if (recovery.isHeld && !this.#timeouts.mayHaveStopped) return true;
    const overdue = this.#timeouts.overdueEntries(state, nodeId, region, nowMs);
    if (overdue.length > 0) submit(overdue);
    return true;
  }

  /**
   * Regions that the kernel keeps writing on one leg, as its table is resumed again, and that are work or in
   * sync in `state`. All nodes had left the log meanwhile, so this is not the state in which the regions were
   * given up.
   */
  forgottenOneLeg(state: ReplicatedState, nodeId: number): RegionBitmap {
    const forgotten = new RegionBitmap(state.regionCount);
    if (this.#oneLeg !== null) for (const region of this.#oneLeg) forgotten.set(region);
    else forgotten.fill(!state.needReload.has(nodeId));
    forgotten.andNot(state.givenUp);
    forgotten.andNot(state.suspect);
    return forgotten;
  }

  /**
   * Whether this kernel writes the region on one leg, while other kernels may read either leg. That is so if
   * it saw a leg fail and was resumed with the same table. It then waits until the other kernels were
   * reloaded, unless it is being suspended itself: two nodes might wait for each other.
   */
  #isReadMeanwhile(state: ReplicatedState, nodeId: number, region: number, nowMs: number): boolean {
    if (this.#oneLeg?.has(region) !== true) return false;
    for (const other of state.needReload)
      if (other !== nodeId) return !this.#timeouts.hasSuspendTimedOut(nowMs);
    return false;
  }

  /**
   * Whether another kernel, which reads both legs of a given-up region, could miss this kernel's write to one
   * leg. The write then waits until the other kernel's mark is gone: the region has left its hash by then. A
   * kernel that is being suspended cannot wait for ever. After a while it writes both legs. That harms none
   * of its own reads: it gets no more of them, and the region leaves its hash with the write.
   */
  #wouldBeMissed(state: ReplicatedState, nodeId: number, region: number, nowMs: number): boolean {
    if (this.#bothLegs.has(region) || !state.isReadElsewhere(region, nodeId)) return false;
    return !this.#passesToBothLegs(region, nowMs);
  }

  #passesToBothLegs(region: number, nowMs: number): boolean {
    if (!this.#timeouts.hasSuspendTimedOut(nowMs)) return false;
    this.#bothLegs.add(region);
    return true;
  }
}
