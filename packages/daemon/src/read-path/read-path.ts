import { errorText, POLL_MS } from '@dmlog/base';
import type { HotStatus, ReadsStatus } from '@dmlog/control/internal';
import { hasLostWrites, legsIn, parseMirrorStatus } from '@dmlog/device-mapper';
import { innerUuid, loadTable, resumeCommand, suspendCommand } from '@dmlog/device-mapper/internal';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { InspectedDevice } from '../devices/mapper-control.js';
import { EarlyCooling } from '../hot-extents/early-cooling.js';
import { HotPath, type HotPathInit } from '../hot-extents/hot-path.js';
import type { MirrorRepairs } from '../repair/mirror-repairs.js';
import type { LateReply, Served } from '../requests/served.js';
import { followMirror } from './outer-device.js';
import { CLOSED, demotedIn, hasLegs, nextStep, pathOf, type WantedPath, wantedPath } from './plan.js';
import type { ReadDevices } from './read-devices.js';

const EAGER_POLLS = 250;
/** A table that the kernel has refused, as when it names a pulled disk, is loaded again after this time. */
const REFUSED_MS = 30_000;

export interface ReadPathInit extends Pick<HotPathInit, 'hotRegionsMax' | 'onTickNeeded'> {
  readonly uuid: string;
  readonly mapper: ReadDevices;
  /** The logs of the mirror's tables with direct reads. */
  readonly tables: () => readonly Served[];
  /** Another process may be about to take over, so nothing begins. */
  readonly isPaused: () => boolean;
  readonly repairs: MirrorRepairs;
  readonly reply: LateReply;
  /** The mirror has no such table any more. */
  readonly onEnded: () => void;
  readonly logger: Logger;
}

/**
 * Keeps the device for one mirror's reads as `plan.ts` wants it (rule: reads come from complete legs).
 *
 * Legs change with the mirror's table only, whoever loads it. So the log gets a suspend or a resume only when
 * no read reaches a leg directly. The path opens again when the log is live and knows its legs.
 */
export class ReadPath {
  readonly #init: ReadPathInit;
  readonly #shell: ReturnType<ReadDevices['openShell']>;
  readonly #keys: { readonly uuid: string }[];
  readonly #hot: HotPath;
  readonly #cooling = new EarlyCooling();
  /** As of the last poll, or of the command under way. Only this class makes a path direct. */
  #path: WantedPath['path'] | 'unknown' = 'unknown';
  #wanted: WantedPath = CLOSED;
  /** Logs that are about to get a suspend or a resume. */
  readonly #changing = new Set<Served>();
  #whenNotDirect: (() => void)[] = [];
  /** The event count of the read device when its letters were read last. Null: they never were. */
  #events: number | null = null;
  /** A leg has failed a read under the live table. The kernel does not read it again before the next one. */
  #hasFailedRead = false;
  /** The direct table that could not be loaded. Reads take the indirect path meanwhile. */
  #refused: { readonly line: string; readonly untilMs: number } | null = null;
  #outer: 'due' | 'following' | 'current' = 'due';
  #eagerPolls = 0;
  #lastProblem = '';
  #timer: NodeJS.Timeout | null = null;
  #isReloading = false;
  #isClosed = false;

  constructor(init: ReadPathInit) {
    this.#init = init;
    this.#shell = init.mapper.openShell(init.uuid, 'reads');
    this.#hot = new HotPath({ ...init, onPollDue: () => this.#pollNow() });
    this.#keys = (['reads', 'writes'] as const).map((role) => ({ uuid: innerUuid(init.uuid, role) }));
    // The first poll waits, because a restored clustered log knows its legs only when it has joined its
    // group.
    this.#pollIn(POLL_MS.progress);
  }

  /** A command is under way that must not end after the next daemon has begun. */
  get isBusy(): boolean {
    return this.#isReloading;
  }

  /** Reads go to legs, and none is under way in the mirror. */
  get isDirect(): boolean {
    return this.#path === 'direct' && this.#wanted.path === 'direct' && !this.#isReloading;
  }

  /** No read is under way, and new ones wait. */
  get isStopped(): boolean {
    return this.#path === 'closed' && !this.#isReloading && this.#wanted.path === 'closed';
  }

  get status(): ReadsStatus {
    const wanted = this.#wanted;
    const path = this.#isReloading ? 'changing' : this.#path;
    return {
      path,
      legs: path === 'direct' && wanted.path === 'direct' ? wanted.legs.map(({ name }) => name) : [],
      ...(wanted.path === 'indirect' ? { why: wanted.why } : {}),
      ...(this.#lastProblem === '' ? {} : { failure: this.#lastProblem }),
      repairs: this.#init.repairs.of(this.#init.uuid)?.status ?? [],
    };
  }

  hotStatusOf(served: Served): HotStatus {
    return this.#hot.statusOf(served);
  }

  /** Reports the legs that have failed a hot write to the log. Rejects if they cannot be determined now. */
  async checkHotWrites(): Promise<void> {
    const failed = (await this.#hot.failedLegs()) ?? [];
    if (failed.length === 0) return;
    if (this.#isClosed || this.#init.isPaused()) throw new Error('another daemon takes over');
    this.#hot.reportFailed(failed);
    this.#pollNow();
  }

  /** True: the log must not see this request yet. The kernel is made to repeat it. */
  defers(served: Served, view: FrameView, port: number): boolean {
    const { type } = view;
    this.#hot.countMarks(view);
    if (type === RequestType.PRESUSPEND) return this.#coolsFirst(served, this.#again(view.seq, port));
    if (type !== RequestType.POSTSUSPEND && type !== RequestType.RESUME) return false;
    const { state } = served.log;
    // A kernel that reconnects resumes a live log.
    const isChange = type === RequestType.POSTSUSPEND || (state !== 'live' && state !== 'resuming');
    if (isChange && this.#mayBeDirect) {
      this.#changing.add(served);
      void this.notDirect().then(this.#again(view.seq, port));
      return true;
    }
    this.#changing.delete(served);
    if (isChange) this.#hot.tableChanges();
    if (type === RequestType.RESUME) {
      // The repetition of a suspend may have been lost.
      if (isChange) this.#changing.clear();
      this.#cooling.isWanted = false;
      this.#eagerPolls = EAGER_POLLS;
      this.#refused = null;
      this.#outer = 'due';
      this.#pollNow();
    }
    return false;
  }

  /** Resolves when no read reaches a leg directly. The log's verdict must keep it so. */
  notDirect(): Promise<void> {
    if (!this.#mayBeDirect) return Promise.resolve();
    this.#pollNow();
    return new Promise((resolve) => this.#whenNotDirect.push(resolve));
  }

  /** Leaves the devices as they are. */
  close(): void {
    this.#isClosed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#shell.close();
    this.#hot.close();
  }

  get #mayBeDirect(): boolean {
    return this.#path === 'direct' || this.#path === 'unknown';
  }

  get #live(): Served[] {
    return this.#init.tables().filter(({ log }) => log.state === 'live');
  }

  get #legsInRepair(): readonly string[] {
    return this.#init.repairs.of(this.#init.uuid)?.legs ?? [];
  }

  get #canCool(): boolean {
    return this.isDirect && !this.#hot.state.isCold;
  }

  #coolsFirst({ shared }: Served, again: () => void): boolean {
    const isReload =
      shared === undefined && this.#init.tables().some(({ log }) => log.state === 'constructed');
    if (!isReload || !this.#cooling.defers(this.#canCool, again, performance.now())) return false;
    this.#pollNow();
    return true;
  }

  #again(seq: number, port: number): () => void {
    return () => void (this.#isClosed || this.#init.reply(seq, port, Errno.EAGAIN));
  }

  /** Polls at once. A poll that is under way is followed by another at once if anything waits for it. */
  #pollNow(): void {
    if (this.#timer !== null) this.#pollIn(0);
  }

  #pollIn(ms: number): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    const poll = async (): Promise<void> => {
      this.#timer = null;
      const nextMs = await this.#poll().catch((error: unknown) => this.#failed(error));
      this.#cooling.check(this.#canCool, performance.now());
      if (!this.#isClosed) this.#pollIn(nextMs);
    };
    this.#timer = setTimeout(poll, ms).unref();
  }

  /** Takes one step, if one is needed. Returns the delay until the next poll. */
  async #poll(): Promise<number> {
    const { mapper, tables, isPaused, onEnded } = this.#init;
    const isAlone = this.#shell.isAlone();
    const [reads = null, writes = null] = await Promise.all(this.#keys.map((key) => mapper.inspect(key)));
    const sample = await this.#hot.sample({ reads, writes });
    if (this.#isClosed || isPaused()) return POLL_MS.step;
    const path = pathOf(reads, writes);
    // An earlier daemon's command may yet resume a suspended device. An indirect path it can only suspend.
    this.#path = isAlone || path === 'indirect' ? path : 'unknown';
    const gate = this.#path === 'direct' ? 'open' : this.#path === 'unknown' ? 'unknown' : 'closed';
    this.#hot.observe(sample, { reads, writes }, gate);
    if (!this.#mayBeDirect) for (const resolve of this.#whenNotDirect.splice(0)) resolve();
    if (!isAlone) return POLL_MS.step;
    const wanted = this.#plan(reads, writes);
    this.#wanted = wanted;
    const step = nextStep(reads, writes, wanted, {
      hasFailedRead: this.#hasFailedRead,
      mayBeHot: !this.#hot.state.isCold,
    });
    if (reads !== null && step !== null) {
      if (step === 'suspend') await this.#shell.run(suspendCommand(reads.name));
      else await this.#reload(reads, wanted);
      return 0;
    }
    this.#lastProblem = '';
    const hotMs = this.#hot.advance(sample, { reads, writes }, this.#hotObstacle(writes));
    if (tables().length === 0) onEnded();
    if (reads !== null && writes !== null && wanted.path !== 'closed') {
      if (sample.routes === null || this.#hot.isSettled) this.#updateOuter(reads, writes, sample.routes);
      if (wanted.path === 'direct') {
        this.#eagerPolls = 0;
        if (wanted.legs.length > 1 && reads.events !== this.#events) return this.#readLetters(reads);
      }
    }
    return this.#eagerPolls-- > 0 ? Math.min(hotMs, POLL_MS.step) : Math.min(hotMs, POLL_MS.progress);
  }

  /** Why the read device, which is as it is wanted, cannot take hot writes; or null. */
  #hotObstacle(writes: InspectedDevice | null): string | null {
    const wanted = this.#wanted;
    if (wanted.path !== 'direct') return wanted.path === 'indirect' ? wanted.why : 'its table is changing';
    if (this.#cooling.isWanted) return 'its table is changing';
    if (wanted.legs.length < legsIn(writes?.lines[0] ?? '').length) return 'a leg is not complete';
    return this.#legsInRepair.length > 0 ? 'bad sectors are being repaired' : null;
  }

  #plan(reads: InspectedDevice | null, writes: InspectedDevice | null): WantedPath {
    const isChanging = this.#init.tables().some((served) => this.#changing.has(served));
    if (isChanging || this.#whenNotDirect.length > 0 || this.#hot.needsLetters) return CLOSED;
    const verdicts = this.#live.flatMap((served) => served.reads?.verdict() ?? []);
    const [verdict] = verdicts;
    // The order of the legs is all that an older daemon, or a lost state, leaves of the repairs.
    if (this.#events === null && this.#path === 'direct' && reads !== null && verdict?.kind === 'legs')
      for (const leg of demotedIn(reads, verdict.legs)) this.#init.repairs.begin(this.#init.uuid, leg);
    const wanted = wantedPath(verdicts, writes, this.#legsInRepair);
    const { isCold, areMarksKept } = this.#hot.state;
    if (
      wanted.path === 'direct' &&
      !isCold &&
      !(areMarksKept && reads !== null && hasLegs(reads, wanted.legs))
    )
      // Hot routes drain only through the mirror. Otherwise reads wait: the copier may rely on a direct path.
      return this.#hot.isRouted
        ? wantedPath([{ kind: 'unsure', why: 'its hot extents are cooling' }], writes, [])
        : CLOSED;
    const refused = this.#refused;
    if (wanted.path !== 'direct' || wanted.line !== refused?.line || performance.now() >= refused.untilMs)
      return wanted;
    return wantedPath([{ kind: 'unsure', why: 'the kernel has refused a table of its legs' }], writes, []);
  }

  async #reload(reads: InspectedDevice, wanted: WantedPath): Promise<void> {
    if (wanted.path === 'closed') return;
    // Before any wait: the mirror's table must not change under this plan.
    if (wanted.path === 'direct') this.#path = 'direct';
    this.#isReloading = true;
    try {
      await this.#keepUnread(reads);
      this.#events ??= reads.events;
      await loadTable(this.#shell.run, reads, [wanted.line]).catch((error: unknown) => {
        if (wanted.path === 'direct')
          this.#refused = { line: wanted.line, untilMs: performance.now() + REFUSED_MS };
        throw error;
      });
      await this.#shell.run(resumeCommand(reads.name));
      this.#hasFailedRead = false;
    } catch (error) {
      // The device may still lead to the mirror, so the copier must not rely on direct reads.
      this.#wanted = CLOSED;
      throw error;
    } finally {
      this.#isReloading = false;
    }
  }

  async #readLetters(reads: InspectedDevice): Promise<number> {
    const failed = await this.#unreadLegs(reads);
    for (const leg of failed) this.#init.repairs.begin(this.#init.uuid, leg);
    this.#hasFailedRead = failed.length > 0;
    return 0;
  }

  /** The next table would forget which legs have failed a read. Never rejects. */
  async #keepUnread(reads: InspectedDevice): Promise<void> {
    const legs = legsIn(reads.lines[0] ?? '');
    // After `down` and `up` this is another device, whose count begins anew.
    if (legs.length < 2) this.#events = reads.events;
    if (reads.events === this.#events || legs.length < 2) return;
    const failed = await this.#unreadLegs(reads).catch((): string[] => []);
    for (const { device: deviceNumber, offsetSectors } of legs)
      if (failed.includes(deviceNumber))
        this.#init.repairs.beginIfReadable(this.#init.uuid, { deviceNumber, offsetSectors });
  }

  async #unreadLegs(reads: InspectedDevice): Promise<string[]> {
    const status = parseMirrorStatus(await this.#shell.run(['status', '--noflush', reads.name]));
    this.#events = reads.events;
    return (status?.legs ?? []).flatMap((leg) =>
      leg.health === 'A' || hasLostWrites(leg) ? [] : leg.device,
    );
  }

  /** Runs in the background, because it may wait for writes, which wait for the polls. */
  #updateOuter(reads: InspectedDevice, writes: InspectedDevice, routes: InspectedDevice | null): void {
    if (this.#outer !== 'due') return;
    const { mapper, uuid, logger } = this.#init;
    this.#outer = 'following';
    void followMirror(mapper, { reads, writes, routes }, uuid, logger)
      .catch((error: unknown) => void this.#failed(error))
      .then((isDone) => {
        if (this.#outer === 'following') this.#outer = isDone === true ? 'current' : 'due';
      });
  }

  #failed(error: unknown): number {
    const { uuid, logger } = this.#init;
    const problem = errorText(error);
    // A mirror that is removed takes its inner devices along.
    const isNew = problem !== this.#lastProblem && this.#live.length > 0;
    logger[isNew ? 'warn' : 'debug'](
      { uuid, err: error },
      `the read path of a mirror cannot be changed: ${problem}; it is tried again`,
    );
    this.#lastProblem = problem;
    return isNew || this.#whenNotDirect.length > 0 ? POLL_MS.peer : POLL_MS.progress;
  }
}
