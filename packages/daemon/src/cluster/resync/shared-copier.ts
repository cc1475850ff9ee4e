import { type CopyFailure, canRead, hasLeftSysfs } from '@dmlog/block-device/internal';
import type { ClusterEffects, Replica } from '@dmlog/cluster';
import { type CopyPlan, idsOf, legsForResync, readsStaleLast, suitsCopier } from '@dmlog/legs/internal';
import type { Effects } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../../base/logging.js';
import { endsEarlierIo, hasReadsInFlight } from '../../devices/earlier-writes.js';
import { legHealthReader } from '../../failover/tables.js';
import type { DeviceIo } from '../../logs/device-io.js';
import type { LateReply, ServedCopier } from '../../requests/served.js';
import type { CopyLimits } from '../../resync/copy-limits.js';
import { CopyReport, type RewriteListener } from '../../resync/copy-report.js';
import type { LostBlocks } from '../../resync/lost-blocks.js';
import { BACKGROUND_RUNS, type OpenLegs, type Run, RunningCopies } from '../../resync/running-copies.js';
import { UncopiedWrites, type WriteQuery } from '../../resync/uncopied-writes.js';
import type { LegCoordinator } from '../legs/leg-coordinator.js';
import type { CopyClaims } from './copy-claims.js';
import { HeldQueries, type Query, type Wait } from './held-queries.js';
import type { IdleKernel } from './idle-kernel.js';
import { TableLegs } from './table-legs.js';
import { UncopiedReads } from './uncopied-reads.js';

interface CopierHost {
  readonly uuid: string;
  readonly replica: Replica;
  readonly claims: CopyClaims;
  readonly io: Pick<DeviceIo, 'isPaused' | 'whenServing'>;
  /** Runs a step of the replica. {@link SharedCopier.afterStep} follows. */
  step(run: (effects: ClusterEffects) => void): void;
  losesWrites(): void;
}

interface SharedCopierInit {
  readonly host: CopierHost;
  readonly coordinator: Pick<
    LegCoordinator,
    | 'copyPlan'
    | 'heldPlan'
    | 'lastPlan'
    | 'everFailed'
    | 'liveLegs'
    | 'tablePlaces'
    | 'failLegs'
    | 'review'
    | 'devices'
    | 'logDevice'
  >;
  readonly limits: CopyLimits;
  readonly lostBlocks: LostBlocks;
  readonly onRewritten?: RewriteListener | undefined;
  readonly kernel: Pick<IdleKernel, 'wake'>;
  readonly reply: LateReply;
  readonly logger: Logger;
}

type SharedRun = Run & { readonly isUnleased?: true };

/**
 * Copies regions for one table of a clustered mirror, in the kernel's place (rule: every write goes to every
 * leg). It reads from any complete leg, and goes on while the first leg is dead or the mirror is being suspended.
 *
 * Each copy has a lease, with one exception. A given-up region cannot be leased, yet the kernel writes it to all
 * legs, and may then read any. So the stale legs get it first, under a claim, and get it again after the reload.
 */
export class SharedCopier implements ServedCopier {
  readonly isFinishing = false;
  /** False: the kernel copies for the rest of this table's life. */
  isAble: boolean;
  readonly #init: SharedCopierInit;
  readonly #running: RunningCopies;
  readonly #queries: HeldQueries;
  readonly #reads: UncopiedReads;
  readonly #writes: UncopiedWrites;
  readonly #report: CopyReport;
  #legs: TableLegs | 'closed' | 'opening' = 'closed';
  /** The identities of the legs that have missed a copy. */
  readonly #failed: string[] = [];
  /** A claimed region is being copied. */
  #isCopyingClaim = false;
  readonly #whenIdle: (() => void)[] = [];
  /**
   * The last run of a resync, if it is copied and not yet reported. The kernel must be the first to see a full
   * count, so that a program that waits for the end finds the mirror closed again.
   */
  #last: Run | null = null;
  #isHeld = false;
  #isClosed = false;

  constructor(init: SharedCopierInit) {
    const { host, limits, lostBlocks, logger } = init;
    const { parameters, copies } = host.replica;
    this.#init = init;
    this.isAble = suitsCopier(parameters);
    this.#report = new CopyReport(host.uuid, logger, init.onRewritten);
    this.#queries = new HeldQueries({
      waitOf: (query) => this.#waitOf(query),
      giveUp: (region) => copies.giveUp(region),
      announce: () => copies.announce(),
      reply: (seq, port, errno) => host.io.whenServing(() => init.reply(seq, port, errno)),
    });
    const repeat = ({ seq, port }: WriteQuery): void =>
      host.io.whenServing(() => init.reply(seq, port, Errno.EAGAIN));
    this.#reads = new UncopiedReads({
      readLetters: legHealthReader(init.coordinator.devices.ask, host.uuid),
      endsEarlierIo,
      canRead,
      isPulled: hasLeftSysfs,
      mayBeSuspending: () => copies.mayBeSuspending,
      repeat,
    });
    this.#writes = new UncopiedWrites({
      hasReads: () => hasReadsInFlight(init.coordinator.logDevice),
      repeat,
    });
    this.#running = new RunningCopies({
      uuid: host.uuid,
      parameters,
      limits,
      lostBlocks,
      isAborted: () => this.#isClosed || copies.areVoid,
      onRewritten: (...found) => this.#report.rewritten(...found),
      onEnded: (run, failure) => this.#ended(run, failure),
      onReady: () => this.#step(),
    });
  }

  get isBusy(): boolean {
    return !this.#running.isIdle;
  }

  get nextRegion(): number | null {
    const { state } = this.#init.host.replica;
    const region = this.#plan === null ? -1 : (state?.work.nextOne(0) ?? -1);
    return region < 0 ? null : region;
  }

  get failure(): string | null {
    return this.isAble ? this.#report.failure : null;
  }

  /** Call it for the requests of the table that has the mirror. True: the log must not see this one yet. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { type } = view;
    if (type === RequestType.POSTSUSPEND) return this.stopFor(view.seq, port, effects);
    if (type === RequestType.GET_RESYNC_WORK) {
      this.#finish();
      return false;
    }
    const isWrite = type === RequestType.IS_REMOTE_RECOVERING;
    if (!isWrite && type !== RequestType.IN_SYNC) return false;
    const { state } = this.#init.host.replica;
    if (state === null || (state.inSyncCount === state.regionCount && !this.isBusy)) return false;
    this.#finish();
    const region = view.region(0);
    if (!(region < state.regionCount)) return false;
    return this.#takesQuery({ seq: view.seq, port, region, isWrite }, effects);
  }

  #takesQuery(query: Query, effects: Effects): boolean {
    const isInSync = this.#reads.takeAnswer(query.region);
    this.#writes.observe(this.#init.host.replica.copies.mayBeSuspending, performance.now());
    const missed = this.#rebuildThatMisses(query.region);
    const isMissed = missed !== null;
    const plan = this.#planForRead(query) ?? missed;
    if (plan !== null && !query.isWrite && isInSync !== null) {
      if (!isInSync && !isMissed) return false;
      effects.value(Number(isInSync));
      return true;
    }
    if (this.#queries.hold(query)) queueMicrotask(() => this.#step());
    else if (isMissed && query.isWrite) return this.#putsOffWrite(query, effects);
    else if (plan === null || !this.#reads.check(query, plan, isMissed)) return false;
    effects.later();
    return true;
  }

  /** Null unless the log calls the region in sync, and a stale leg may have missed its copy. */
  #rebuildThatMisses(region: number): CopyPlan | null {
    const { host, coordinator } = this.#init;
    const plan = this.#plan;
    if (!host.replica.copies.isWrittenUncopied(region)) return null;
    if (plan === null) return coordinator.heldPlan;
    const mayMiss = plan.hasFailedTarget || this.#skipsClaimed(plan);
    return plan.copiesBeforeReads && mayMiss && host.claims.isCopied(region) ? plan : null;
  }

  /** A copy could overwrite a write that no daemon knows of. With another order of legs, no read is safe without it. */
  #skipsClaimed(plan: CopyPlan | null): boolean {
    return this.#init.host.claims.areLost && plan !== null && readsStaleLast(plan);
  }

  #putsOffWrite(query: Query, effects: Effects): boolean {
    const { replica } = this.#init.host;
    const step = this.#writes.decide(query, replica.copies.mayBeSuspending, performance.now());
    if (step === 'requeue') effects.pair(1, replica.tellHint());
    else if (step === 'later') effects.later();
    return step !== 'pass';
  }

  stopFor(seq: number, port: number, effects: Effects): boolean {
    this.#finish();
    if (!this.isBusy) return false;
    this.#whenIdle.push(() => this.#init.reply(seq, port, Errno.EAGAIN));
    effects.later();
    return true;
  }

  hold(isHeld: boolean): void {
    this.#isHeld = isHeld;
    this.#finish();
    if (!isHeld) this.#step();
  }

  close(): void {
    this.#isClosed = true;
    this.#closeLegs();
  }

  /** Call it after each step of the replica, while this table has the mirror. It begins what has become possible. */
  afterStep(): void {
    const { replica, io } = this.#init.host;
    const isAtRest = this.#queries.isEmpty && this.#whenIdle.length === 0 && this.#legs === 'closed';
    if ((isAtRest && replica.copies.left === 0) || this.#isClosed || io.isPaused) return;
    this.#queries.review();
    const claimed = this.#claim();
    const plan = this.#plan;
    if (plan === null || !this.#canResync(plan)) replica.copies.release();
    if (plan !== null && this.#hasWork(plan)) this.#copy(plan, claimed);
    else this.#closeLegs();
    if (!replica.copies.areUnderWay) for (const run of this.#whenIdle.splice(0)) run();
  }

  /** Returns the given-up region that this node has to copy now, or null. */
  #claim(): number | null {
    if (this.#isCopyingClaim) return null;
    const { claims } = this.#init.host;
    const [region = null] = this.#queries.regions('unleased');
    const isDue = claims.claim(region);
    if (region === null || (isDue && !this.#skipsClaimed(this.#plan))) return region;
    if (isDue) claims.skip(region);
    if (claims.isCopied(region)) this.#queries.review();
    return null;
  }

  get #plan(): CopyPlan | null {
    return this.isAble ? this.#init.coordinator.copyPlan : null;
  }

  #canResync(plan: CopyPlan): boolean {
    return this.#init.host.replica.copies.mayCopy && legsForResync(plan, this.#failed) !== null;
  }

  #hasFailure({ isFailing }: CopyPlan): boolean {
    return isFailing || this.#failed.length > 0 || this.#init.host.replica.mayHaveLostWrites;
  }

  /** After a failure only the regions that the kernel waits for are leased, so that the drop comes first. */
  #leasesMore(plan: CopyPlan): boolean {
    const { copies } = this.#init.host.replica;
    return !this.#hasFailure(plan) && !copies.isSuspending && copies.left > 0;
  }

  #hasWork(plan: CopyPlan): boolean {
    if (!this.#queries.isEmpty) return true;
    return (
      this.#canResync(plan) && (this.#leasesMore(plan) || this.#init.host.replica.copies.ready.length > 0)
    );
  }

  /**
   * Null unless the log would keep this read on the first leg, though other legs have its region. Only a kernel that
   * awaits its reload writes such a region, and only once it is given up.
   */
  #planForRead({ region, isWrite }: Query): CopyPlan | null {
    const { replica } = this.#init.host;
    const { heldPlan, lastPlan } = this.#init.coordinator;
    const plan = this.#plan ?? (replica.operational ? heldPlan : lastPlan);
    const hasOthers =
      plan === this.#plan ? plan?.copiesBeforeReads : plan?.sources.some((leg) => leg !== plan.legs[0]);
    if (isWrite || hasOthers !== true || replica.isInSync(region)) return null;
    const { state, member } = replica;
    const isReloaded = member !== null && state?.needReload.has(member.self.nodeId) === false;
    return isReloaded || state?.givenUp.get(region) === false ? plan : null;
  }

  #waitOf({ region, isWrite }: Query): Wait | null {
    if (this.#running.has(region)) return 'running';
    const { replica, claims } = this.#init.host;
    const { copies } = replica;
    const plan = this.#plan;
    if (plan === null || !(isWrite || plan.copiesBeforeReads)) return null;
    if (copies.isWrittenUncopied(region))
      return plan.copiesBeforeReads && !claims.isCopied(region) ? 'unleased' : null;
    // Until then another node could give the region up, and copy it under this kernel's write.
    if (!isWrite && copies.isUnannounced(region)) return 'announcing';
    if (copies.isCopiedElsewhere(region)) return isWrite ? null : 'elsewhere';
    if (this.#canResync(plan) && copies.isAvailable(region)) return 'leased';
    if (!this.#hasFailure(plan) || !copies.isDue(region)) return null;
    // A failure marks the regions that were leased then. A write would hold up the suspend for the drop.
    return (isWrite ? copies.isSuspending : this.#canResync(plan)) ? 'giving-up' : null;
  }

  #copy(plan: CopyPlan, claimed: number | null): void {
    const open = this.#legs;
    if (open === 'closed') void this.#open();
    const { copies } = this.#init.host.replica;
    if (typeof open === 'string' || this.#isHeld || this.#last !== null || copies.areVoid) return;
    if (claimed !== null) {
      // A kernel whose daemon has lost its state may be writing, so this copy must not touch a complete leg.
      const stale = open.select({ ...plan, legs: plan.stale });
      this.#isCopyingClaim = this.#begin({ from: claimed, to: claimed + 1, isUnleased: true }, stale, true);
    }
    const chosen = legsForResync(plan, this.#failed);
    if (chosen === null || !copies.mayCopy) return;
    const legs = open.select(chosen);
    for (const from of this.#queries.regions('leased'))
      if (copies.ready.includes(from)) this.#begin({ from, to: from + 1 }, legs, true);
      else copies.lease(1, from);
    const waiting = this.#copyLeased(legs);
    if (this.#leasesMore(plan)) this.#leaseMore(waiting);
  }

  /** Other nodes wait for leased regions, so no limit delays them. Returns how many have not begun. */
  #copyLeased(legs: OpenLegs): number {
    const { ready } = this.#init.host.replica.copies;
    const running = this.#running;
    while (ready.length > 0 && running.hasRoom) {
      const from = ready[0] as number;
      let count = 1;
      while (count < running.runRegionsMax && ready[count] === from + count) count++;
      if (!this.#begin({ from, to: from + count }, legs, false)) break;
      ready.splice(0, count);
    }
    return ready.length;
  }

  /** Without a limit the next leases are on their way while the last ones are copied. */
  #leaseMore(waiting: number): void {
    const { host, limits } = this.#init;
    const { copies } = host.replica;
    const running = this.#running;
    const rate = limits.bytesPerSecond() / copies.liveNodes;
    const ahead = rate > 0 || limits.percent < 100 ? 0 : BACKGROUND_RUNS * running.runRegionsMax;
    if (waiting > ahead || (ahead === 0 && !running.hasRoom) || running.pauses(rate)) return;
    copies.lease(Math.max(running.runRegionsMax, ahead), -1);
  }

  #begin(run: SharedRun, legs: OpenLegs, isUrgent: boolean): boolean {
    const isBegun = !this.#running.has(run.from) && this.#running.begin(run, legs, isUrgent);
    if (isBegun) this.#init.host.replica.copies.begin(run.from, run.to);
    return isBegun;
  }

  #ended(run: SharedRun, failure: CopyFailure | null): void {
    if (this.#isClosed) return this.#closeLegs();
    const { host } = this.#init;
    const { copies } = host.replica;
    // Other nodes adopt a claimed copy, so they must hear of its failure first.
    if (failure !== null) this.#fail(failure);
    if (run.isUnleased) this.#isCopyingClaim = false;
    if (run.isUnleased && failure?.kind !== 'aborted') host.claims.copied(run.from);
    const isCopied = failure === null && !run.isUnleased;
    const isLast = isCopied && copies.left === run.to - run.from && !copies.isSuspending;
    if (isLast && this.#last === null && this.#queries.isEmpty && !this.#isHeld) {
      this.#last = run;
      void this.#init.kernel
        .wake(() => this.#last === run)
        .then(() => host.io.whenServing(() => this.#finish()));
      return;
    }
    host.step((effects) => copies.end(run.from, run.to, isCopied, effects));
  }

  #finish(): void {
    const { host } = this.#init;
    const last = this.#last;
    if (last === null || this.#isClosed) return;
    this.#last = null;
    host.step((effects) => host.replica.copies.end(last.from, last.to, true, effects));
  }

  #fail(failure: CopyFailure): void {
    const { host, coordinator } = this.#init;
    this.#report.failed(failure);
    const plan = this.#plan;
    // The kernel has to see a dead source itself. Past a bad sector it goes on with the other regions.
    if (failure.kind === 'read' && plan?.copiesBeforeReads !== true) return this.#leaveToKernel();
    if (failure.kind === 'aborted' || typeof this.#legs === 'string') return;
    // Under the kernel's copies only the first leg would stay complete, and it may be dead. So the targets leave.
    const missed =
      failure.kind === 'write'
        ? this.#legs.placesOf(failure.legs).map(({ identity }) => identity)
        : idsOf(plan?.stale ?? []);
    const added = missed.filter((identity) => !this.#failed.includes(identity));
    this.#failed.push(...added);
    // Later copies skip these legs, so their regions must stay dirty.
    host.losesWrites();
    if (added.length > 0) coordinator.failLegs(added);
  }

  #leaveToKernel(): void {
    this.isAble = false;
    this.#init.coordinator.review();
  }

  async #open(): Promise<void> {
    const { coordinator, limits, host } = this.#init;
    this.#legs = 'opening';
    const opening = TableLegs.open(
      () => coordinator.tablePlaces(),
      (id, from, to) => this.#checkTarget(id, from, to),
    );
    const [legs] = await Promise.all([
      opening.catch((error: unknown) => void this.#report.notOpened(error, false)),
      limits.readPercent(),
    ]);
    this.#legs = legs ?? 'closed';
    if (this.#isClosed || host.replica.mirror !== 'live') this.#closeLegs();
    host.io.whenServing(() => (legs == null && !this.#isClosed ? this.#leaveToKernel() : this.#step()));
  }

  /** Rule: a leg knows where it has data. The writer reports a leg as failed that has not taken the log. */
  #checkTarget(id: string, from: number, to: number): Promise<void> | undefined {
    const { everFailed, devices } = this.#init.coordinator;
    const stale = idsOf(this.#plan?.stale ?? []);
    const isSuspect = stale.includes(id) && stale.some((one) => everFailed.includes(one));
    return isSuspect ? devices.labelled?.requireWrittenOn(id, from, to) : undefined;
  }

  /** Closes the legs, because an open leg could not be removed after its table. */
  #closeLegs(): void {
    const legs = this.#legs;
    if (typeof legs === 'string' || this.isBusy) return;
    this.#legs = 'closed';
    legs.close();
  }

  #step(): void {
    if (!this.#isClosed) this.#init.host.step(() => {});
  }
}
