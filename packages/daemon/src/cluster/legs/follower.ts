import { errorText } from '@dmlog/base';
import { retireTable } from '@dmlog/cluster/internal';
import { mirrorNameOf } from '@dmlog/device-mapper/internal';
import {
  canSpare,
  checkedJoins,
  type Directive,
  dueToDrop,
  hasLostState,
  haveSuspended,
  holdsReconnect,
  idsOf,
  keyOf,
  LEG_PROBE_MS,
  type Leg,
  type MirrorLegs,
  type NodeTask,
  type NodeView,
  namesOf,
  nextNodeTask,
  type Report,
  without,
} from '@dmlog/legs/internal';
import type { ImageRecord } from '@dmlog/log';
import type { Logger } from '../../base/logging.js';
import type { RuntimeRecord } from '../../state/runtime-record.js';
import { FollowerState, PADDED, WRONG } from './follower-state.js';
import type { NamedHost } from './known-device.js';
import type { PausedHost } from './node-legs.js';
import { type ExpectedLegs, fitOf, type OwnTable, type SeenTable } from './own-table.js';
import { LegReporter } from './reporter.js';

/** A replica whose legs the daemon manages. */
export interface LegHost extends NamedHost, PausedHost {
  /** What this node has marked stays dirty, and is in doubt after its next suspend. */
  losesWrites(): void;
  /** See `ClusteredLog.foundSuspended`. */
  foundSuspended(): void;
  /** Leaves the group, and forgets its state. A halted node then joins it again. */
  yieldConnection(): void;
  /** The record on the log device. Null: there is none, or it cannot be read. Never rejects. */
  readRecord(): Promise<ImageRecord | null>;
}

type TableTask = (table: SeenTable) => Promise<void>;

interface FollowerInit {
  readonly host: LegHost;
  readonly table: OwnTable;
  readonly kept: RuntimeRecord | null;
  /** Called when the report or {@link LegFollower.admitted} has changed. Throws once the log is given up. */
  readonly onChange: () => void;
  /** Resolves when no read of the mirror reaches a leg directly. */
  readonly stopDirectReads?: () => Promise<void>;
  /** The reports of the other nodes that a halt waits for, or only of those that may have written. Absent: none. */
  readonly peerReports?: (onlyWriters?: boolean) => readonly (Report | undefined)[];
  /** See `UnknownKernels.awaited`. Absent: none. */
  readonly awaited?: () => readonly number[];
  readonly logger: Logger;
}

const nameOf = ({ device }: SeenTable): string => mirrorNameOf(device.name);

const pulledOf = ({ legs }: SeenTable): string[] =>
  legs.flatMap(({ identity, isPulled }) => (isPulled === true ? (identity ?? []) : []));

/**
 * An operator may have taken a leg out by hand, which the record still calls complete. If another node uses that leg,
 * the table is only outdated.
 */
const mayBeReduced = (
  { device, legs, repeatsLeg }: SeenTable,
  recorded: MirrorLegs,
  reports: readonly Report[],
): boolean =>
  device.state !== 'busy' &&
  !repeatsLeg &&
  legs.length < recorded.used.length &&
  !reports.some(({ follows, key }) => follows === true && key === keyOf(recorded));

/** Makes this node's table match the writer's directive. */
export class LegFollower {
  readonly state: FollowerState;
  readonly reporter: LegReporter;
  /** The key of the legs under which a RESUME may be answered. */
  admitted: string | null = null;
  /** A leg may have failed. */
  isSuspect = false;
  /** This node's first table was checked, or needs no check. */
  isScreened = false;
  /** The device is being removed, as its table has the wrong legs. */
  isRefused = false;
  /** The device was removed before its RESUME was answered. Its kernel would copy from an unchecked leg. */
  isRemoved = false;
  /** Why the mirror stays suspended on this node. */
  whySuspended: string | null = null;
  readonly #init: FollowerInit;
  #isSeen = false;
  /** The live table holds a device that is gone. */
  #hasPulled = false;
  #retryAtMs = 0;
  #admissions = 0;

  constructor(init: FollowerInit) {
    this.#init = init;
    this.state = new FollowerState(init.kept);
    this.reporter = new LegReporter(this.state, init.table.legs, init.onChange);
    // The previous daemon may have died during its resume.
    this.#reportResume();
  }

  get report(): Report {
    return this.reporter.report;
  }

  /** The legs that this node's table should have. */
  get expected(): ExpectedLegs {
    const { followed, wasVerified } = this.state;
    const key = followed === null || followed === WRONG || followed === PADDED ? this.report.key : followed;
    return { identities: key.split(','), wasVerified };
  }

  /** Call it when the mirror's state has changed. */
  afterStep(): void {
    const { mirror, controls, parameters } = this.#init.host.replica;
    // The previous daemon may have halted the mirror. Its table has to be replaced anyway.
    this.state.isSuspending ||= hasLostState(this.#stateFacts) && parameters.labelled === true;
    // The device looks suspended, too, while a resume is ending. Then the suspend that follows is clusterd's.
    if (this.state.isSuspending && mirror !== 'suspended' && !this.state.isHalted)
      this.state.save({ isHalted: true });
    controls.isHalted = this.state.isHalted;
    controls.joinsSuspended = this.state.isHalted;
    if (!this.state.isHalted) delete this.report.resumes;
    const { report } = this;
    const follows = mirror === 'live' && this.#isSeen && report.foreign === null;
    report.follows = follows && this.state.followed === report.key;
  }

  get #stateFacts(): Parameters<typeof hasLostState>[0] {
    const { isReturning, parameters } = this.#init.host.replica;
    return {
      isReturning,
      isLabelled: parameters.labelled === true,
      followed: this.state.followed,
      admitted: this.admitted,
    };
  }

  holdsReconnect(directive: Directive | null): boolean {
    return holdsReconnect(this.#stateFacts, directive);
  }

  /** The mirror has another table. `isRetry`: its failed legs get another chance, as they cannot be dropped. */
  reloaded(isRetry: boolean): void {
    this.#isSeen = false;
    this.#hasPulled = false;
    if (isRetry) this.reporter.retryFailed();
  }

  /** Receives the legs of a directive. True if they need another table than the previous ones. */
  receiveLegs(legs: MirrorLegs): boolean {
    if (!this.reporter.receiveLegs(legs)) return false;
    this.#retryAtMs = 0;
    return true;
  }

  get #hasSilentWriter(): boolean {
    const { peerReports, awaited } = this.#init;
    return (awaited?.().length ?? 0) > 0 || peerReports?.(true).includes(undefined) === true;
  }

  /** Receives the reports of the other nodes. */
  receiveReports(others: readonly Report[], { ring, off }: Directive): void {
    const { mirror, isReturning, member, state } = this.#init.host.replica;
    const { report } = this;
    const hasWrites = isReturning || mirror === 'live' || mirror === 'suspending';
    const isJoining = !hasWrites && mirror === 'resuming' && (this.state.followed ?? this.admitted) === null;
    const isAlone = others.length === 0 && !this.#hasSilentWriter;
    if (!isJoining || off !== null || isAlone) report.joins = null;
    else if (report.joins == null) {
      report.joins = `${member?.self.nodeId}.${ring}.${state?.position}`;
      const { host, logger } = this.#init;
      logger.info({ uuid: host.uuid }, 'the mirror starts when the other nodes have checked their legs');
    }
    // The table that ends a halt may hold a disk that was pulled since, with the cached writes of a lost node.
    // Two joining nodes must not wait for each other.
    const endsHalt = report.resumes === true && !isJoining;
    report.checkedFor = checkedJoins(report, others, !hasWrites && !endsHalt);
  }

  /**
   * What has to be done next; null: nothing. The caller runs one task at a time, and an admission.
   *
   * @param reports those of all nodes.
   */
  next(directive: Directive, legs: MirrorLegs, reports: readonly Report[]): TableTask | null {
    const task = nextNodeTask(this.#view, directive, legs, reports);
    return task && ((table) => this.#perform(task, table, directive, legs, reports));
  }

  get #view(): NodeView {
    const { mirror, member } = this.#init.host.replica;
    return {
      ...this.#stateFacts,
      nodeId: member?.self.nodeId ?? 0,
      mirror: mirror === 'resuming' || mirror === 'live' ? mirror : 'other',
      report: this.report,
      isHalted: this.state.isHalted,
      isRefused: this.isRefused,
      isSeen: this.#isSeen,
      isSuspect: this.isSuspect,
      hasPulled: this.#hasPulled,
      mayRetry: performance.now() >= this.#retryAtMs,
      hasSilentWriter: this.#hasSilentWriter,
      peerReports: this.#init.peerReports?.() ?? [],
    };
  }

  #perform(
    task: NodeTask,
    table: SeenTable,
    directive: Directive,
    legs: MirrorLegs,
    reports: readonly Report[],
  ): Promise<void> {
    switch (task.kind) {
      case 'check':
        return this.#check(table, legs, reports);
      case 'admit':
        return this.#admit(table, legs, task.toDrop);
      case 'suspend':
        return this.#halt(table, task.haltId, legs, reports);
      case 'report-suspended':
        this.report.suspended = task.haltId;
        return Promise.resolve();
      case 'test-survivors':
        return this.#testSurvivors(task.haltId, legs, reports);
      case 'load':
        return this.#loadRecordedLegs(table, legs, reports, directive);
      case 'diagnose':
        return this.#diagnose(table, legs);
      case 'diagnose-for-joins':
        return this.#checkForJoins(table, legs, reports);
      case 'replug':
        return this.#replug(table, legs);
    }
  }

  /**
   * Checks a first table while no directive names legs. If the other nodes follow no directives, they have all legs,
   * and a table that lacks one must not join them.
   *
   * @param isUnread see `Directive.isUnread`. Any leg that failover could have dropped may be stale then.
   */
  async screen(isUnread: boolean): Promise<undefined> {
    const { table: own } = this.#init;
    const table = await own.read({ identities: [], wasVerified: false }).catch(() => undefined);
    this.isRemoved = table === null;
    const mayBeStale =
      isUnread && table?.whyUnsupported === null && table.legs.some(({ identity }) => identity !== null);
    if (table != null && (mayBeStale || table.repeatsLeg)) {
      const why = mayBeStale
        ? 'its log device has failed, and no node knows which legs are stale. Repair that device'
        : 'it lacks a leg that the other nodes use';
      this.isRefused = (await own.removeDuringResume().catch(() => null)) !== null;
      this.#logError(`MIRROR ${nameOf(table)} MUST NOT START: ${why}`);
    }
    this.isScreened = true;
  }

  /** A table waits in RESUME. With other legs than the group's it could read stale data, so it never begins. */
  async #admit(table: SeenTable, legs: MirrorLegs, toDrop: Leg[]): Promise<void> {
    const fit = fitOf(table, legs);
    this.#admissions++;
    this.report.suspended = null;
    if (toDrop.length > 0) await this.#refuse(table, legs, toDrop);
    else if (fit === 'same' || fit === 'padded') this.#keep(keyOf(legs), false);
    else if (fit === 'other' || (await this.#isOfOtherDisks(table, legs))) await this.#refuse(table, legs);
    // A leg can fail before the live table is checked, and the halt would come first.
    if (fit === 'same' && !this.isRefused) this.report.foreign ??= table.whyUnsupported;
    this.admitted = keyOf(legs);
    this.isScreened = true;
    this.whySuspended = null;
    this.#retryAtMs = 0;
  }

  /** A table with none of the group's legs may lead to them by other devices, or name disks that were replaced. */
  async #isOfOtherDisks({ repeatsLeg }: SeenTable, { used, missing }: MirrorLegs): Promise<boolean> {
    return missing.length > 0 || repeatsLeg || this.#init.table.legs.hasUnused(used);
  }

  async #refuse(table: SeenTable, legs: MirrorLegs, toDrop?: Leg[]): Promise<void> {
    const name = nameOf(table);
    const unreachable = toDrop ?? (await this.reporter.probe(legs.used));
    const again = await this.#init.table.removeDuringResume();
    const what = `the other nodes use ${namesOf(legs.used)}, in this order`;
    // The removal may outlast this daemon. The next one would take the table for an operator's choice.
    this.#keep(WRONG, false);
    if (again === null)
      return this.#logError(
        `MIRROR ${name} HAS A TABLE THAT MAY READ STALE DATA: ${what}; it gets their table`,
      );
    const why = toDrop === undefined ? 'this node cannot reach' : 'they cannot yet drop the failed leg';
    const next =
      unreachable.length > 0 ? `${why} ${namesOf(unreachable)}` : 'it is recreated with those legs';
    this.#logError(`MIRROR ${name} IS NOT STARTED AS ITS TABLE SAYS: ${what}; ${next}`);
    this.isRefused = true;
    if (unreachable.length === 0)
      again(legs).catch((error: unknown) => this.#logError(`${name} was not made: ${errorText(error)}`));
  }

  async #halt(table: SeenTable, id: string, legs: MirrorLegs, reports: readonly Report[]): Promise<void> {
    const admissions = this.#admissions;
    await this.#suspend(table);
    // A table that was admitted meanwhile may be live. The next turn suspends it.
    if (admissions !== this.#admissions) return;
    // The writer waits until this node's marks are gone.
    if (this.state.isHalted) this.#init.host.foundSuspended();
    this.report.suspended = id;
    this.#retryAtMs = 0;
    if (!haveSuspended(this.#init.peerReports?.() ?? [], id)) return;
    // The other nodes test at the same time.
    this.#init.onChange();
    await this.#testSurvivors(id, legs, reports);
  }

  /** Rule: the survivor proves that it works. */
  async #testSurvivors(id: string, legs: MirrorLegs, reports: readonly Report[]): Promise<void> {
    const admissions = this.#admissions;
    const due = dueToDrop(legs, [...reports, this.report]);
    // If each leg has failed on another node, one of them stays.
    const toDrop = canSpare(legs, idsOf(due)) ? due : dueToDrop(legs, [this.report]);
    const unflushed: Leg[] = [];
    const away = await this.reporter.probe(without(legs.used, toDrop), (leg) => unflushed.push(leg));
    // A suspend that found no daemon has left its writes in such a leg's cache.
    if (unflushed.length > 0 && canSpare(legs, [...this.report.failed, ...idsOf([...toDrop, ...away])])) {
      this.#init.onChange();
      this.reporter.recordUnflushed(idsOf([...toDrop, ...unflushed]), idsOf(unflushed));
    }
    if (admissions === this.#admissions) this.report.halted = id;
  }

  /** Suspends the mirror. If another program has suspended it already, that program has to resume it. */
  async #suspend(table: SeenTable): Promise<void> {
    const { table: own, onChange } = this.#init;
    const wasLive = table.device.state !== 'busy';
    this.state.isSuspending = true;
    this.#keep(this.state.followed, this.state.isHalted || wasLive);
    this.afterStep();
    await own.suspend(table, onChange).finally(() => {
      this.state.isSuspending = false;
    });
    this.admitted = null;
    delete this.report.resumes;
    this.#keep(this.state.followed, this.state.isHalted);
    // The suspend has stopped the direct reads, unless its request found no daemon.
    await this.#init.stopDirectReads?.();
    // The next table will not show these failures. The letters of a table that was suspended already are
    // outdated.
    const failure = wasLive ? await own.failed(table) : null;
    onChange();
    if (failure !== null) this.reporter.recordFailure(failure, pulledOf(table));
  }

  /** Loads a table with the recorded legs, as after a drop, and resumes a mirror that clusterd has halted. */
  async #loadRecordedLegs(
    table: SeenTable,
    legs: MirrorLegs,
    before: readonly Report[],
    { off, obstacle }: Directive,
  ): Promise<void> {
    const { host, table: own } = this.#init;
    // First, because other nodes may be about to reload with such a disk, which is plugged again. Pulled legs are
    // recorded only once, because a table that stays outlives the leg's return.
    const pulled = pulledOf(table);
    if (!this.#hasPulled) this.reporter.recordFailed(pulled, pulled);
    this.#hasPulled ||= pulled.length > 0;
    if (table.device.state !== 'busy' || host.replica.mirror !== 'suspended') {
      // This node has missed the halt, so its last writes may have missed a leg.
      if (fitOf(table, legs) === 'other') host.losesWrites();
      await this.#suspend(table);
    }
    // A failure may have been reported during the suspend.
    const reports = [...before, ...(this.#init.peerReports?.() ?? []).flatMap((report) => report ?? [])];
    // Such disks have lost their cache, so no table may name them before their drop.
    const toDrop = dueToDrop(legs, [...reports, this.report]).filter(({ id }) => pulled.includes(id));
    const unreachable = [...new Set([...(await this.reporter.probe(legs.used)), ...toDrop])];
    if (unreachable.length > 0 && this.state.isHalted) await own.clearInactive(table);
    if (unreachable.length > 0) return this.#awaitPaths(table, legs, unreachable);
    // A failed leg that works again may have lost its cache too. Its drop is only put off, as for a hand-over.
    const isDropDue = off === null && obstacle?.isLasting !== true;
    const failed = isDropDue ? dueToDrop(legs, [...reports, this.report]) : [];
    if (failed.length > 0) return this.#awaitDrop(table, failed, obstacle);
    // The load gives this report time to reach the group.
    this.#reportResume();
    await this.#load(table, legs).finally(() => delete this.report.resumes);
  }

  #reportResume(): void {
    if (this.state.isHalted) this.report.resumes = true;
  }

  async #load(table: SeenTable, legs: MirrorLegs): Promise<void> {
    const { table: own } = this.#init;
    this.#init.onChange();
    await own.load(table, legs);
    this.state.isSuspending = false;
    this.whySuspended = null;
    this.isSuspect = false;
    this.#keep(keyOf(legs), this.state.isHalted);
    if (!this.state.isHalted) return;
    this.admitted = keyOf(legs);
    this.#init.onChange();
    await own.resume(table);
    this.#keep(keyOf(legs), false);
  }

  /** A disk that cannot be spared was pulled. It comes back as another device, which a reload would not name. */
  async #replug(table: SeenTable, legs: MirrorLegs): Promise<void> {
    this.#retryAtMs = performance.now() + LEG_PROBE_MS;
    if ((await this.reporter.probe(legs.used)).length > 0) return;
    this.#retryAtMs = 0;
    await this.#suspend(table);
  }

  #awaitPaths(table: SeenTable, legs: MirrorLegs, unreachable: readonly Leg[]): void {
    this.reporter.reportLostPaths(legs, unreachable);
    this.reporter.withdrawNeeded(legs, unreachable);
    const why = `this node cannot reach leg ${namesOf(unreachable)}, which the mirror uses`;
    this.#staySuspended(table, why, `${why}. It goes on when the path is repaired`);
  }

  #awaitDrop(table: SeenTable, failed: readonly Leg[], obstacle: Directive['obstacle']): void {
    const why = `the failed leg ${namesOf(failed)} is not dropped yet${obstacle === null ? '' : `, because ${obstacle.why}`}`;
    this.#staySuspended(table, why, obstacle === null ? null : why);
  }

  /** Sets {@link whySuspended}. `message` is logged once for each reason. */
  explainWait(why: string, message: string | null = why, name = 'THE MIRROR'): void {
    if (message !== null && this.whySuspended !== why) this.#logError(`I/O OF ${name} WAITS: ${message}`);
    this.whySuspended = why;
  }

  #staySuspended(table: SeenTable, why: string, message: string | null): void {
    delete this.report.resumes;
    this.explainWait(why, message, nameOf(table));
    this.#retryAtMs = performance.now() + LEG_PROBE_MS;
    retireTable(this.#init.host.replica);
  }

  /** Checks a live table that this daemon has not made. An operator's own choice of bare legs stands. */
  async #check(table: SeenTable, legs: MirrorLegs, reports: readonly Report[]): Promise<void> {
    const fit = fitOf(table, legs);
    // As for a labelled table, once it is known that clusterd may replace this one.
    const isToReplace =
      hasLostState(this.#stateFacts) &&
      table.whyUnsupported === null &&
      fit !== 'unrelated' &&
      !mayBeReduced(table, legs, reports);
    this.state.isSuspending ||= isToReplace;
    const isOthers = fit === 'unrelated' || (fit === 'other' && !isToReplace);
    this.#isSeen = true;
    this.admitted = keyOf(legs);
    const isOwnChoice = isOthers && !table.isLabelled && legs.missing.length === 0;
    this.report.foreign = isOwnChoice ? 'has other legs than the log device names' : table.whyUnsupported;
    this.#keep(
      fit === 'same' || isOwnChoice ? keyOf(legs) : fit === 'padded' ? PADDED : WRONG,
      this.state.isHalted,
    );
    // A leg may have failed while no daemon ran, or before its events were counted.
    this.isSuspect = true;
  }

  async #checkForJoins(table: SeenTable, legs: MirrorLegs, reports: readonly Report[]): Promise<void> {
    await this.#diagnose(table, legs);
    this.report.checkedFor = checkedJoins(this.report, reports, true);
  }

  /** Reports the legs that have lost writes under a table that another program is suspending. */
  async readLastLetters(): Promise<void> {
    const { table: own, host, onChange } = this.#init;
    const table = await own.read(this.expected);
    const failure = table && (await own.failed(table));
    if (table === null || failure?.isOfReads !== false) return;
    onChange();
    this.reporter.recordFailure(failure, pulledOf(table));
    host.losesWrites();
  }

  async #diagnose(table: SeenTable, legs: MirrorLegs): Promise<void> {
    const { table: own, onChange } = this.#init;
    this.isSuspect = false;
    const named = await own.failed(table).catch((error: unknown) => {
      this.isSuspect = true;
      throw error;
    });
    const failure =
      named.ids.length > 0 ? named : { ids: await own.legs.broken(legs.used), isOfReads: false };
    onChange();
    this.#hasPulled = table.legs.some(({ isPulled }) => isPulled);
    this.reporter.recordFailure(failure, pulledOf(table));
    // A leg that dies loses its cache.
    if (failure.ids.length > 0) this.#init.host.losesWrites();
  }

  #keep(followed: string | null, isHalted: boolean): void {
    this.#init.onChange();
    this.state.save({ followed, isHalted });
  }

  #logError(message: string): void {
    this.#init.logger.error({ uuid: this.#init.host.uuid }, message);
  }
}
