import type { LazyClearOptions, LogParameters, LogState } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import type { Entry } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { GroupMember, JoinedMember, LeftMember, RingId } from '../group/contract.js';
import type { ImageWriter } from '../image/image-writer.js';
import type { MirrorState } from '../kept/kept-replica.js';
import type { Member } from '../membership/member.js';
import type { Geometry } from '../membership/messages.js';
import { DaemonCopies } from './daemon-copies.js';
import { HotMarks } from './hot-marks.js';
import { IoCompletions } from './io-completions.js';
import { KernelRequests } from './kernel-requests.js';
import type { MirrorTable, ResumedTable } from './mirror-lifecycle.js';
import { MirrorLifecycle } from './mirror-lifecycle.js';
import { Participation } from './participation.js';
import type { Recovery } from './recovery.js';
import type { ReplicaControls } from './replica-controls.js';
import { ReplicaCore, type ReplicaInit } from './replica-core.js';

/**
 * One node's part of a clustered log: what its kernel has marked, recovers and waits for. The {@link Member}
 * below it keeps the shared state. Pure: every method changes the replica, fills `effects`, and leaves
 * messages in {@link takeOutbox}.
 *
 * A replica lives as long as this node has any table of the log. Two tables take turns (`ClusteredLog`).
 * `MirrorLifecycle` follows the mirror, `Participation` the group, `KernelView` the answers that the kernel
 * has cached. `KernelRequests` and `IoCompletions` act on them. All share `ReplicaCore`.
 */
export class Replica {
  readonly parameters: LogParameters;
  readonly geometry: Geometry;
  readonly recovery: Recovery;
  /** The switches by which the daemon controls this replica. */
  readonly controls: ReplicaControls;
  readonly hot: HotMarks;
  readonly copies: DaemonCopies;
  readonly image: ImageWriter | null;
  /** `major:minor` of the log device; null for core logs. */
  readonly deviceNumber: string | null;
  readonly #core: ReplicaCore;
  readonly #lifecycle: MirrorLifecycle;
  readonly #group: Participation;
  readonly #requests: KernelRequests;
  readonly #io: IoCompletions;

  constructor(init: ReplicaInit) {
    const { parameters } = init;
    this.parameters = parameters;
    this.deviceNumber = init.deviceNumber;
    const { kind, regionCount, regionSizeSectors, targetSectors } = parameters;
    this.geometry = { kind, regionCount, regionSizeSectors, targetSectors };
    this.#core = new ReplicaCore(init);
    this.recovery = this.#core.recovery;
    this.controls = this.#core.controls;
    this.image = this.#core.image;
    this.#lifecycle = new MirrorLifecycle(this.#core);
    this.hot = new HotMarks(this.#core, this.#lifecycle);
    this.#group = new Participation(this.#core, this.#lifecycle, this.geometry);
    this.#requests = new KernelRequests(this.#core, this.#lifecycle, this.#group);
    this.copies = new DaemonCopies(this.#core, this.#lifecycle, this.#requests);
    this.#io = new IoCompletions(this.#core, this.#lifecycle, this.#group);
  }

  /**
   * Saves the changes for the next process. Call it after each step, before any effect is performed or
   * message sent.
   */
  keep(): void {
    const { kept, state, member, timeouts, lostWrites } = this.#core;
    if (kept !== null) {
      if (state !== null && member !== null) kept.copy.save(state, member.agreedRing, member.joiners);
      kept.record(
        this.#lifecycle.keptState,
        this.#lifecycle.flushFailed,
        timeouts.hasStopped,
        this.recovery,
        lostWrites.arePossible,
      );
    }
    this.image?.kept();
  }

  get member(): Member | null {
    return this.#core.member;
  }

  get mirror(): MirrorState {
    return this.#lifecycle.mirrorState;
  }

  /** The shared state, while this node takes part. */
  get state(): ReplicatedState | null {
    return this.#core.state;
  }

  /** Changes can be ordered and answered. */
  get operational(): boolean {
    return this.#core.operational;
  }

  /** This node keeps some region dirty. */
  get hasMarks(): boolean {
    return this.#core.marks.regions.count > 0;
  }

  get lazyCount(): number {
    return this.#core.marks.lazyCount;
  }

  get hotCount(): number {
    return this.hot.count;
  }

  /** Marks that needed no message because lazy clear had kept them. */
  get lazyHits(): number {
    return this.#core.marks.lazyHits;
  }

  /** Changes lazy clear from now on. */
  setLazyClear(options: LazyClearOptions): void {
    this.#core.marks.setLazyClear(options);
  }

  /** Why the group does not let this node take part, or null. */
  get refusal(): string | null {
    return this.#group.refusal;
  }

  /**
   * The group refused this node when its mirror was resumed, and the kernel had not used the log before. The
   * kernel takes the mirror for resumed all the same. Its requests are answered, or an operator could not
   * remove the mirror.
   */
  get refusedFromStart(): boolean {
    return this.#group.refusedFromStart;
  }

  get needsTick(): boolean {
    const { marks, timeouts, leases, commits, lostWrites } = this.#core;
    return (
      marks.lazyCount > 0 ||
      this.#lifecycle.needsTick ||
      (timeouts.isWriteWaiting && this.mirror === 'live') ||
      leases.length > 0 ||
      this.recovery.hasAnnouncements ||
      this.#group.needsTick ||
      !commits.isEmpty ||
      this.image?.needsTick === true ||
      lostWrites.hasRegionsToMark
    );
  }

  /** A leg may have lost writes: nothing that is marked becomes clean before the table was suspended. */
  get mayHaveLostWrites(): boolean {
    return this.#core.lostWrites.arePossible;
  }

  /**
   * Regions that the kernel clears stay dirty: a FLUSH of the live table failed, or
   * {@link mayHaveLostWrites}.
   */
  get hasFailedFlush(): boolean {
    return this.#lifecycle.flushFailed;
  }

  takeOutbox(): Uint8Array[] {
    return this.#core.member?.takeOutbox() ?? [];
  }

  // The mirror's tables

  /**
   * Takes a table over from an earlier process. False if its mirror cannot continue. Of several tables the
   * live one has the mirror, else the one that was live last.
   */
  goOnFor(owner: MirrorTable, state: LogState): boolean {
    return this.#lifecycle.goOnFor(owner, state);
  }

  /**
   * The kernel has reconnected, and the group does not know yet the state of its mirror. Its queries wait for
   * that.
   */
  get isReturning(): boolean {
    return this.#lifecycle.isReturning;
  }

  /** A table has the mirror, and was not suspended since, as far as is known. */
  get isInUse(): boolean {
    return this.#lifecycle.isInUse;
  }

  /** A table was resumed, and is still there. */
  get hasMirror(): boolean {
    return this.#lifecycle.hasOwner;
  }

  /** Whether this table has the mirror. Requests of any other table change nothing. */
  isOwner(owner: MirrorTable): boolean {
    return this.#lifecycle.isOwner(owner);
  }

  /**
   * The table is gone, and no write of it is under way. If its POSTSUSPEND was missed, the mirror still
   * counts as live.
   */
  forgetOwner(owner: MirrorTable): void {
    this.#lifecycle.forgetOwner(owner);
  }

  /**
   * RESUME of the table `owner`, which has the mirror from now on. `reconnected`: the kernel used the log
   * before this daemon knew it. `writesOneLeg`: this table was live before, and its kernel may write some
   * region on one leg.
   */
  resume(owner: MirrorTable, seq: number, port: number, how: ResumedTable, effects: ClusterEffects): void {
    this.#group.forgetRefusal();
    if (this.#lifecycle.resume(owner, seq, port, how, effects)) this.#group.join(effects);
  }

  /**
   * POSTSUSPEND. Answered when this node's marks are taken back and the group knows. `writesOneLeg`: the
   * kernel may write some region on one leg when the same table is resumed.
   */
  suspend(seq: number, port: number, writesOneLeg: boolean, effects: ClusterEffects): void {
    if (this.refusedFromStart) this.#group.stopRetrying(effects);
    else this.#lifecycle.suspend(seq, port, writesOneLeg, effects);
  }

  /** No table of this log is left on this node. */
  abandon(effects: ClusterEffects): void {
    this.#lifecycle.abandon(effects);
    this.#group.abandon(effects);
  }

  // The kernel's requests; ranges were checked

  /** The kernel is going to write these regions. It may write once its FLUSH is answered. */
  mark(regions: readonly number[]): void {
    this.#requests.mark(regions);
  }

  clear(regions: readonly number[], effects: ClusterEffects): void {
    this.#requests.clear(regions, effects);
  }

  /** FLUSH, and MARK without quorum: answered when all marks so far are safe. */
  flush(seq: number, port: number, effects: ClusterEffects): void {
    this.#requests.flush(seq, port, effects);
  }

  /**
   * The answer to IN_SYNC. For a region in doubt it is yes only if the kernel may have got that answer
   * before. A kernel that was reloaded since gets no, and reads the leg from which the region will be
   * recovered.
   */
  isInSync(region: number): boolean {
    const { kernelView, state, nodeId } = this.#core;
    return kernelView.isInSync(state, nodeId, region);
  }

  /**
   * Whether a kernel may get the answer that a given-up region is not in sync. It then writes one leg at
   * once, without a FLUSH, and after a power cut only the image would know.
   */
  get imageShowsGivenUp(): boolean {
    const { state, member } = this.#core;
    const { holdsOneLeg, holdsMarks } = this.controls;
    if ((holdsOneLeg || holdsMarks) && state?.givenUp.count !== 0) return false;
    if (this.image === null || state === null) return true;
    const { marks } = (member as Member).disk;
    // Until its first write the image may call clean what a founder has found out of sync.
    return marks >= state.givenUpAt && (marks > 0 || state.givenUp.count === 0);
  }

  /**
   * The kernel may write this region on one leg from now on, for as long as its table lives: it got the
   * answer that the region is not in sync, or reported that itself.
   */
  recordOneLeg(region: number): void {
    this.#core.kernelView.recordOneLeg(region);
  }

  get inSyncCount(): number {
    const { state } = this;
    return state === null ? 0 : state.inSyncCount + this.recovery.recovered.size;
  }

  /** {@link inSyncCount}, as an answer for the kernel. */
  tellCount(): number {
    const count = this.inSyncCount;
    this.#core.kernelView.countReported(count);
    return count;
  }

  /** See {@link ReplicatedState.syncHint}. */
  get syncHint(): number {
    const { state, kernelView, nodeId } = this.#core;
    return state === null ? 0 : kernelView.syncHint(state, nodeId);
  }

  /** {@link syncHint}, for the kernel. */
  tellHint(): number {
    const hint = this.syncHint;
    this.#core.kernelView.hintReported(hint);
    return hint;
  }

  /**
   * Whether a write to the region has to wait for a recovery. The wait has an end: a region that no node
   * recovers in time is given up.
   */
  mustWait(region: number): boolean {
    const { state, member, kernelView, nodeId, nowMs } = this.#core;
    if (state === null) return false;
    const submit = (entries: readonly Entry[]): number => this.#core.submit(entries);
    const imageFails = member?.disk.marks === 0 && (member.disk.failed > 0 || this.image?.refused === true);
    return kernelView.mustWait(state, nodeId, region, nowMs, this.imageShowsGivenUp, submit, imageFails);
  }

  askForWork(seq: number, port: number, effects: ClusterEffects): void {
    this.#requests.askForWork(seq, port, effects);
  }

  setRegionSync(region: number, inSync: boolean, seq: number, port: number, effects: ClusterEffects): void {
    this.#requests.setRegionSync(region, inSync, seq, port, effects);
  }

  stopRecovery(effects: ClusterEffects): void {
    this.#requests.stopRecovery(effects);
  }

  /** The live mirror was suspended, and no POSTSUSPEND will say so. The next tick reports it. */
  missedSuspend(): void {
    this.#lifecycle.missedSuspend();
  }

  // Events of the group

  /** The group was joined as `self`; `nonce` is drawn anew for each join. Events follow. */
  joined(self: GroupMember, nonce: number): void {
    this.#group.joined(self, nonce);
  }

  /**
   * The group could not be joined, or its connection is gone. The next tick tries again. Until then requests
   * are answered as without quorum.
   */
  lostGroup(effects: ClusterEffects, reason: string): void {
    this.#group.lost(effects, reason);
  }

  confchg(
    members: readonly GroupMember[],
    left: readonly LeftMember[],
    joined: readonly JoinedMember[],
    effects: ClusterEffects,
  ): void {
    this.#group.during(effects, (member) => member.confchg(members, left, joined));
  }

  ringChanged(ring: RingId, nodes: readonly number[], quorate: boolean, effects: ClusterEffects): void {
    this.#group.during(effects, (member) => member.ringChanged(ring, nodes, quorate));
  }

  deliver(sender: GroupMember, bytes: Uint8Array, effects: ClusterEffects): void {
    this.#group.deliver(sender, bytes, effects);
  }

  // Ends of I/O, and time

  /** The caller has to find out whether the image that is being read fits the mirror. */
  get wantsSubject(): boolean {
    return this.image?.wantsSubject === true;
  }

  /**
   * `image` has {@link ImageWriter.imageBytes}, and holds what the device holds if there was no error.
   * `subject`: the mirror, if {@link wantsSubject} and it could be found out.
   */
  imageRead(
    image: Uint8Array,
    errno: number,
    effects: ClusterEffects,
    subject: ImageSubject | null = null,
  ): void {
    this.#io.imageRead(image, errno, effects, subject);
  }

  written(errno: number, effects: ClusterEffects): void {
    this.#io.written(errno, effects);
  }

  /**
   * A flush of the legs has ended. `mayHaveLost`: a leg may have lost what was written since the last good
   * flush. It is false if the legs could not be asked.
   */
  legsFlushed(flushed: boolean, effects: ClusterEffects, mayHaveLost = !flushed): void {
    this.#io.legsFlushed(flushed, effects, mayHaveLost);
  }

  /**
   * Call it with the answer to `checkLegs`. `hasFailed`: this node's kernel has seen a leg fail, which may
   * have lost what any node wrote.
   */
  legsSeen(hasFailed: boolean, effects: ClusterEffects): void {
    this.#io.legsSeen(hasFailed, effects);
  }

  tick(nowMs: number, effects: ClusterEffects): void {
    const core = this.#core;
    core.nowMs = nowMs;
    this.#group.tick(effects);
    this.#group.during(effects, (member) => {
      this.#group.tickMember(member);
      core.announce(true);
      core.markLostWrites();
      this.image?.tick(nowMs, member, effects);
      const dropped = core.timeouts.dropIdleLeases(core.leases, this.recovery, nowMs);
      if (dropped.length > 0) this.recovery.releases(core.submit(dropped));
      if (this.mirror === 'suspending') this.#lifecycle.tickSuspend();
      else if (core.state !== null) core.marks.sweep(nowMs, effects);
    });
  }

  checkInvariants(): void {
    this.#core.checkInvariants();
  }

  /** @deprecated Use {@link recordOneLeg}. */
  noteOneLeg(region: number): void {
    this.recordOneLeg(region);
  }

  /** @deprecated Use {@link controls}. */
  get steering(): ReplicaControls {
    return this.controls;
  }
}
