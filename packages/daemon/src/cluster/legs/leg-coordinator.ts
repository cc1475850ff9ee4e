import { LostWritesError } from '@dmlog/block-device/internal';
import type { ReplicatedState } from '@dmlog/cluster';
import type { NodeState } from '@dmlog/cluster/internal';
import {
  type AheadFacts,
  type CopyPlan,
  type Directive,
  directiveKey,
  everFailedOf,
  idsOf,
  isCopying,
  keyOf,
  LEG_PROBE_MS,
  type Leg,
  type LegChangeRequest,
  losesFirst,
  type MirrorLegs,
  planCopies,
  type Report,
  recordedOf,
  sharedOf,
  trustsOthers,
} from '@dmlog/legs/internal';
import type { RecordedLegs } from '@dmlog/log';
import type { Logger } from '../../base/logging.js';
import { LegMachine } from '../../failover/leg-machine.js';
import type { FailedReadListener } from '../../failover/leg-probe.js';
import { logFailedChange } from '../../failover/messages.js';
import { TaskRunner } from '../../failover/task-runner.js';
import type { RuntimeRecord } from '../../state/runtime-record.js';
import { LegFollower, type LegHost } from './follower.js';
import { Growth } from './growth.js';
import { LegLeader } from './leader.js';
import { joinRefusalOf, LegNotes } from './leg-notes.js';
import type { MirrorLength } from './mirror-length.js';
import type { NodeDevices } from './node-devices.js';
import { LACKS_HANDLE_ERRORS, OwnTable, type TablePlace } from './own-table.js';
import { Resumers } from './resumers.js';
import { restrictWrites } from './write-limits.js';

const HOLD = 'legs';

/** `admit` runs concurrently with `table`, whose command may wait for that very RESUME. */
type Task = 'table' | 'admit' | 'probe' | 'flush';

export interface LegCoordinatorInit {
  readonly host: LegHost;
  readonly logDevice: string;
  readonly devices: NodeDevices;
  readonly kept: RuntimeRecord | null;
  readonly length: MirrorLength;
  /** How long a leg stays out that only some nodes reach. */
  readonly graceMs: number;
  readonly unfenced: () => readonly number[];
  /** See `UnknownKernels.awaited`. Absent: none. */
  readonly awaited?: () => readonly number[];
  /** Whether clusterd is reloading this table. */
  readonly isReloading: () => boolean;
  /** Whether the daemon can copy for this node's table. Absent: no. */
  readonly canCopy?: () => boolean;
  /** Resolves when no read of the mirror reaches a leg directly. */
  readonly stopDirectReads?: () => Promise<void>;
  readonly onFailedRead?: FailedReadListener | undefined;
  readonly logger: Logger;
}

/**
 * Keeps one clustered mirror going when a leg dies (docs/internals/failover.md). Each node runs a
 * `LegFollower`, and the writer of the image a `LegLeader` as well. This class connects them with the group,
 * the replica and time.
 */
export class LegCoordinator {
  /** Null while the daemon must not copy. */
  copyPlan: CopyPlan | null = null;
  /** See `everFailedOf`. */
  everFailed: readonly string[] = [];
  /** The group's rebuild, while this node cannot identify the legs of its labelled table, and so copies nothing. */
  heldPlan: CopyPlan | null = null;
  /** Its sources stay complete for as long as this node reaches the disks, because a drop waits for its fencing. */
  lastPlan: CopyPlan | null = null;
  readonly devices: NodeDevices;
  readonly logDevice: string;
  readonly growth: Growth;
  readonly #init: LegCoordinatorInit;
  readonly #table: OwnTable;
  readonly #follower: LegFollower;
  readonly #notes: LegNotes;
  readonly #resumers: Resumers;
  readonly #tasks = new TaskRunner<Task>({
    wake: () => this.#wake(),
    onError: (error, isNew) =>
      logFailedChange({ uuid: this.#init.host.uuid, logger: this.#init.logger }, error, isNew),
  });
  readonly #machine: LegMachine;
  #leader: LegLeader | null = null;
  #log: { readonly fails: boolean; readonly agreed: MirrorLegs | null } = { fails: false, agreed: null };
  #probeAtMs = 0;
  #isClosed = false;
  /** What the last update saw. */
  readonly #seen = { writer: -1, nodes: 0, mirror: '', hasLost: false, regions: '' };

  constructor(init: LegCoordinatorInit) {
    const { host, devices } = init;
    const { controls, image } = host.replica;
    this.#init = init;
    this.devices = devices;
    this.logDevice = init.logDevice;
    this.#machine = new LegMachine({ uuid: host.uuid, logger: init.logger });
    this.#notes = new LegNotes(host, init.logger);
    this.#table = new OwnTable(devices, host, init.logDevice, init.logger, init.onFailedRead);
    const onChange = (): void => {
      if (this.#isClosed) throw new Error('the log was given up');
      this.#wake();
    };
    const peerReports = (onlyWriters?: boolean) => this.#peerReports(onlyWriters);
    this.#follower = new LegFollower({ ...init, table: this.#table, onChange, peerReports });
    this.#resumers = new Resumers(host.replica, this.#follower.state);
    this.growth = new Growth({
      ...init,
      table: this.#table,
      follower: this.#follower,
      wake: () => this.#wake(),
    });
    if (image !== null) image.record.keepsMissing = true;
    controls.joinRefusal = (nodeId) => joinRefusalOf(nodeId, host.replica, this.#notes.last, this.#log.fails);
    this.#update();
  }

  /** Null while this node has no valid directive. */
  get directive(): Directive | null {
    return this.#notes.directive;
  }

  /** By node. */
  get reports(): ReadonlyMap<number, Report> {
    return this.#notes.reports;
  }

  /** The legs as the group had them last. */
  get recorded(): RecordedLegs | null {
    const legs = this.#notes.last?.legs;
    return legs == null ? null : recordedOf(legs, this.#table.legs.numbers);
  }

  /** The nodes go on by themselves when a leg dies. */
  get isOn(): boolean {
    return this.directive?.off === null;
  }

  get isInSync(): boolean {
    const { state } = this.#init.host.replica;
    return state !== null && state.inSyncCount === state.regionCount;
  }

  /** The nodes are changing the legs, or this node has not resumed its mirror since. */
  get isHalted(): boolean {
    return this.directive?.halt != null || this.#follower.state.isHalted;
  }

  /** This node's table was found to have the legs of the directive. */
  get followsDirective(): boolean {
    return (
      this.#follower.state.followed !== null && this.#follower.state.followed === directiveKey(this.directive)
    );
  }

  /** This node's table has, or had, the legs of a directive. */
  get hasVerifiedTable(): boolean {
    return this.#follower.state.wasVerified;
  }

  /** This node's first table has found the mirror up on another node. So it is no operator's choice of new legs. */
  get isLateStart(): boolean {
    return !this.hasVerifiedTable && this.#notes.hasSeenLegs;
  }

  /** This node's table was not compared with the group's legs yet, or has to be replaced. */
  get hasUnverifiedTable(): boolean {
    if (this.directive?.off != null || this.hasVerifiedTable) return false;
    // A bare table may go live without a comparison, as when this node reaches the disks through other devices.
    const isDue = this.#follower.state.followed !== null || this.#init.host.replica.mirror === 'resuming';
    return isDue || this.devices.labelled !== undefined;
  }

  /** A leg may have failed on any node. */
  get mayHaveFailedLeg(): boolean {
    return this.#hasFailure || this.#init.host.replica.mayHaveLostWrites;
  }

  /** Why this node's I/O waits until an operator repairs a leg, or null. */
  get trouble(): string | null {
    const { whySuspended, report, state } = this.#follower;
    const { obstacle, halt = null } = this.directive ?? {};
    if (whySuspended !== null) return whySuspended;
    if (report.failed.length > 0 && obstacle?.isLasting === true) return obstacle.why;
    // A record that may have reached a leg cannot be taken back. Only the writer knows that its write fails.
    const { image, parameters } = this.#init.host.replica;
    const isUnrecorded =
      halt !== null && state.isHalted && this.#leader !== null && image?.deviceStatus === 'D';
    return isUnrecorded && parameters.labelled === true
      ? 'the legs that are to stay do not take the log'
      : null;
  }

  /** A reload with the dead leg would get in the way of the change, and have its regions given up. */
  get holdsReload(): boolean {
    const { directive } = this;
    if (directive === null) return true;
    if (!this.isOn) return false;
    if (directive.halt !== null || this.#tasks.isRunning('table') || this.#follower.isSuspect) return true;
    return (directive.obstacle?.isLasting !== true || this.#log.fails) && this.#hasFailure;
  }

  /**
   * A leg has failed here that cannot be dropped, or cannot be identified. Only a reload lets writes
   * continue.
   */
  get wantsRetry(): boolean {
    if (!this.isOn) return false;
    if (this.#follower.report.failed.length === 0) return this.#init.host.replica.mayHaveLostWrites;
    return this.directive?.obstacle?.isLasting === true;
  }

  get #isFirstAhead(): boolean {
    return this.#follower.report.isAhead === true;
  }

  get #hasFailure(): boolean {
    return this.#allReports.some(({ failed }) => failed.length > 0);
  }

  /** The reports with this node's own, which the group may not have received yet. */
  get #allReports(): Report[] {
    return [this.#follower.report, ...this.reports.values()];
  }

  #peerReports(onlyWriters = false): (Report | undefined)[] {
    const { state, member } = this.#init.host.replica;
    if (state === null) return [undefined];
    // A daemon that has lost its state marks only the regions in sync, which can be none.
    const mayHaveWritten = ({ nodeId, marks }: NodeState) => marks.count > 0 || state.needReload.has(nodeId);
    return [...state.nodes.values()]
      .filter((node) => node.nodeId !== member?.self.nodeId && (!onlyWriters || mayHaveWritten(node)))
      .map(({ nodeId }) => this.reports.get(nodeId));
  }

  /** A leg may have failed. */
  suspect(): void {
    this.#follower.isSuspect = true;
    this.#seen.writer = -1;
  }

  /** A flush of the legs has failed. If it names none, a disk may have been pulled. */
  flushFailed(failure: Error): void {
    const numbers = failure instanceof LostWritesError && this.directive?.off == null ? failure.legs : [];
    this.#follower.reporter.recordFailed(
      numbers.flatMap((number) => this.#table.legs.identities.get(number) ?? []),
    );
    this.suspect();
  }

  /** Reports a leg whose failure the kernel has not seen. */
  failLeg(deviceNumber: string): void {
    this.failLegs([this.#table.legs.identities.get(deviceNumber) ?? []].flat());
  }

  /** Like {@link failLeg}, by identity. */
  failLegs(identities: readonly string[]): void {
    this.#follower.reporter.recordFailed(identities);
    this.#wake();
  }

  /** Call it when `canCopy` has changed. */
  review(): void {
    this.#wake();
  }

  /** `major:minor` of the legs of this node's table. Empty: it is suspended or gone. Never rejects. */
  async liveLegs(): Promise<string[]> {
    const table = await this.#table.read(this.#follower.expected).catch(() => null);
    if (table === null || table.device.state === 'busy') return [];
    return table.legs.flatMap(({ deviceNumber }) => deviceNumber ?? []);
  }

  /** See `OwnTable.places`. */
  async tablePlaces(): Promise<TablePlace[] | null> {
    const legs = this.#notes.lastWithLegs?.legs;
    return legs == null ? null : this.#table.places(this.#follower.expected, legs);
  }

  /** See `LegFollower.readLastLetters`. Never rejects. */
  async readLastLetters(): Promise<void> {
    await this.#follower.readLastLetters().catch(() => {});
    this.#wake();
  }

  /** A surviving leg is being tested with a flush. */
  get isFlushing(): boolean {
    return this.#table.legs.proofCount > 0;
  }

  /** The kernel resumes a table. `isOther`: not the one that had the mirror. */
  resumes(isOther: boolean): void {
    this.#table.device.forget();
    this.growth.resumes();
    if (!isOther) return;
    const { directive } = this;
    this.#follower.reloaded(
      directive !== null && (directive.off !== null || directive.obstacle?.isLasting === true),
    );
    this.#seen.writer = -1;
  }

  /**
   * The legs, unless they may be changing or are not managed. Until the first directive this node takes those
   * of its file, or those that are `offered` by another node if its own table has them.
   */
  steadyLegs(saved: MirrorLegs | null, offered: readonly MirrorLegs[]): MirrorLegs | null {
    const directive = this.#notes.lastWithLegs;
    const { isHalted, followed } = this.#follower.state;
    if (directive === null) {
      const own = offered.find((legs) => keyOf(legs) === followed) ?? null;
      if (!isHalted) return own ?? saved;
      return this.growth.isUnderWay ? own : null;
    }
    const mayChange = directive.halt !== null && directive.halt.growth === undefined;
    return !mayChange && directive.off === null ? directive.legs : null;
  }

  /** The writer's record does not say yet that the first leg may be ahead of the others. */
  get isRecordPending(): boolean {
    const legs = sharedOf(this.#init.host.replica.image?.record.legs ?? null);
    return this.#isFirstAhead && trustsOthers(legs);
  }

  /** Sets whether the log device fails, and with which legs all nodes go on. True if that has changed. */
  logFails(fails: boolean, agreed: MirrorLegs | null): boolean {
    const hasChanged = fails !== this.#log.fails || (agreed === null) !== (this.#log.agreed === null);
    this.#log = { fails, agreed };
    if (hasChanged) this.#seen.writer = -1;
    return hasChanged;
  }

  /** Whether this node can read the leg. */
  reaches(leg: Leg): Promise<boolean> {
    return this.#table.legs.reaches(leg);
  }

  /** Announces an operator's change request to the group. Null withdraws it. */
  requestChange(request: LegChangeRequest | null): void {
    this.#follower.report.wish = request;
    this.#wake();
  }

  /** Call it after each step of the replica. It costs a few comparisons unless something has changed. */
  afterStep(): void {
    const { replica } = this.#init.host;
    const { state, mirror, mayHaveLostWrites: hasLost } = replica;
    const seen = this.#seen;
    const writer = state !== null && replica.operational ? state.writer : 0;
    const nodes = state?.nodes.size ?? 0;
    const regions = state?.givenUp.count ? 'given up' : state?.work.count ? 'work' : '';
    const isSame =
      !this.#notes.hasNew &&
      seen.writer === writer &&
      seen.nodes === nodes &&
      seen.mirror === mirror &&
      seen.hasLost === hasLost &&
      seen.regions === regions;
    if (isSame && this.#leader?.isBusy !== true) return;
    if (hasLost && !seen.hasLost) this.#follower.isSuspect = true;
    Object.assign(seen, { writer, nodes, mirror, hasLost, regions });
    if (this.#update()) queueMicrotask(() => this.#init.host.wake());
  }

  /** `isGone`: the kernel has no table of the log any more. */
  close(isGone: boolean): void {
    this.#isClosed = true;
    this.#tasks.close();
    this.growth.close(isGone);
    // The replicas of a log share this record.
    if (isGone && (!this.growth.isSuperseded || this.growth.length.isUnused)) this.#follower.state.discard();
  }

  #wake(): void {
    if (this.#isClosed) return;
    this.#update();
    this.#init.host.wake();
  }

  /** True if the replica has to run a step for what has changed. */
  #update(): boolean {
    const { controls } = this.#init.host.replica;
    const follower = this.#follower;
    this.growth.update();
    follower.afterStep();
    const directive = this.#receiveNotes();
    const heldReconnect = controls.holdsReconnect;
    // Without the log device there may never be a directive.
    controls.holdsReconnect = follower.holdsReconnect(directive) && !(directive === null && this.#log.fails);
    if (directive?.legs != null) this.growth.receive(directive, directive.legs, this.reports);
    if (this.growth.isSuperseded || this.growth.length.isInDoubt) {
      controls.joinsSuspended = false;
      this.#leader = null;
      this.#notes.send(follower.report, null);
      return false;
    }
    const isAgreed = this.#log.agreed !== null;
    if (directive !== null) controls.copiesByDaemon = this.isOn && this.#init.canCopy?.() === true;
    const facts = restrictWrites(this.#init.host.replica, follower, {
      directive,
      reports: [...this.reports.values()],
      isAgreed,
    });
    const own = this.#lead();
    if (directive?.legs != null) this.#act(directive, directive.legs);
    this.#notes.send(follower.report, own);

    const key = directiveKey(directive);
    const held = controls.holdsResume;
    const mayBegin = directive !== null && (key === null ? this.#isScreened() : follower.admitted === key);
    controls.holdsResume = !mayBegin && !follower.isRefused;
    // A table with other legs would copy in another direction, or leave a leg out.
    controls.defersWork = directive === null && follower.state.followed !== null;
    const isOther = key !== null && (follower.state.followed ?? key) !== key;
    const lacksSource = !controls.copiesByDaemon && losesFirst(directive, this.#allReports);
    if (follower.isRefused || follower.isRemoved || isOther || lacksSource) controls.recoveryHolds.add(HOLD);
    else controls.recoveryHolds.delete(HOLD);
    this.#planCopies({ ...facts, reports: this.#allReports });
    this.#keepTicking();
    const wantsStep = this.#leader?.wantsStep === true;
    if (this.#leader !== null) this.#leader.wantsStep = false;
    return wantsStep || (held && !controls.holdsResume) || (heldReconnect && !controls.holdsReconnect);
  }

  #planCopies(facts: AheadFacts): void {
    const { controls, parameters } = this.#init.host.replica;
    const legs = facts.directive?.legs ?? null;
    const plan = legs && planCopies(legs, facts);
    if (legs !== null) this.everFailed = everFailedOf(legs, facts, this.everFailed);
    this.copyPlan = controls.copiesByDaemon && this.followsDirective ? plan : null;
    if (facts.directive !== null) this.lastPlan = this.copyPlan;
    const isHeld = controls.failsFlush && parameters.labelled === true;
    if (!isHeld || legs !== null) this.heldPlan = isHeld && legs !== null && isCopying(legs) ? plan : null;
    // The kernel keeps a hint for good, so it has to be low before the plan is known.
    const mayNeedCopies =
      parameters.labelled === true && (legs === null || (isCopying(legs) && trustsOthers(legs)));
    controls.asksForGivenUp =
      mayNeedCopies || this.heldPlan !== null || this.copyPlan?.copiesBeforeReads === true;
  }

  /** Checks the first table of a joining node, also if no directive names legs. */
  #isScreened(): boolean {
    const { mirror, state, isReturning } = this.#init.host.replica;
    const follower = this.#follower;
    const isUnread = this.directive?.isUnread === true && follower.state.followed === null;
    follower.isScreened ||= mirror === 'live' || isReturning || (state?.nodes.size === 1 && !isUnread);
    if (!follower.isScreened && mirror === 'resuming')
      this.#tasks.run('admit', () => follower.screen(isUnread));
    return follower.isScreened;
  }

  #receiveNotes(): Directive | null {
    const { hasNew } = this.#notes;
    this.#notes.receive();
    this.#resumers.update(this.reports);
    // A starting node may have to found the log without the daemon that has reported a failure.
    const isStarting =
      this.#init.host.replica.mirror === 'resuming' && this.#follower.state.followed === null;
    if (hasNew && isStarting)
      for (const { failed } of this.#notes.leftReports) this.#follower.reporter.recordFailed(failed);
    for (const report of this.#notes.takeUnresolved()) this.#follower.reporter.inherit(report);
    return this.directive;
  }

  /** This node's own directive, if it is the writer. */
  #lead(): Directive | null {
    const { host, graceMs, unfenced, awaited } = this.#init;
    const { replica } = host;
    const { member, state, operational } = replica;
    const { labelled } = this.devices;
    if (member === null || state === null || !operational || state.writer !== member.self.nodeId) {
      this.#leader = null;
      const failures = this.directive?.failures;
      if (failures !== undefined) this.#machine.inherit(failures, performance.now());
      return null;
    }
    if (this.#leader?.ring !== member.ring.seq)
      this.#leader = new LegLeader({ machine: this.#machine, replica, labelled, graceMs });
    const leader = this.#leader;
    // A report also keeps the other nodes from starting with such a leg, or copying from it.
    if (leader.isBusy) this.#follower.reporter.recordFailed(labelled?.failedLegs ?? []);
    const directive = leader.decide({
      state,
      reports: this.reports,
      ownReport: this.#follower.report,
      absentReports: this.#notes.absentReports,
      unknownNodes: [...this.#resumers.absent, ...(awaited?.() ?? [])],
      unfenced: unfenced(),
      isFirstAhead: this.#isFirstAhead,
      isInSync: this.isInSync,
      hadLegs: this.#notes.lastWithLegs !== null || this.#follower.state.followed !== null,
      agreed: this.#log.agreed,
      nowMs: performance.now(),
      seconds: Math.floor(Date.now() / 1000),
    });
    if (directive?.legs != null && directive.halt === null) this.#completeCopy(leader, directive.legs, state);
    return directive;
  }

  /** Under load some region is always dirty. What was copied is safe once all is in sync, and flushed. */
  #completeCopy(leader: LegLeader, legs: MirrorLegs, state: ReplicatedState): void {
    const isCopied = (): boolean => state.inSyncCount === state.regionCount && !this.#hasFailure;
    if (!isCopying(legs) || !isCopied()) return;
    // Such a kernel reports a failed copy as done. The image calls the legs complete once all regions are clean.
    if (this.#allReports.some(({ foreign }) => foreign === LACKS_HANDLE_ERRORS)) return;
    this.#tasks.run('flush', async () => {
      const failed = await this.#table.legs.broken(legs.used);
      if (this.#isClosed) return;
      // A leg reports lost writes only once. A leg that this node has never seen has lost none.
      const lost = failed.filter((id) => this.#table.legs.numbers.has(id));
      this.#follower.reporter.recordFailed(lost);
      if (lost.length > 0) this.#init.host.losesWrites();
      if (failed.length === 0 && leader === this.#leader && isCopied() && !this.#seen.hasLost)
        leader.copied(keyOf(legs));
      return 'later';
    });
  }

  #act(directive: Directive, legs: MirrorLegs): void {
    const follower = this.#follower;
    if (follower.receiveLegs(legs)) {
      this.#probeAtMs = performance.now() + LEG_PROBE_MS;
      this.#init.host.hurryReload();
      // The write of this record may have failed on a leg that no table has yet. Only the writer knows that.
      if (this.#leader !== null) follower.reporter.recordFailed(this.devices.labelled?.failedLegs ?? []);
    }
    const self = this.#init.host.replica.member?.self.nodeId;
    follower.receiveReports(
      [...this.reports].flatMap(([nodeId, report]) => (nodeId === self ? [] : report)),
      directive,
    );
    const task = this.#tableTask;
    if (follower.next(directive, legs, this.#allReports) !== null)
      this.#tasks.run(task, () => this.#runTableTask(task));
    const requested = [...this.reports.values()].flatMap(({ wish }) => wish?.add ?? []);
    const { reaches } = follower.report;
    // The probe results for a finished request do not apply to the next one.
    const known = idsOf([...legs.used, ...legs.missing, ...requested]);
    for (const id of Object.keys(reaches)) if (!known.includes(id)) delete reaches[id];
    const unproved = legs.used.filter(({ id }) => reaches[id] === false);
    const due = performance.now() >= this.#probeAtMs ? [...legs.missing, ...unproved] : [];
    const sought = [...due, ...requested.filter(({ id }) => reaches[id] === undefined)];
    if (sought.length === 0) return;
    this.#tasks.run('probe', async () => {
      await follower.reporter.probeNew(sought, legs);
      this.#probeAtMs = performance.now() + LEG_PROBE_MS;
      return undefined;
    });
  }

  get #tableTask(): Task {
    return this.#init.host.replica.mirror === 'resuming' ? 'admit' : 'table';
  }

  async #runTableTask(task: Task): Promise<'later' | undefined> {
    // A reload that waits in RESUME waits for this task.
    if (task === 'table' && this.#init.isReloading()) return 'later';
    const table = await this.#table.read(this.#follower.expected);
    const { directive } = this;
    if (this.#isClosed || this.growth.isSuperseded || directive?.legs == null || task !== this.#tableTask)
      return;
    this.#follower.isRemoved = table === null && (this.#follower.isRemoved || task === 'admit');
    if (table !== null)
      return void (await this.#follower.next(directive, directive.legs, this.#allReports)?.(table));
    // The device is being removed, which waits for its RESUME.
    this.#follower.admitted = keyOf(directive.legs);
    return 'later';
  }

  #keepTicking(): void {
    const { directive } = this;
    if (directive?.legs == null) return;
    const { legs } = directive;
    const isHealthy =
      legs.missing.length === 0 && !isCopying(legs) && !this.#isFirstAhead && directive.obstacle === null;
    const isAtRest = directive.halt === null && this.#tasks.isIdle && this.#follower.whySuspended === null;
    if (!isHealthy || !isAtRest) this.#tasks.tickLater();
  }
}
