import type { RegionBitmap } from '@dmlog/bitmap';
import type { LogState } from '@dmlog/log';
import { Errno } from '@dmlog/protocol';
import { type Entry, EntryType, entry, regionEntries } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { MirrorState } from '../kept/kept-replica.js';
import type { Member } from '../membership/member.js';
import { answerAll, type Waiter } from './participation.js';
import type { ReplicaCore } from './replica-core.js';
import { awaitsWritten, oneLegEntries, reconnectEntries } from './used-table.js';

/** The log of one of the mirror's tables. */
export interface MirrorTable {
  /** Another table has the mirror from now on. */
  exchanged(): void;
}

/** How a table is resumed, see `Replica.resume`. */
export interface ResumedTable {
  readonly reconnected: boolean;
  readonly writesOneLeg: boolean;
}

/**
 * POSTSUSPEND waits this long for the legs' flush, then completes with the regions dirty. The kernel repeats
 * a request after 15 s (DM_ULOG_RETRY).
 */
const SUSPEND_FLUSH_MS_MAX = 5000;

/** This node's mirror from RESUME to POSTSUSPEND, and the entries that report its state to the group. */
export class MirrorLifecycle {
  /**
   * Regions that the kernel clears stay dirty, until the table was suspended or replaced. One reason is a
   * FLUSH that was answered with an error: the kernel then holds its writes or lets them through, and does
   * not report legs that fail (dm-raid1.c, do_failures). The other is a failed flush of the legs: see
   * `LostWrites`.
   */
  flushFailed: boolean;
  /** This node founded the log. */
  isFounder = false;
  readonly #core: ReplicaCore;
  #mirrorState: MirrorState = 'suspended';
  /** The kernel used this log while no daemon served it. */
  #reconnected = false;
  #owner: MirrorTable | null = null;
  #adoptsMarks = false;
  /**
   * The previous table had {@link flushFailed}, and its suspend was not reported to the group. The group has
   * to learn that its marks are in doubt.
   */
  #leavesDoubt = false;
  /** The resume was reported to the group, or the message is on its way. */
  #announced = false;
  /**
   * An earlier process died while it suspended the mirror, and had not reported the suspend to the group, or
   * no process has received it. It is reported as soon as this node takes part.
   */
  #isSuspendPending: boolean;
  /** The suspend has not decided yet whether the legs need a flush. */
  #isLastFlushDue = false;
  #suspendUntilMs = -1;
  /** Number of the SUSPENDED on its way; 0: not sent; −1: applied. */
  #suspendNumber = 0;
  readonly #suspended: Waiter[] = [];
  readonly #resumed: Waiter[] = [];

  constructor(core: ReplicaCore) {
    const { kept } = core;
    this.#core = core;
    this.flushFailed = kept?.flushFailed === true;
    this.#isSuspendPending = kept?.wasSuspending === true;
    if (kept?.wasLive !== true) return;
    // Continues where the earlier process ended, as if only the group had been lost.
    this.#mirrorState = 'live';
    core.recovery.restore(kept.handedOut, kept.recovered());
    // The group may not have received the last marks: a FLUSH waits until it has.
    core.commits.add(0, []);
  }

  get mirrorState(): MirrorState {
    return this.#mirrorState;
  }

  /** What the next process has to continue with. */
  get keptState(): MirrorState {
    return this.#isSuspendPending && this.#mirrorState === 'live' ? 'suspending' : this.#mirrorState;
  }

  /** The table that has the mirror, or had it last, was in use while no daemon served it. */
  get hasReconnected(): boolean {
    return this.#reconnected;
  }

  /** See `Replica.isReturning`. */
  get isReturning(): boolean {
    return this.#mirrorState === 'resuming' && this.#reconnected;
  }

  /** See `Replica.isInUse`. */
  get isInUse(): boolean {
    return this.hasOwner && (this.#mirrorState === 'live' || this.#mirrorState === 'resuming');
  }

  /** A table has the mirror, live or not. */
  get hasOwner(): boolean {
    return this.#owner !== null;
  }

  /** See `Replica.isOwner`. */
  isOwner(owner: MirrorTable): boolean {
    return this.#owner === owner;
  }

  /** See `Replica.forgetOwner`. */
  forgetOwner(owner: MirrorTable): void {
    if (this.#owner === owner) this.#owner = null;
  }

  /** See `Replica.goOnFor`. */
  goOnFor(owner: MirrorTable, state: LogState): boolean {
    if (this.#core.kept?.wasLive !== true || (state !== 'live' && state !== 'suspended')) return false;
    if (this.#owner === null || state === 'live') this.#owner = owner;
    return true;
  }

  /** See `Replica.resume`. False if the table was being resumed already. */
  resume(
    owner: MirrorTable,
    seq: number,
    port: number,
    { reconnected, writesOneLeg }: ResumedTable,
    effects: ClusterEffects,
  ): boolean {
    const { marks, timeouts, kernelView, state, lostWrites } = this.#core;
    if (reconnected) {
      // RESUME is answered at once. The kernel would take its failure for the answer to the request that it
      // is about to repeat (userspace_do_request). That request waits instead.
      effects.ack();
    } else {
      this.#resumed.push({ seq, port });
      effects.later();
    }
    if (this.#owner === owner && this.#mirrorState === 'resuming') return false;
    this.#isSuspendPending = false;
    if (this.#suspendNumber < 0) this.#suspendNumber = 0;
    // Another table has the mirror now: no write of the old one is under way, even if its POSTSUSPEND was
    // missed. But a table that reconnects may be the old one, if only its record was lost.
    if (this.#owner !== owner && !reconnected) {
      this.#leavesDoubt = this.flushFailed;
      lostWrites.reset();
      if (this.flushFailed) marks.takeAll();
      else marks.clearAll();
    }
    if (this.#owner !== owner) this.#owner?.exchanged();
    this.#owner = owner;
    this.#reconnected = reconnected;
    timeouts.resumes();
    kernelView.resumes(reconnected, writesOneLeg);
    this.resumeAgain();
    if (state !== null) this.#announcePresence(state);
    return true;
  }

  /** The mirror has to be reported to the group again: it was refused, or is resumed anew. */
  resumeAgain(): void {
    this.#mirrorState = 'resuming';
    this.#announced = false;
  }

  /** No daemon can have served this table, although its kernel has reconnected. So nothing is cached there. */
  wasNeverServed(): void {
    this.#reconnected = false;
  }

  /** The group refuses the mirror. True if its kernel had not used the log before. */
  refuse(effects: ClusterEffects): boolean {
    const isFresh = this.#mirrorState === 'resuming' && !this.#reconnected;
    answerAll(this.#resumed, Errno.EINVAL, effects);
    this.setSuspended();
    return isFresh;
  }

  /** The mirror counts as suspended. The group is not notified. */
  setSuspended(): void {
    this.#mirrorState = 'suspended';
  }

  /** See `Replica.suspend`. */
  suspend(seq: number, port: number, writesOneLeg: boolean, effects: ClusterEffects): void {
    if (this.#mirrorState === 'suspended' || this.#mirrorState === 'resuming') return effects.ack();
    this.#suspended.push({ seq, port });
    effects.later();
    if (this.#mirrorState !== 'suspending') this.#beginSuspend(writesOneLeg, effects);
  }

  /** See `Replica.missedSuspend`. */
  missedSuspend(): void {
    this.#isSuspendPending = true;
  }

  #beginSuspend(writesOneLeg: boolean, effects: ClusterEffects): void {
    this.#isSuspendPending = false;
    this.#mirrorState = 'suspending';
    this.#core.kernelView.suspends(writesOneLeg);
    this.#suspendUntilMs = -1;
    this.#suspendNumber = 0;
    this.#beginLastFlush(effects);
  }

  /** Only the state shows what other nodes have written. The suspend waits for the group anyway. */
  #beginLastFlush(effects: ClusterEffects): void {
    const { marks, image, state } = this.#core;
    this.#isLastFlushDue = image !== null && state === null;
    if (this.#isLastFlushDue) return;
    if (marks.regions.count === 0 && !this.#mayOthersHaveWritten) this.#sendSuspended(true);
    else marks.beginLastFlush(effects);
  }

  /**
   * A leg may have lost other nodes' writes, and reported that only to this kernel. Once this mirror is
   * suspended, the other nodes no longer ask this node for a check.
   */
  get #mayOthersHaveWritten(): boolean {
    const { image, state, nodeId } = this.#core;
    const nodes = [...(state?.nodes.values() ?? [])];
    return (
      image !== null &&
      nodes.some((node) => node.nodeId !== nodeId && node.marks.count + node.leases.length > 0)
    );
  }

  /** A leg may have lost what was written since the last good flush. */
  recordLostWrites(): void {
    const { marks, lostWrites } = this.#core;
    // SUSPENDED is on its way, and what was marked is in doubt already.
    if (this.#mirrorState === 'suspended' || this.#suspendNumber !== 0) return;
    this.flushFailed = true;
    lostWrites.recordFailure();
    marks.keepAll();
  }

  /** A flush of the legs has ended. True if no marks are to be taken back after it, or all were. */
  handleFlushEnd(flushed: boolean, effects: ClusterEffects): boolean {
    const { marks } = this.#core;
    if (this.#mirrorState === 'suspending') {
      // SUSPENDED may be on its way already, as the legs did not answer in time.
      if (this.#suspendNumber !== 0 || this.#isLastFlushDue) marks.discardFlush();
      else if (marks.isLastFlush(effects)) this.#sendSuspended(flushed);
      return true;
    }
    // RECONNECTED marks all regions. An UNMARK behind it would take back more than this flush covers.
    if (this.#adoptsMarks) marks.discardFlush();
    return this.#adoptsMarks;
  }

  /** A tick while the mirror is being suspended. */
  tickSuspend(): void {
    if (this.#suspendNumber !== 0 || this.#isLastFlushDue) return;
    const { nowMs, lostWrites } = this.#core;
    if (this.#suspendUntilMs < 0) this.#suspendUntilMs = nowMs + SUSPEND_FLUSH_MS_MAX;
    if (nowMs < this.#suspendUntilMs) return;
    // The flush may still fail, and no later step would learn of that.
    lostWrites.recordFailure();
    this.#sendSuspended(false);
  }

  /** No table of this log is left on this node. */
  abandon(effects: ClusterEffects): void {
    answerAll(this.#suspended, Errno.EIO, effects);
    answerAll(this.#resumed, Errno.EIO, effects);
    this.setSuspended();
  }

  /** This node's message `number` was applied; not 0. */
  applied(number: number): void {
    if (number === this.#suspendNumber) this.#suspendNumber = this.#mirrorState === 'suspending' ? -1 : 0;
  }

  /** The previous member's SUSPENDED may never arrive. A suspend that is still under way repeats it. */
  memberChanged(): void {
    if (this.#suspendNumber > 0) this.applied(this.#suspendNumber);
  }

  /** A joiner's presence overtakes its queued messages. SUSPENDED would then end the table that was just resumed. */
  get #awaitsSuspended(): boolean {
    return this.#mirrorState === 'resuming' && this.#suspendNumber > 0;
  }

  /** Continues the steps that waited for a group that can order changes. */
  settle(state: ReplicatedState, member: Member, effects: ClusterEffects): void {
    // It is not known any more which regions the kernel writes on one leg.
    if (this.#isSuspendPending && this.#mirrorState === 'live') this.#beginSuspend(true, effects);
    if (this.#isLastFlushDue && this.#mirrorState === 'suspending') this.#beginLastFlush(effects);
    this.#announcePresence(state);
    this.#endResume(state, member, effects);
    this.#endSuspend(member, effects);
  }

  /**
   * The entries that this node sends when it begins to take part: the state of its mirror, and marks that the
   * state does not show.
   */
  presence(state: ReplicatedState): Entry[] {
    if (this.#mirrorState === 'suspended') return [];
    if (this.#awaitsSuspended || this.defersPresence(state)) {
      this.#announced = false;
      return [];
    }
    const known = this.#knownMarks(state);
    const unknown: number[] = [];
    const held = this.#core.marks.regions;
    for (let r = held.nextOne(0); r >= 0; r = held.nextOne(r + 1)) {
      if (known?.get(r) !== true) unknown.push(r);
    }
    // These are marks of an earlier incarnation of this daemon. No write of that time is under way.
    const isFresh = this.#mirrorState === 'resuming' && !this.#reconnected;
    if (isFresh) this.holdKnown(state);
    const suspended = isFresh && this.#leavesDoubt ? [entry(EntryType.SUSPENDED, [0])] : [];
    return [...suspended, ...this.#presenceEntries(state), ...regionEntries(EntryType.MARK, unknown)];
  }

  /** True: the table's requests go on waiting, while the daemon looks for the written regions again. */
  defersPresence(state: ReplicatedState): boolean {
    return this.#mirrorState === 'resuming' && awaitsWritten(this.#core, state, this.#reconnected);
  }

  /** Each tick retries a deferred presence. */
  get needsTick(): boolean {
    const isDeferred = this.#mirrorState === 'resuming' && !this.#announced && this.#core.state !== null;
    return isDeferred || this.#mirrorState === 'suspending';
  }

  /**
   * This node continues with a state that it had left, and reports what changed meanwhile. A FLUSH waits for
   * that.
   */
  resendPresence(state: ReplicatedState): void {
    const { commits, nodeId } = this.#core;
    const isKnown = state.nodes.get(nodeId)?.presence === Presence.LIVE && this.#mirrorState === 'live';
    commits.includeInPresence();
    const entries = this.presence(state);
    const toRepeat = isKnown ? entries.filter(({ type }) => type === EntryType.MARK) : entries;
    if (toRepeat.length > 0) commits.resubmitted(this.#core.submit(toRepeat));
    else commits.replaced(state.position, true);
  }

  /** Repeats SUSPENDED, which the group may not have received. */
  resendSuspended(): void {
    if (this.#mirrorState === 'suspending' && this.#suspendNumber !== 0) this.#sendSuspended(false);
  }

  /**
   * Holds the regions that the state has as marked by this node and that are not held: an earlier process was
   * about to take these marks back. They are taken back after a flush of the legs. An UNMARK that is already
   * on its way must not be undone: a region that is held would not be marked again.
   */
  holdKnown(state: ReplicatedState): void {
    const core = this.#core;
    const known = this.#knownMarks(state);
    if (known === undefined || this.#mirrorState === 'suspended' || this.#leavesDoubt) return;
    const hold = (r: number): void => {
      if (!core.isUnmarking(r) && core.marks.regions.set(r) && !this.flushFailed) core.marks.clear(r);
    };
    for (let r = known.nextOne(0); r >= 0; r = known.nextOne(r + 1)) hold(r);
    // They are announced once more, which marks them.
    for (const region of core.recovery.recovered) hold(region);
  }

  /**
   * After RECONNECTED this node holds every region that counts as marked by it, until its kernel clears the
   * region or is suspended.
   */
  adoptMarks(state: ReplicatedState): void {
    const { marks, commits, image, nodeId } = this.#core;
    const here = state.nodes.get(nodeId);
    if (!this.#adoptsMarks || here?.presence !== Presence.LIVE) return;
    this.#adoptsMarks = false;
    // If the kernel marks such a region again, no message follows. So a FLUSH has to wait until the image
    // shows all of them.
    if (image !== null && commits.isEmpty) commits.awaitPosition(state.position);
    for (let r = here.marks.nextOne(0); r >= 0; r = here.marks.nextOne(r + 1)) marks.hold(r);
  }

  /** Reports a RESUME to the group that came after this node had reported the state of its mirror. */
  #announcePresence(state: ReplicatedState): void {
    if (this.#mirrorState !== 'resuming' || this.#announced || this.#awaitsSuspended) return;
    if (this.defersPresence(state)) return this.#core.controls.rereadMarkable?.();
    const number = this.#core.submit(this.presence(state));
    // After a failed FLUSH the mirror still counts as live. A write to one leg has no FLUSH, so another member must
    // know beforehand that its region is given up.
    if (this.#leavesDoubt || (this.#core.kernelView.writesOneLeg && !this.#reconnected))
      this.#core.commits.add(number, []);
  }

  /** Answers RESUME when the group knows of it, and a founder's image is complete. */
  #endResume(state: ReplicatedState, member: Member, effects: ClusterEffects): void {
    const { commits, image, nodeId } = this.#core;
    const here = state.nodes.get(nodeId);
    if (this.#mirrorState !== 'resuming' || !this.#announced) return;
    if (here?.presence !== Presence.LIVE || !commits.isEmpty) return;
    const { holdsResume, holdsReconnect } = this.#core.controls;
    if (this.#reconnected ? holdsReconnect : holdsResume) return;
    const errno = image?.deviceStatus === 'D' && image.outage.policy === 'fail' ? Errno.EIO : 0;
    if (errno === 0 && image !== null && member.writer === nodeId && member.disk.marks === 0) return;
    this.#mirrorState = 'live';
    // Not earlier: the next process would have to notify the group.
    if (this.#leavesDoubt) this.flushFailed = false;
    this.#leavesDoubt = false;
    answerAll(this.#resumed, errno, effects);
  }

  #endSuspend(member: Member, effects: ClusterEffects): void {
    const { image, lostWrites } = this.#core;
    if (this.#mirrorState !== 'suspending' || this.#suspendNumber !== -1) return;
    if (image !== null && !image.isComplete(member)) return;
    this.#suspendNumber = 0;
    // Not before the group knows: the next process would take the marks back.
    this.flushFailed = false;
    lostWrites.reset();
    this.setSuspended();
    answerAll(this.#suspended, 0, effects);
  }

  /**
   * Sends SUSPENDED: no write is under way. After a good flush all marks are taken back. Else what was marked
   * is in doubt for all nodes.
   */
  #sendSuspended(flushed: boolean): void {
    const core = this.#core;
    // The leg may have failed again, for which the kernel counts no event.
    if (core.lostWrites.arePossible) core.lostWrites.recordFailure();
    core.markLostWrites();
    const state = core.member?.state ?? null;
    const copied =
      state === null ? [] : core.lostWrites.copiedElsewhere(state, core.nodeId, core.marks.regions);
    const regions = core.marks.takeAll();
    const isClean = flushed && !this.flushFailed;
    const suspended = entry(EntryType.SUSPENDED, [core.kernelView.writesOneLeg ? 1 : 0]);
    const entries = [...regionEntries(EntryType.FAILED, copied), suspended];
    this.#suspendNumber = core.unmark(isClean ? regions : [], entries);
    if (core.member === null) this.#suspendNumber = -1;
  }

  /**
   * The marks that the state has for this kernel. Marks from an earlier boot of this node do not count, even
   * if the group does not know yet that it has rebooted.
   */
  #knownMarks(state: ReplicatedState): RegionBitmap | undefined {
    const here = state.nodes.get(this.#core.nodeId);
    return here?.bootId === this.#core.bootId ? here.marks : undefined;
  }

  #presenceEntries(state: ReplicatedState): Entry[] {
    this.#announced = true;
    const isResuming = this.#mirrorState === 'resuming';
    if (isResuming && !this.#reconnected && !this.#core.kernelView.writesOneLeg)
      return [entry(EntryType.RESUMED)];
    this.#adoptsMarks = isResuming && this.#reconnected;
    if (this.#adoptsMarks) return reconnectEntries(this.#core, state, this.isFounder);
    return isResuming ? oneLegEntries(this.#core, state) : [entry(EntryType.RECONNECTED, [0])];
  }
}
