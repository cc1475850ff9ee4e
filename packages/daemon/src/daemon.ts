import { errorText, monotonicMs, withTimeout } from '@dmlog/base';
import { mirrorName, type openLegs } from '@dmlog/block-device/internal';
import type { Transport, TransportOptions } from '@dmlog/connector';
import type { DaemonStatus } from '@dmlog/control';
import type { Dmsetup } from '@dmlog/device-mapper';
import { LABEL_VERSION } from '@dmlog/legs/internal';
import type { LogRegistry } from '@dmlog/log';
import { NO_TABLE_LOCK, openTableLock, type TableLock } from '@dmlog/mirrors/internal';
import { Errno } from '@dmlog/protocol';
import manifest from '../package.json' with { type: 'json' };
import type { DaemonAdmin } from './admin/daemon-admin.js';
import { LiveSettings } from './admin/live-settings.js';
import { statusOf } from './admin/log-status.js';
import { ExitCode } from './base/exit-codes.js';
import { type Logger, nameMirrors } from './base/logging.js';
import { Ticker } from './base/ticker.js';
import { type DaemonConfig, STATE_DIR } from './config/schema.js';
import { concurrentDmsetup, prepareShells } from './devices/dmsetup.js';
import { hidesFailedLeg, mayWriteLegs, queryDmsetup } from './devices/live-mirror.js';
import type { OpenedStore } from './devices/opened-store.js';
import { allocateImage, openStore } from './devices/store.js';
import { commandEnded, DAEMON_TABLE_LOCK } from './devices/table-lock.js';
import { permitted } from './devices/table-permits.js';
import { type LegSearch, SEARCH } from './failover/leg-search.js';
import { HealthWatch } from './health/health-watch.js';
import { type LegFailover, openLegFailover } from './local-failover/leg-failover.js';
import { type LegsDirectory, openLegsDirectory } from './local-failover/memory-legs.js';
import type { ClusterDaemon, ClusterService } from './logs/cluster-service.js';
import { LogConstructor } from './logs/construct.js';
import { LocalLogs, type LogTypes } from './logs/local-logs.js';
import { LocalReloads } from './logs/local-reloads.js';
import { LogFactory } from './logs/log-factory.js';
import { isOfResumedTable, LostLogs } from './logs/lost-logs.js';
import { drainLegIo } from './logs/pending-io.js';
import { LogRestorer } from './logs/restore.js';
import { SavedMarks } from './logs/saved-marks.js';
import { openRequestTransport } from './process/transport.js';
import { openReadDevices, type ReadDevices } from './read-path/read-devices.js';
import { ReadPaths } from './read-path/read-paths.js';
import { MirrorRepairs } from './repair/mirror-repairs.js';
import { Dispatcher } from './requests/dispatcher.js';
import { lateCounts, lateInSync, latePairs } from './requests/late-values.js';
import { askAgain, PendingRequests } from './requests/pending-requests.js';
import { RequestObserver } from './requests/request-observer.js';
import type { Served } from './requests/served.js';
import { CopyLimits } from './resync/copy-limits.js';
import { LostBlocks } from './resync/lost-blocks.js';
import { type LegTraffic, legTraffic } from './resync/write-drain.js';
import { RuntimeState } from './state/runtime-state.js';
import { TableChanges } from './table-changes/table-changes.js';
import { Quiesce } from './upgrade/quiesce.js';
import type { DaemonHandOver, RunningDaemon, ServeStart } from './upgrade/running-daemon.js';

/**
 * How long the start waits for logs to be restored. Requests wait in the socket meanwhile. After that only
 * the requests of a log with a slower device wait.
 */
export const RESTORE_MS_MAX = 1500;

/** How long a successor does nothing but join groups. */
export const JOINED_MS_MAX = 1000;

/** Starts to answer the kernel; see `Serve`. */
export async function startDaemon(
  config: DaemonConfig,
  logger: Logger,
  parts: DaemonParts = {},
  start: ServeStart = { descriptor: null },
): Promise<RunningDaemon> {
  const daemon = new Daemon(config, logger, parts, start);
  await daemon.start();
  return daemon;
}

/**
 * Opens the runtime state. Returns null after a loud log line if that fails: the daemon then serves without
 * it, and a restart costs a resync.
 */
export function openRuntimeState(config: DaemonConfig, logger: Logger): RuntimeState | null {
  try {
    return new RuntimeState({ runtimeDir: config.runtimeDir, logger });
  } catch (error) {
    logger.error(
      { err: error, runtimeDir: config.runtimeDir },
      'NO RUNTIME STATE: after a restart of this daemon no region of a core log will be taken to be in sync, and every region of a disk log will be dirty on its device',
    );
    return null;
  }
}

class Daemon implements RunningDaemon {
  readonly closed: Promise<number>;
  readonly operable: DaemonAdmin;
  readonly handOver: DaemonHandOver | null;
  joined: Promise<void> = Promise.resolve();
  readonly #start: ServeStart;
  readonly #boost: ServeStart['priorityBoost'];
  readonly #logger: Logger;
  readonly #transport: Transport;
  readonly #receiveBufferAskedBytes: number;
  readonly #dispatcher: Dispatcher;
  readonly #factory: LogFactory;
  readonly #restorer: LogRestorer;
  readonly #constructs: LogConstructor;
  readonly #state: RuntimeState | null;
  readonly #cluster: ClusterService | null;
  readonly #reloads: LocalReloads;
  readonly #failover: LegFailover | null;
  /** Null: the requests come from no mirror. */
  readonly #tableChanges: TableChanges | null;
  readonly #readPaths: ReadPaths;
  readonly #repairs: MirrorRepairs;
  readonly #stateFiles: LegsDirectory | null;
  readonly #lostBlocks: LostBlocks;
  readonly #savedMarks: SavedMarks;
  readonly #health: HealthWatch | null;
  /** Null: the devices are not this machine's. */
  readonly #lostLogs: LostLogs | null;
  readonly #startedAt = performance.now();
  readonly #ticker = new Ticker((nowMs) => this.#tick(nowMs));
  readonly #pending: PendingRequests;
  /** How long requests went unread during the hand-over to this daemon. Null: there was none. */
  #gapMs: number | null = null;
  #end: (exitCode: number) => void = () => {};
  #stopping: Promise<void> | null = null;

  constructor(config: DaemonConfig, logger: Logger, parts: DaemonParts, start: ServeStart) {
    this.#logger = logger;
    this.#start = start;
    this.#boost = start.haste ?? start.priorityBoost;
    this.closed = new Promise((resolve) => {
      this.#end = resolve;
    });
    this.#receiveBufferAskedBytes = config.receiveBufferBytes;
    const observer = new RequestObserver();
    const settings = new LiveSettings(
      { ...config.lazyClear, markAheadBytes: config.markAheadBytes ?? 0 },
      logger,
      config.resyncRateMax,
      config.hotBytesMax,
    );
    this.#transport = observer.observe(
      openRequestTransport({
        config,
        start,
        logger,
        ...(parts.openTransport === undefined ? {} : { open: parts.openTransport }),
        onDead: () => {
          this.#stopping ??= this.#close('socket failure', ExitCode.UNAVAILABLE);
        },
      }),
    );
    const transport = this.#transport;
    this.#state = (parts.openState ?? openRuntimeState)(config, logger);
    const lastSeq = this.#state?.lastSeq ?? new Uint32Array(1);
    this.#pending = new PendingRequests(lastSeq, this.#state?.owed ?? null);
    const sendLate = (bytes: Uint8Array, port: number): void => {
      this.#pending.answered(bytes, port);
      transport.send(bytes, port);
    };
    this.#dispatcher = new Dispatcher({
      transport,
      arena: transport.arena,
      send: sendLate,
      logger,
      onTickNeeded: this.#ticker.start,
      restoring: (name) => this.#restorer.pending(name),
      restoringTables: (uuid) => this.#restorer.pendingTables(uuid),
      defers: (served, view, port) => this.#readPaths.defers(served, view, port),
      onUnknown: (view) => this.#lostLogs?.requested(view),
      lastSeq,
    });
    const bytesPerSecond = (): number => settings.read().resyncRateMax ?? 0;
    const copyLimits = new CopyLimits(bytesPerSecond);
    const lostBlocks = new LostBlocks(config.stateDir ?? STATE_DIR, logger);
    this.#lostBlocks = lostBlocks;
    this.#savedMarks = new SavedMarks(config.stateDir ?? STATE_DIR, logger);
    const ask = parts.dmsetup ?? queryDmsetup;
    const readDevices = parts.readSite ?? parts.readDevices;
    this.#repairs = new MirrorRepairs({
      logs: this.#dispatcher.logs,
      holds: this.#dispatcher.holds,
      ask,
      lostBlocks,
      mayUse: (legs) => readDevices?.mayUse(legs) ?? mayWriteLegs(legs),
      isPaused: () => this.#ticker.isPaused,
      state: this.#state,
      bytesPerSecond,
      logger,
    });
    this.#readPaths = new ReadPaths({
      logs: this.#dispatcher.logs,
      openReadAccess: () => readDevices ?? openReadDevices(config.runtimeDir),
      isPaused: () => this.#ticker.isPaused,
      repairs: this.#repairs,
      hotRegionsMax: (regionBytes) => {
        const { lazyClearRegionsMax, hotBytesMax = 0 } = settings.read();
        return Math.min(lazyClearRegionsMax, Math.floor(hotBytesMax / regionBytes));
      },
      onTickNeeded: this.#ticker.start,
      reply: this.#dispatcher.replyLate,
      logger,
    });
    const again = (seq: number, port: number) => {
      // The request was not counted as pending when it was left unanswered.
      this.#pending.count++;
      this.#dispatcher.replyLate(seq, port, Errno.EAGAIN);
    };
    const hasOwnDevices = !config.unsafeAcceptUserRequests && parts.legDevices === undefined;
    const hasOwnMirrors = hasOwnDevices && parts.openStore === undefined;
    const traffic = parts.legTraffic ?? (hasOwnMirrors ? legTraffic : undefined);
    this.#cluster =
      parts.openCluster?.({
        config,
        lazyClear: () => settings.lazyClear,
        logger,
        allocateImage,
        copyLimits,
        lostBlocks,
        onRewritten: this.#repairs.count,
        traffic,
        state: this.#state,
        reply: this.#dispatcher.replyLate,
        again,
        send: sendLate,
        onTickNeeded: this.#ticker.start,
        stopDirectReads: (uuid) => this.#readPaths.notDirect(uuid),
        onFailedRead: this.#repairs.beginIfReadable,
        onStartRefused: (uuid, reason) => this.#constructs.refusals.addStart(uuid, reason),
        checkHotWrites: (uuid) => this.#readPaths.checkHotWrites(uuid),
      }) ?? null;
    const allowRegularFile = config.unsafeAcceptUserRequests;
    const onBlind = (error: unknown) =>
      logger.warn(
        { err: error },
        "device-mapper cannot be asked about mirrors: where a leg fails an fsync of the mirror's user and not the flush of this daemon, lost writes are not noticed; this needs /dev/mapper/control and the addon of this package",
      );
    // Requests of user processes come from no mirror, so there is no table to reload.
    const reloads = config.cluster.reload !== 'off' && !config.unsafeAcceptUserRequests;
    const run = reloads ? permitted(parts.dmsetup ?? concurrentDmsetup) : null;
    const tableLock = parts.dmsetup ? parts.tableLock : DAEMON_TABLE_LOCK;
    this.#reloads = new LocalReloads(run, logger, tableLock);
    this.#failover =
      run === null || config.deadLegs === 'hold'
        ? null
        : openLegFailover(parts, logger, this.#repairs.beginLater);
    this.#stateFiles = openLegsDirectory(config, this.#failover !== null, logger);
    const { logs, counters, replyLate } = this.#dispatcher;
    this.#tableChanges = config.unsafeAcceptUserRequests
      ? null
      : new TableChanges({
          logs,
          run: permitted(parts.dmsetup ?? concurrentDmsetup),
          search: parts.legDevices ?? SEARCH,
          openLock: parts.dmsetup ? () => parts.changeLock ?? NO_TABLE_LOCK : openTableLock,
        });
    const served = () => [...logs.entries()].map(([, log]) => log);
    if (hasOwnMirrors) prepareShells();
    this.#health = hasOwnDevices ? new HealthWatch(served, lostBlocks, logger) : null;
    const logTypes: LogTypes = parts.logTypes ?? new Map();
    this.#factory = new LogFactory({
      logs,
      local: new LocalLogs({
        logTypes,
        lazyClear: () => settings.lazyClear,
        allocateImage,
        reply: replyLate,
        replyCount: lateCounts(sendLate),
        copies: {
          limits: copyLimits,
          lostBlocks,
          onRewritten: this.#repairs.count,
          replyValue: lateInSync(sendLate),
          replyWork: latePairs(sendLate),
          openLegs: parts.legDevices?.open,
          traffic,
          hidesFailedLeg: parts.hidesFailedLeg ?? (hasOwnMirrors ? hidesFailedLeg : undefined),
          areReadsDirect: this.#readPaths.isDirect,
          areReadsStopped: this.#readPaths.isStopped,
          stopDirectReads: (uuid) => this.#readPaths.notDirect(uuid),
        },
        again,
        onTableNeeded: this.#reloads.want,
        failover: this.#failover,
        survivorProbe: { ask, flush: (parts.legDevices ?? SEARCH).flush },
        commandEnded: () => commandEnded(tableLock),
        legsDirectory: this.#stateFiles,
        savedMarks: this.#savedMarks,
        state: this.#state,
        tablesOf: (uuid) => logs.withUuid(uuid),
        checkHotWrites: (uuid) => this.#readPaths.checkHotWrites(uuid),
        logger,
      }),
      clustered: this.#cluster?.logs ?? null,
      logTypes,
      openStore:
        parts.openStore ??
        ((device, anchorOf) =>
          openStore(device, {
            allowRegularFile,
            onBlind,
            anchorOf,
            assumeUsedDisks: config.assumeUsedDisks,
            logger,
          })),
      allocateImage,
      findName: parts.findName ?? mirrorName,
      requireReadPaths: () => this.#readPaths.requireReadAccess(),
      logger,
    });
    const common = { factory: this.#factory, logs, state: this.#state, cluster: this.#cluster, logger };
    const onRestored = (log: Served): void => {
      this.#ticker.start();
      this.#readPaths.restored(log);
      this.#repairs.restored(log.name.uuid);
    };
    this.#lostLogs = hasOwnDevices
      ? new LostLogs({
          run: parts.dmsetup ?? concurrentDmsetup,
          hasCluster: this.#cluster !== null,
          factory: this.#factory,
          askAgainAround: (seq) => askAgain(seq, [], (bytes, port) => transport.send(bytes, port)),
          logger,
        })
      : null;
    this.#restorer = new LogRestorer({ ...common, onRestored });
    this.#constructs = new LogConstructor({ ...common, restorer: this.#restorer, send: sendLate });
    this.#dispatcher.constructWith(this.#constructs);
    this.handOver = this.#openHandOver();
    const fencing = this.#cluster?.fencing ?? null;
    this.operable = {
      logs,
      counters,
      observer,
      settings,
      loopDelays: this.#ticker.delays,
      fencing,
      localChanges: (log) => this.#tableChanges?.of(log),
      lostBlocks,
      onRewritten: this.#repairs.count,
      logger,
    };
    nameMirrors(logger, (uuid) => logs.withUuid(uuid).find(({ dmName }) => dmName !== null)?.dmName ?? null);
    parts.inspect?.(logs);
  }

  /**
   * Restores the logs, then answers. The socket is open already, so that requests wait in it and do not fail.
   */
  async start(): Promise<void> {
    const transport = this.#transport;
    const logger = this.#logger;
    const { pendingAround, pausedAtMs } = await this.#takeOver();
    const takenOverAt = performance.now();
    this.#lostBlocks.load();
    this.#savedMarks.load();
    await withTimeout(this.#restorer.restoreAll(), RESTORE_MS_MAX);
    const foundAt = performance.now();
    const { handle } = this.#dispatcher;
    const pending = this.#pending;
    const pendingBefore = this.#state?.owed.take() ?? [];
    transport.start((offset, length, port) => {
      const reply = handle(offset, length, port);
      // Most are answered in place.
      if (reply <= 0) pending.handled(reply, port);
      return reply;
    });
    if (pausedAtMs !== null) this.#gapMs = Math.round((monotonicMs() - pausedAtMs) * 10) / 10;
    if (this.#start.takeOver !== undefined) {
      // Groups are joined at a tick, so the first tick runs at once.
      this.#ticker.now();
      setImmediate(() => this.#cluster?.joining());
      this.joined = withTimeout(this.#cluster?.logs.joined(), JOINED_MS_MAX);
    } else {
      this.#checkCluster();
    }
    // This work waits for the joins, because both would need the processor.
    void this.joined.then(() => {
      this.#boost?.end();
      this.#start.onServing?.();
      this.#factory.begun();
      this.#health?.start();
      const served = [...this.#dispatcher.logs.entries()].filter(([, one]) => isOfResumedTable(one));
      this.#lostLogs?.start([...this.#restorer.unserved, ...served.map(([, { name }]) => name.uuid)]);
    });
    if (pendingAround !== null)
      askAgain(pendingAround, pendingBefore, (bytes, port) => transport.send(bytes, port));
    logger.info(
      {
        transport: transport.name,
        port: transport.port,
        receiveBufferBytes: transport.receiveBufferBytes,
        ...(this.#gapMs === null ? {} : { gapMs: this.#gapMs }),
        // After a hand-over: the part of the gap after the old daemon was done.
        foundInMs: Math.round(foundAt - takenOverAt),
      },
      'answering the kernel',
    );
  }

  /**
   * Takes over from the old daemon, if there is one. Prepares everything before asking it to stop.
   *
   * `pendingAround`: the last daemon may not have answered requests around this number; null: it has answered
   * all. `pausedAtMs`: when it stopped reading; null: unknown.
   */
  async #takeOver(): Promise<{ pendingAround: number | null; pausedAtMs: number | null }> {
    const { takeOver } = this.#start;
    if (takeOver === undefined) return { pendingAround: this.#state?.foundSeq ?? null, pausedAtMs: null };
    try {
      await this.#restorer.prepare();
      this.#boost?.begin();
      const { owed, pausedAtMs } = await takeOver();
      this.#stateFiles?.readAgain();
      return { pendingAround: owed ? (this.#state?.lastSeq[0] ?? null) : null, pausedAtMs };
    } catch (error) {
      this.#cluster?.close();
      await this.#transport.close();
      throw error;
    }
  }

  /**
   * Local logs are served without a cluster. But clusterd was started for one, so its absence is logged
   * loudly.
   */
  #checkCluster(): void {
    this.#cluster?.check().catch((error: unknown) => {
      this.#logger.error(
        { err: error },
        `NO CLUSTER: only logs of this machine are served until there is one, requests of clustered mirrors wait, and new ones are refused: ${errorText(error)}`,
      );
    });
  }

  status(): DaemonStatus {
    const logs = [...this.#dispatcher.logs.entries()].map(([, served]) => {
      const { uuid } = served.name;
      const repairs = this.#repairs.of(uuid)?.status ?? [];
      const parts = { ...this.#readPaths.statusOf(served), ...(repairs.length > 0 && { repairs }) };
      return statusOf(served, this.#health, parts, this.#lostBlocks.of(uuid));
    });
    return {
      version: manifest.version,
      pid: process.pid,
      uptimeSeconds: (performance.now() - this.#startedAt) / 1000,
      ...(this.#gapMs === null ? {} : { handOverGapMs: this.#gapMs }),
      transport: {
        name: this.#transport.name,
        ...this.#transport.stats(),
        ...this.#dispatchTotals(),
        receiveBufferAskedBytes: this.#receiveBufferAskedBytes,
        // The kernel doubles the size for its own bookkeeping.
        receiveBufferGrantedBytes: Math.floor(this.#transport.receiveBufferBytes / 2),
      },
      logs,
      ...(this.#cluster?.tendsLegs === true ? { tendsSharedLegs: true } : {}),
      labelVersion: LABEL_VERSION,
      growsLabels: true,
      changesLegs: true,
      guardsFirstWrites: true,
      copiesLogs: true,
      refusals: [...this.#constructs.refusals.list],
      ...(this.#stateFiles?.all.length ? { legNotes: this.#stateFiles.all } : {}),
      ...this.#health?.status,
    };
  }

  stop(reason: string): Promise<void> {
    this.#stopping ??= this.#close(reason, ExitCode.OK);
    return this.#stopping;
  }

  #openHandOver(): DaemonHandOver | null {
    const socket = this.#transport.handOver;
    if (socket === null) return null;
    return new Quiesce({
      socket,
      logs: this.#dispatcher.logs,
      pending: this.#pending,
      ticker: this.#ticker,
      readPaths: this.#readPaths,
      tableChanges: this.#tableChanges,
      holds: this.#dispatcher.holds,
      boost: this.#boost,
      isStopping: () => this.#stopping !== null,
      hasLastWrites: () => this.#cluster?.hasLastWrites() === true,
      leaveGroups: async () => this.#cluster?.leave(),
      release: (abandoned = false) => {
        this.#stopping ??= abandoned
          ? this.#close('the new daemon died after it took over the socket', ExitCode.HANDOVER)
          : this.#release();
        return this.#stopping;
      },
    });
  }

  async #release(): Promise<void> {
    this.#closeParts();
    for (const [, served] of this.#dispatcher.logs.entries()) served.close();
    await this.#transport.close();
    this.#end(ExitCode.OK);
  }

  async #close(reason: string, exitCode: number): Promise<void> {
    if (!this.#ticker.isPaused) await drainLegIo(this.#dispatcher.logs);
    this.#ticker.stop();
    this.#closeParts();
    await this.#transport.close();
    const waiting = this.#restorer.unserved;
    const mirrors: string[] = [];
    for (const [name, served] of this.#dispatcher.logs.entries()) {
      waiting.push(name.uuid);
      if (served.dmName !== null) mirrors.push(served.dmName);
      served.close();
    }
    if (waiting.length > 0) {
      this.#logger.warn(
        { reason, waiting, mirrors },
        this.#state === null
          ? 'stopped: writes to these mirrors now wait until a daemon answers again'
          : 'stopped: writes to these mirrors now wait until a daemon answers again, and it will find their logs as they are',
      );
    } else {
      this.#logger.info({ reason }, 'stopped: no log was in use');
    }
    this.#end(exitCode);
  }

  #closeParts(): void {
    const parts = [
      this.#cluster,
      this.#reloads,
      this.#failover,
      this.#readPaths,
      this.#repairs,
      this.#health,
    ];
    for (const part of [...parts, this.#dispatcher.holds]) part?.close();
  }

  #dispatchTotals(): Record<string, number> {
    const { malformed, unknownLogs, silent } = this.#dispatcher.counters;
    return { malformed, unknownLogs, silent };
  }

  /** Whether a log waits for more time to pass. */
  #tick(nowMs: number): boolean {
    let needed = false;
    this.#dispatcher.logs.each((served) => {
      if (served.log.needsTick) served.tick(nowMs);
      needed ||= served.log.needsTick;
    });
    return needed;
  }
}

/** What a daemon is made of. Each part has a default. Tests inject faults here, never in the daemon itself. */
export interface DaemonParts {
  readonly openTransport?: (options: TransportOptions) => Transport;
  readonly openStore?: (device: string) => Promise<OpenedStore>;
  /** Opens the runtime state. Null: there is none, as when the default fails. */
  readonly openState?: (config: DaemonConfig, logger: Logger) => RuntimeState | null;
  /** `clusterHost(…)`. Absent: clustered logs are refused. */
  readonly openCluster?: (daemon: ClusterDaemon) => ClusterService;
  /** Reloads the tables of local logs. Default: the program. */
  readonly dmsetup?: Dmsetup;
  /** The lock for reloads, if `dmsetup` is given. */
  readonly tableLock?: TableLock;
  /** The same for an operator's changes. Each of its takers keeps out all others, and those of `tableLock`. */
  readonly changeLock?: TableLock;
  /** Finds, tests and opens legs. Default: this machine's devices, which are then also watched. */
  readonly legDevices?: LegSearch & { readonly open: typeof openLegs };
  /** The counters of writes on legs. Default: those in sysfs, unless the devices are not the system's. */
  readonly legTraffic?: (() => LegTraffic) | undefined;
  /** Whether a log's table lacks `handle_errors`, and shows a failed leg. Default: as for `legTraffic`. */
  readonly hidesFailedLeg?: ((uuid: string) => Promise<boolean>) | undefined;
  /** The devices of mirrors with direct reads. Default: this machine's. */
  readonly readDevices?: ReadDevices;
  /** @deprecated Use {@link readDevices}. */
  readonly readSite?: ReadDevices;
  /**
   * Log types besides `core` and `disk`, by their name in the table line. They live in memory and take the
   * arguments of `core`.
   */
  readonly logTypes?: LogTypes;
  /** The mirror's device-mapper name by its log's uuid and log device, or null. */
  readonly findName?: (uuid: string, logDeviceNumber: string | null) => Promise<string | null>;
  /** Called once with the registry of logs, while it is empty. The callee must not change it. */
  readonly inspect?: (logs: LogRegistry<Served>) => void;
}
