import { errorText, sleep, systemCode } from '@dmlog/base';
import { type ControlMethod, ControlServer } from '../admin/control-server.js';
import { operatorMethods } from '../admin/methods.js';
import { LifecycleError } from '../base/errors.js';
import { ExitCode, errorForLog, exitCodeOf } from '../base/exit-codes.js';
import type { Logger } from '../base/logging.js';
import { parseHttpAddress } from '../config/http-address.js';
import type { DaemonConfig } from '../config/schema.js';
import { HttpServer } from '../http/server.js';
import { addMemoryMetrics, daemonMetrics, observePauses } from '../metrics/daemon-metrics.js';
import type { Metrics } from '../metrics/metrics.js';
import { inheritedPredecessor, type Predecessor } from '../upgrade/predecessor.js';
import { PriorityBoost } from '../upgrade/priority-boost.js';
import type { RunningDaemon, Serve, ServeStart } from '../upgrade/running-daemon.js';
import { type BugSource, watchForBugs } from './bugs.js';
import { InstanceClaim } from './instance-claim.js';
import type { InstanceLockOptions } from './instance-lock.js';
import { watchForOtherDaemons } from './other-daemons.js';
import { preflight } from './preflight.js';
import { ensureRuntimeDir } from './runtime-dir.js';
import { openServiceManager, type ServiceManager } from './service-manager.js';
import { onStopSignals, type SignalSource } from './signals.js';
import { handOverSwitch } from './upgrade-trigger.js';

/**
 * How long a daemon under a service manager waits for another one to end. Shorter than a stop may take
 * (`TimeoutStopSec=`).
 */
const CLAIM_MS_MAX = 10_000;
/** The interval of the retries grows from `first` to `most`, because each costs some milliseconds. */
const CLAIM_POLL_MS = { first: 50, most: 1000 } as const;

/** What `runDaemon` needs to run a daemon until it is stopped. */
export interface RunOptions {
  readonly config: DaemonConfig;
  readonly logger: Logger;
  /** Starts to answer the kernel. */
  readonly serve: Serve;
  /** Called at a second stop signal; must end the process. */
  readonly endNow: (exitCode: number) => void;
  /** Default `process`. */
  readonly signals?: SignalSource;
  /**
   * The source of uncaught exceptions: `process`. Default: none, for programs that listen
   * themselves.
   */
  readonly bugs?: BugSource;
  /** Checks that the kernel will listen. Throws, or returns warnings. Default `preflight`. */
  readonly preflight?: () => string[];
  /** Default: the host's one lock. Tests take one of their own. */
  readonly lock?: InstanceLockOptions;
  /** The daemon to take over from. Default: the daemon that started this process as its successor, if any. */
  readonly predecessor?: Predecessor | null;
  /**
   * Called when requests are answered and the control socket is there. For work that takes a moment and can
   * wait.
   */
  readonly onServing?: () => void;
  /** Default: the one that started this process, if one did. */
  readonly serviceManager?: ServiceManager;
}

/**
 * Runs a daemon in the foreground until it ends, and resolves with its exit code. Never rejects.
 *
 * The order is: preflight, lock, runtime directory, a check of the control socket, serve, control socket. So
 * the control socket exists only when the daemon can answer. A successor serves before it takes lock and
 * control socket, because requests wait meanwhile.
 */
export async function runDaemon(options: RunOptions): Promise<number> {
  const { config, logger } = options;
  const stopping = stopSwitch(options);
  const bugs = watchForBugs(options.bugs ?? null, logger, options.endNow);
  const handingOver = handOverSwitch(logger, options.signals);
  const cleanUps: (() => void | Promise<void>)[] = [stopping.dispose, bugs.dispose, handingOver.dispose];
  try {
    const manager = options.serviceManager ?? openServiceManager(logger);
    const predecessor = options.predecessor === undefined ? inheritedPredecessor() : options.predecessor;
    const check = options.preflight ?? preflight;
    const methods: Record<string, ControlMethod> = {};
    const control = new ControlServer({ path: config.controlSocket, logger, methods });
    const claim = new InstanceClaim(options.lock ?? {}, control);
    cleanUps.push(() => claim.leave());
    const warnings = predecessor === null ? await claimInstance(claim, check, manager, logger) : check();
    for (const warning of warnings) logger.warn(warning);
    await useRuntimeDir(options);
    if (predecessor === null) {
      await claim.checkControl();
    } else {
      // The new daemon must meet any obstacle now, while the old daemon still serves.
      refuseOtherState(predecessor, config);
      claim.checkControlPath();
    }
    if (config.unsafeAcceptUserRequests) {
      logger.warn(
        'UNSAFE: requests of any local process are served (--unsafe-accept-user-requests); use it in tests only',
      );
    }
    const running = await options.serve(config, logger, startOf(predecessor, manager, logger));
    bugs.arm(running);
    if (predecessor !== null) await running.joined;
    const pauses = observePauses();
    cleanUps.push(() => pauses.close());
    const metrics = metricsOnDemand(running, pauses);
    Object.assign(methods, { status: () => running.status(), metrics });
    if (running.operable !== undefined) {
      Object.assign(
        methods,
        operatorMethods(running.operable, () => running.status()),
      );
    }
    if (predecessor !== null) await orStop(running, () => claim.takeFromDying());
    await orStop(running, () => listen(control, logger));
    options.onServing?.();
    await manager.ready(running.handOver?.descriptor ?? null);
    const closeHttp = await serveHttp(running, metrics, config.http, logger);
    cleanUps.push(closeHttp);
    const { transport } = running.status();
    logger.info({ controlSocket: config.controlSocket, transport }, 'serving dirty logs');
    cleanUps.push(watchForOtherDaemons(logger));
    stopping.arm(running, manager);
    handingOver.arm({ daemon: running, manager, claim, runtimeDir: config.runtimeDir });
    const exitCode = bugs.exitCode(await running.closed);
    await handingOver.settled();
    // The next daemon must not inherit a dead socket.
    if (exitCode === ExitCode.UNAVAILABLE) await manager.forgetDescriptor();
    return exitCode;
  } catch (error) {
    const exitCode = exitCodeOf(error);
    logger.fatal({ err: errorForLog(error), exitCode }, `cannot go on: ${errorText(error)}`);
    return exitCode;
  } finally {
    for (const cleanUp of cleanUps.reverse()) await cleanUp();
  }
}

/**
 * Takes the lock, and refuses to serve while another daemon does. Under a service manager it waits first,
 * because the other daemon may be about to end. Returns the warnings of `check`.
 */
async function claimInstance(
  claim: InstanceClaim,
  check: () => string[],
  manager: ServiceManager,
  logger: Logger,
): Promise<string[]> {
  const until = performance.now() + (manager.isThere ? CLAIM_MS_MAX : 0);
  let pollMs: number = CLAIM_POLL_MS.first;
  for (let hasLogged = false; ; hasLogged = true) {
    try {
      const warnings = check();
      await claim.take();
      return warnings;
    } catch (error) {
      if (systemCode(error) !== 'ERR_ALREADY_RUNNING' || performance.now() >= until) throw error;
      if (!hasLogged) {
        logger.error(
          { err: error },
          `waiting for the other daemon to end, ${CLAIM_MS_MAX / 1000} s at most: ${errorText(error)}`,
        );
        await manager.waiting('waiting for another log daemon to end');
      }
      await sleep(pollMs);
      pollMs = Math.min(1.5 * pollMs, CLAIM_POLL_MS.most);
    }
  }
}

async function useRuntimeDir({ config, logger }: RunOptions): Promise<void> {
  const directory = await ensureRuntimeDir(config.runtimeDir);
  if (directory.inMemory) return;
  logger.warn(
    { runtimeDir: directory.path },
    'the runtime directory is not on a tmpfs: saving state may wait for a disk, and mirrors with it; mount a tmpfs there, or choose another (--runtime-dir)',
  );
}

/** Where the socket comes from, and when the logs are this process's. */
function startOf(predecessor: Predecessor | null, manager: ServiceManager, logger: Logger): ServeStart {
  const boost = new PriorityBoost();
  if (predecessor !== null) {
    return {
      priorityBoost: boost,
      haste: boost,
      descriptor: predecessor.descriptor,
      takeOver: () => predecessor.takeOver(),
      onServing: () => predecessor.serving(),
    };
  }
  return {
    priorityBoost: boost,
    haste: boost,
    descriptor: manager.storedDescriptor,
    onUnusable: (error) => {
      logger.error(
        { err: error },
        'the socket that the service manager has kept cannot be used: another is opened, and requests that wait in it are repeated by the kernel after 15 s',
      );
      void manager.forgetDescriptor();
    },
  };
}

/** Mirrors depend on this daemon already, so a missing control socket does not end it. */
async function listen(control: ControlServer, logger: Logger): Promise<void> {
  try {
    await control.listen();
  } catch (error) {
    if (systemCode(error) !== 'ERR_CONTROL_SOCKET') throw error;
    logger.error(
      { err: error },
      'NO CONTROL SOCKET: this daemon serves and cannot be asked anything; fix the cause, then reload it (SIGHUP)',
    );
  }
}

/**
 * Stops the daemon if `step` fails: a daemon without the lock or the control socket must not keep serving.
 */
async function orStop(daemon: RunningDaemon, step: () => Promise<void>): Promise<void> {
  try {
    await step();
  } catch (error) {
    await daemon.stop(errorText(error));
    throw error;
  }
}

/**
 * With another runtime directory the new daemon would find no log. Core logs would be copied in full, and
 * disk logs would be dirty as a whole.
 */
function refuseOtherState({ runtimeDir }: Predecessor, config: DaemonConfig): void {
  if (runtimeDir === null || runtimeDir === config.runtimeDir) return;
  throw new LifecycleError(
    'ERR_HANDOVER',
    `the state of the logs is in ${runtimeDir}, and this daemon would look for it in ${config.runtimeDir}: a reload cannot move it; stop the daemon, move the folder, start it`,
  );
}

interface StopSwitch {
  /** From now on a stop signal stops `daemon`; one that came earlier stops it now. */
  arm(daemon: RunningDaemon, manager: ServiceManager): void;
  dispose(): void;
}

/**
 * Listens from the very start: a signal during the start must not kill a daemon that has just begun to
 * answer.
 */
function stopSwitch({ logger, endNow, signals }: RunOptions): StopSwitch {
  let asked: string | null = null;
  let armed: readonly [RunningDaemon, ServiceManager] | null = null;
  const stop = (): void => {
    if (asked === null || armed === null) return;
    const [daemon, manager] = armed;
    void manager.stopping(`stopping (${asked})`);
    daemon.stop(asked).catch((error: unknown) => {
      logger.fatal({ err: error }, 'stopping failed');
      endNow(ExitCode.INTERNAL);
    });
  };
  const dispose = onStopSignals(
    (signal) => {
      asked = signal;
      logger.info({ signal }, 'stopping; a second signal ends the daemon at once');
      stop();
    },
    (exitCode, signal) => {
      const waiting = armed?.[0].status().logs.map(({ uuid }) => uuid);
      logger.warn(
        { signal, exitCode, ...(waiting === undefined ? {} : { waiting }) },
        waiting === undefined
          ? 'ending at once, during the start: writes to all mirrors that the last daemon served wait until one answers again'
          : 'ending at once: writes to these mirrors now wait until a daemon answers again',
      );
      endNow(exitCode);
    },
    signals,
  );
  return {
    dispose,
    arm: (running, manager) => {
      armed = [running, manager];
      stop();
    },
  };
}

/** The text of the metrics. They are set up at the first scrape: many daemons never see one. */
function metricsOnDemand(
  running: RunningDaemon,
  pauses: ReturnType<typeof observePauses>,
): () => Promise<string> {
  let metrics: Metrics | null = null;
  return () => {
    if (metrics === null) {
      metrics = daemonMetrics(() => running.status(), running.operable ?? null);
      addMemoryMetrics(metrics, pauses);
    }
    return metrics.text();
  };
}

/**
 * Serves the status page and `metrics` (Prometheus text) at `address`, if there is one. Returns a function
 * that stops the server. Never rejects, because mirrors matter more than the page: a failure to listen is
 * logged and retried.
 */
export async function serveHttp(
  daemon: RunningDaemon,
  metrics: () => Promise<string>,
  address: string | undefined,
  logger: Logger,
): Promise<() => Promise<void>> {
  const parsed = address === undefined ? null : parseHttpAddress(address);
  if (parsed === null) return async () => {};
  const { operable = null } = daemon;
  const server = new HttpServer({
    address: parsed,
    status: () => daemon.status(),
    metrics,
    operable,
    logger,
  });
  await server.open();
  return () => server.close();
}
