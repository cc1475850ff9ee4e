import {
  type DirtyLog,
  type Effects,
  type LogMemory,
  type LogParameters,
  type LogState,
  type LogSummary,
  ReplyKind,
} from '@dmlog/log';
import { countWithin, isRegionRequest, startsWork } from '@dmlog/log/internal';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { ClusterEffects } from '../cluster-effects.js';
import type { Replica } from './replica.js';
import { TableRecord } from './table-record.js';

/**
 * A clustered log as one table of one node sees it: answers its kernel's requests from this node's {@link
 * Replica}. Two tables of a mirror share the replica, and one of them at most is live.
 *
 * Some answers may lag behind the group. docs/internals/cluster-protocol.md lists them, and explains why that
 * is safe.
 */
export class ClusteredLog implements DirtyLog<ClusterEffects> {
  readonly parameters: LogParameters;
  readonly replica: Replica;
  readonly #table: TableRecord;
  /** The table was not live, yet the kernel sent a request that it sends only for a table in use. */
  #isUsed = false;
  /** Repeated CTRs whose RESUME has not come yet. Each thread of the kernel reconnects by itself. */
  #reconnects = 0;

  /** @param memory outlives the process; the table's state is kept there. Null: nowhere. */
  constructor(replica: Replica, reconnected: boolean, memory: LogMemory | null = null) {
    this.parameters = replica.parameters;
    this.replica = replica;
    this.#table = new TableRecord(reconnected, memory);
  }

  /**
   * The kernel used this log when no daemon knew it, and was not suspended since. So its marks are unknown.
   */
  get marksUnknown(): boolean {
    return this.#table.reconnected;
  }

  get state(): LogState {
    if (this.#table.state === 'live' && this.replica.mirror === 'resuming') return 'resuming';
    return this.#table.state;
  }

  /**
   * Whether a RESUME is ignored now, because it does not show which table has the mirror. A kernel thread
   * that finds no daemon sends RESUME before it repeats its request, also for a table that is only loaded,
   * was suspended, or was replaced. And a POSTSUSPEND that finds no daemon is not repeated, so that a
   * restarted daemon may take two tables for live. Which table is in use shows when the kernel asks about
   * regions.
   */
  get ignoresResume(): boolean {
    if (this.#isUsed) return false;
    if (this.#reconnects > 0 && this.#table.state === 'suspended') return true;
    if (this.#reconnects > 0 && this.#isLoadedInHalt) return true;
    return (
      (this.#table.replaced || this.#table.state === 'constructed') && !this.#owns && this.replica.isInUse
    );
  }

  /** The daemon ends a halt with a new table, so it never resumes one that an earlier process has loaded. */
  get #isLoadedInHalt(): boolean {
    const { state, reconnected } = this.#table;
    const { isHalted, joinsSuspended } = this.replica.controls;
    return state === 'constructed' && !reconnected && (isHalted || joinsSuspended);
  }

  /** The kernel has repeated its CTR. A RESUME follows. */
  reconnects(): void {
    this.#reconnects++;
  }

  /**
   * This table's kernel got the answer that all regions are in sync. Device-mapper then counts one event, if
   * the table is live by that time.
   */
  get toldAll(): boolean {
    return this.#table.reportedFullSync;
  }

  /**
   * Two numbers of the daemon, kept with the table's state. Zeros at first, and where an older daemon left
   * the state.
   */
  get daemonValues(): readonly [number, number] {
    return this.#table.daemonValues;
  }

  setDaemonValues(values: readonly [number, number]): void {
    this.#table.setDaemonValues(values);
  }

  /**
   * The kernel may write some region on one leg, for as long as the table lives, and has not reported which
   * one. That is so after an fsync that failed on a leg (dm-region-hash.c: flush_failure).
   */
  recordOneLegSomewhere(): void {
    if (this.#table.writesOneLeg || this.#table.state === 'destroyed') return;
    this.#table.writesOneLeg = true;
    this.#table.keep();
  }

  get needsTick(): boolean {
    return this.replica.needsTick;
  }

  request(view: FrameView, port: number, effects: ClusterEffects): void {
    if (this.#missedResume(view)) {
      effects.reply = ReplyKind.UNKNOWN;
      return;
    }
    if (
      this.replica.isReturning &&
      this.#owns &&
      (isRegionRequest(view.type) || view.type === RequestType.GET_SYNC_COUNT)
    )
      return this.#awaitGroup(view, effects);
    switch (view.type) {
      case RequestType.IN_SYNC:
        return this.#inSync(view, effects);
      case RequestType.MARK_REGION:
        return this.#mark(view, port, effects);
      case RequestType.CLEAR_REGION:
        return this.#clear(view, effects);
      case RequestType.FLUSH:
        return this.#flush(view, port, effects);
      case RequestType.IS_REMOTE_RECOVERING:
        return this.#isRemoteRecovering(view, effects);
      case RequestType.GET_SYNC_COUNT:
        return this.#syncCount(effects);
      case RequestType.GET_RESYNC_WORK:
        return this.replica.askForWork(view.seq, port, effects);
      case RequestType.SET_REGION_SYNC:
        return this.#setRegionSync(view, port, effects);
      case RequestType.IS_CLEAN:
        return this.#isClean(view, effects);
      default:
        return this.#lifecycle(view, port, effects);
    }
  }

  tick(nowMs: number, effects: ClusterEffects): void {
    this.replica.tick(nowMs, effects);
  }

  /**
   * Takes over what an earlier process left of this table. The rest is in the replica, whose memory was found
   * before.
   */
  restore(memory: LogMemory): string | null {
    return this.#table.restore(memory, (state) => this.replica.goOnFor(this, state));
  }

  summary(): LogSummary {
    const { replica } = this;
    const { state } = replica;
    return {
      type: this.parameters.typeName,
      state: this.state,
      regionSizeSectors: this.parameters.regionSizeSectors,
      regionCount: this.parameters.regionCount,
      inSyncCount: replica.inSyncCount,
      dirtyCount: this.parameters.regionCount - (state?.clean.count ?? 0),
      recovering: replica.recovery.handedOut < 0 ? null : replica.recovery.handedOut,
      deviceStatus: replica.image?.deviceStatus ?? null,
      needsTable: replica.mayHaveLostWrites ? 'lost-writes' : null,
    };
  }

  countRegions(from: number, to: number): ReturnType<DirtyLog['countRegions']> {
    const { state } = this.replica;
    if (state === null) return { inSync: 0, clean: 0 };
    const inSync = countWithin(state.inSync, from, to) - countWithin(state.suspect, from, to);
    return { inSync, clean: countWithin(state.clean, from, to) };
  }

  checkInvariants(): void {
    this.replica.checkInvariants();
  }

  get #owns(): boolean {
    return this.replica.isOwner(this);
  }

  /**
   * The group refused this table's RESUME, but its kernel uses the table. It may read, but its writes must
   * wait.
   */
  get #isRefused(): boolean {
    return this.replica.refusedFromStart && this.#table.state === 'live' && this.#owns;
  }

  /**
   * The RESUME of a reconnect was answered at once, so its requests get no reply until the log is live. A node that
   * cannot found the log answers those that permit no I/O, so that an idle mirror can be removed.
   */
  #awaitGroup({ type, regionCount }: FrameView, effects: Effects): void {
    const { refusal, controls } = this.replica;
    if (refusal === null) return;
    if (type === RequestType.GET_SYNC_COUNT) effects.value(0);
    else if (type === RequestType.GET_RESYNC_WORK) effects.pair(0, 0);
    else if (type === RequestType.CLEAR_REGION) effects.ack();
    else if (type === RequestType.FLUSH && regionCount === 0 && controls.areMarksDurable) effects.ack();
  }

  #missedResume(view: FrameView): boolean {
    if (this.#table.state === 'destroyed') return true;
    // The last CLEAR and FLUSH of a suspended mirror come after POSTSUSPEND; new work does not.
    const missed =
      this.#table.state === 'constructed'
        ? isRegionRequest(view.type)
        : this.#table.state === 'suspended' && (startsWork(view) || view.type === RequestType.IN_SYNC);
    this.#isUsed ||= missed;
    return missed;
  }

  /** Null if one of the payload's regions is out of range. */
  #regions(view: FrameView): number[] | null {
    const regions: number[] = [];
    for (let i = 0; i < view.regionCount; i++) {
      const region = view.region(i);
      if (!(region < this.parameters.regionCount)) return null;
      regions.push(region);
    }
    return regions;
  }

  #mark(view: FrameView, port: number, effects: ClusterEffects): void {
    const regions = this.#regions(view);
    if (regions === null) return effects.fail(Errno.EINVAL);
    this.replica.mark(regions);
    // Without quorum nothing that changes the state is answered (rule: no quorum, no change).
    if (this.replica.operational) effects.ack();
    else this.replica.flush(view.seq, port, effects);
  }

  #clear(view: FrameView, effects: ClusterEffects): void {
    const regions = this.#regions(view);
    if (regions === null) return effects.fail(Errno.EINVAL);
    effects.ack();
    // Also after POSTSUSPEND: if the daemon dies before that ends, the kernel may resume this table unseen.
    if (this.#owns) this.replica.clear(regions, effects);
  }

  #flush(view: FrameView, port: number, effects: ClusterEffects): void {
    const regions = this.#regions(view);
    if (regions === null) return effects.fail(Errno.EINVAL);
    // After POSTSUSPEND no write waits for this FLUSH. The replica may have left the group already, to make
    // room for a table of another length, and would never answer.
    if (regions.length === 0 && (this.#table.state === 'suspended' || this.#isRefused)) return effects.ack();
    if (regions.length > 0) this.replica.mark(regions);
    this.replica.flush(view.seq, port, effects);
  }

  #inSync(view: FrameView, effects: Effects): void {
    const region = view.region(0);
    // The kernel then reads the first leg, which gets all writes. Before it writes, it asks
    // IS_REMOTE_RECOVERING.
    if (this.#isRefused && region < this.parameters.regionCount) return effects.value(0);
    // The region is out of range, or there is no state at the moment: no reply (rule: silence, not a wrong
    // answer).
    if (this.replica.state === null || !(region < this.parameters.regionCount)) return;
    const isInSync = this.replica.controls.readsAnyLeg || this.replica.isInSync(region);
    // "No" fails a read if the first leg is dead, and the other legs may be usable in a moment.
    if (!isInSync && this.replica.controls.defersWork && this.replica.operational) return;
    if (!isInSync && this.replica.state.givenUp.get(region)) {
      // No reply until the image shows the region as dirty. The request is repeated then.
      if (!this.replica.imageShowsGivenUp) return;
      this.#recordOneLeg(region);
    }
    effects.value(isInSync ? 1 : 0);
  }

  #recordOneLeg(region: number): void {
    this.replica.recordOneLeg(region);
    this.recordOneLegSomewhere();
  }

  #isClean(view: FrameView, effects: Effects): void {
    const region = view.region(0);
    const { state } = this.replica;
    if (!(region < this.parameters.regionCount)) return effects.fail(Errno.EINVAL);
    if (state !== null) effects.value(state.clean.get(region) ? 1 : 0);
  }

  #syncCount(effects: Effects): void {
    const { replica } = this;
    // Once the kernel gets a full count, it asks nothing more before it writes (in_sync_hint), for as long as
    // the table lives. And when RESUME is answered, fewer may be in sync. The answer for a table that is only
    // loaded may reach the kernel after its RESUME has begun.
    if (this.state === 'resuming' || this.state === 'constructed') return effects.value(0);
    // A full count erases the letter of a leg that has failed the last fsync (dm-raid1.c, reset_ms_flags).
    // After the suspend, the next table could take the event of a first full count for a failure.
    if (replica.mirror === 'suspending' || (this.state === 'suspended' && !this.toldAll))
      return effects.value(Math.min(replica.inSyncCount, this.parameters.regionCount - 1));
    // A log that was refused, or is suspended and out of the group, answers 0, so that the kernel does not
    // wait 15 s.
    if (this.#table.state !== 'live' || replica.state !== null || replica.refusal !== null)
      effects.value(this.tellCount());
  }

  /** GET_SYNC_COUNT of the live table would report all regions as in sync. */
  get hasFullCount(): boolean {
    return this.state === 'live' && this.replica.inSyncCount === this.parameters.regionCount;
  }

  /** The answer to GET_SYNC_COUNT, for a daemon that sends it itself while {@link hasFullCount}. */
  tellCount(): number {
    const count = this.replica.tellCount();
    if (!this.#table.reportedFullSync && count === this.parameters.regionCount) {
      this.#table.reportedFullSync = true;
      this.#table.keep();
    }
    return count;
  }

  /**
   * A region that is not in sync is always reported as recovering: the kernel then holds the write back.
   * Otherwise it would write one leg for the life of its table, while another node recovers the region.
   * Exceptions: regions that this kernel itself recovers, and regions that no node may recover any more.
   */
  #isRemoteRecovering(view: FrameView, effects: Effects): void {
    const region = view.region(0);
    const { replica } = this;
    const { state } = replica;
    if (!(region < this.parameters.regionCount)) return effects.fail(Errno.EINVAL);
    if (this.#isRefused) return effects.pair(1, 0);
    if (state === null) return;
    const wait = replica.mustWait(region);
    effects.pair(wait ? 1 : 0, replica.tellHint());
  }

  #setRegionSync(view: FrameView, port: number, effects: ClusterEffects): void {
    const region = view.region(0);
    if (!(region < this.parameters.regionCount)) return effects.fail(Errno.EINVAL);
    if (!view.inSync()) this.#recordOneLeg(region);
    this.replica.setRegionSync(region, view.inSync(), view.seq, port, effects);
  }

  #lifecycle(view: FrameView, port: number, effects: ClusterEffects): void {
    switch (view.type) {
      case RequestType.GET_REGION_SIZE:
        return effects.value(this.parameters.regionSizeSectors);
      case RequestType.RESUME:
        return this.#resume(view, port, effects);
      case RequestType.PRESUSPEND:
        if (this.#owns) this.replica.stopRecovery(effects);
        return effects.ack();
      case RequestType.POSTSUSPEND:
        if (this.#table.state !== 'live' && this.#table.state !== 'suspended') return effects.ack();
        this.#table.reconnected = false;
        this.#table.become('suspended');
        if (this.#owns) this.replica.suspend(view.seq, port, this.#table.writesOneLeg, effects);
        else effects.ack();
        return;
      case RequestType.DTR:
        this.#table.become('destroyed');
        this.replica.forgetOwner(this);
        effects.destroyed = true;
        return effects.ack();
      case RequestType.STATUS_INFO:
        effects.reply = ReplyKind.TEXT;
        effects.text = this.#statusText();
        return;
      case RequestType.STATUS_TABLE:
        effects.reply = ReplyKind.TEXT;
        effects.text = this.parameters.argumentText;
        return;
      default:
        return effects.fail(Errno.EINVAL);
    }
  }

  /** The device is suspended. Its POSTSUSPEND may have found no daemon, and the kernel does not repeat it. */
  foundSuspended(): void {
    if (this.#table.state !== 'live' || !this.#owns || this.replica.mirror !== 'live') return;
    this.#table.reconnected = false;
    this.#table.become('suspended');
    this.replica.missedSuspend();
  }

  /** Another table has the mirror, and this daemon has not seen the end of this table. */
  exchanged(): void {
    this.#table.replaced = true;
    this.#isUsed = false;
    this.#table.become(this.#table.state === 'live' ? 'suspended' : this.#table.state);
  }

  /**
   * A table of another replica has taken the log device. That table may be on its way out, and this one in
   * use. Its kernel then finds the log unknown, and reconnects.
   */
  loseImage(): void {
    this.replica.forgetOwner(this);
    this.#table.reconnected = true;
    this.#table.writesOneLeg = true;
    this.#table.become('constructed');
  }

  #resume(view: FrameView, port: number, effects: ClusterEffects): void {
    const isLive = this.#table.state === 'live' && this.#owns && this.replica.mirror === 'live';
    const isIgnored = this.ignoresResume;
    // Other threads may be reconnecting, and send their RESUME only after a suspend.
    this.#reconnects = isLive || isIgnored ? Math.max(0, this.#reconnects - 1) : 0;
    if (isLive || isIgnored) return effects.ack();
    this.#table.replaced = false;
    this.#isUsed = false;
    this.#table.become('live');
    const how = { reconnected: this.#table.reconnected, writesOneLeg: this.#table.writesOneLeg };
    this.replica.resume(this, view.seq, port, how, effects);
  }

  #statusText(): string {
    const { typeName, device } = this.parameters;
    if (device === null) return `1 ${typeName}`;
    return `3 ${typeName} ${this.replica.deviceNumber} ${this.replica.image?.deviceStatus ?? 'A'}`;
  }

  /** @deprecated Use {@link daemonValues}. */
  get notes(): readonly [number, number] {
    return this.daemonValues;
  }

  /** @deprecated Use {@link setDaemonValues}. */
  note(values: readonly [number, number]): void {
    this.setDaemonValues(values);
  }

  /** @deprecated Use {@link recordOneLegSomewhere}. */
  noteOneLegSomewhere(): void {
    this.recordOneLegSomewhere();
  }
}
