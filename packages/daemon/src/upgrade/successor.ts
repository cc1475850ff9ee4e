import { type ChildProcess, spawn } from 'node:child_process';
import { monotonicMs, sleep, withTimeout } from '@dmlog/base';
import type { Logger } from '../base/logging.js';
import {
  HandOverSession,
  RUNTIME_DIR_VARIABLE,
  SUCCESSOR_DESCRIPTOR,
  SUCCESSOR_VARIABLE,
} from './protocol.js';
import type { DaemonHandOver } from './running-daemon.js';

/** How long the next daemon may take to get ready. The old daemon serves meanwhile. */
export const SUCCESSOR_START_MS_MAX = 60_000;
/** How long the next daemon may take to accept an offer. Requests wait meanwhile. */
export const SUCCESSOR_TAKES_MS_MAX = 150;
/** How long the old daemon delays its end until the new daemon answers. Both would need the processor. */
export const SUCCESSOR_SERVES_MS_MAX = 2000;
/** After the end of its channel, the next daemon may still seem alive for so long, although it has died. */
const DEATH_MS_MAX = 100;
/**
 * How many offers this daemon makes, how many of them may be answered too late, and how long it serves
 * between two.
 */
export const OFFERS_MAX = 30;
export const LATE_OFFERS_MAX = 8;
const OFFER_AGAIN_MS = 200;

export interface SuccessorOptions {
  readonly handOver: DaemonHandOver;
  /** Where the state of the logs is. */
  readonly runtimeDir: string;
  readonly logger: Logger;
  /**
   * Frees control socket and lock, while the next daemon serves. `pid` is null if the next daemon has died,
   * so that no daemon serves.
   */
  readonly release: (pid: number | null) => Promise<void>;
  /** Default: `startSuccessor`. */
  readonly start?: (descriptor: number, runtimeDir: string) => ChildProcess;
  readonly startMsMax?: number;
  /**
   * Aborted when this daemon ends by itself. The next one is then ended, too, unless it has taken over
   * already.
   */
  readonly signal?: AbortSignal;
}

/**
 * Starts the next daemon and hands over to it. Resolves with true when that is done. Resolves with
 * false, after a log line with the reason, if this daemon goes on to serve. Never rejects.
 */
export async function giveWayToSuccessor(options: SuccessorOptions): Promise<boolean> {
  const { logger } = options;
  let child: ChildProcess;
  try {
    child = (options.start ?? startSuccessor)(options.handOver.descriptor, options.runtimeDir);
  } catch (error) {
    logger.error({ err: error }, 'the next daemon cannot be started: this one goes on');
    return false;
  }
  const ended = new Promise<void>((resolve) => {
    child.once('exit', () => resolve());
    child.once('error', () => resolve());
  });
  const session = new HandOverSession(child);
  let released = false;
  const abort = (): void => {
    if (!released) child.kill('SIGKILL');
  };
  options.signal?.addEventListener('abort', abort);
  const problem = await negotiate(options, { child, session, ended }, () => {
    released = true;
  });
  options.signal?.removeEventListener('abort', abort);
  if (problem === null) {
    session.end();
    child.unref();
    return true;
  }
  child.kill('SIGKILL');
  await ended;
  session.end();
  // Only now is it certain that no other daemon answers.
  options.handOver.resume();
  logger.error(
    { successor: child.pid, exitCode: child.exitCode, problem },
    `no hand-over, this daemon goes on: ${problem}`,
  );
  return false;
}

/** Null when the hand-over is done. Otherwise returns the problem, and this daemon may be paused. */
async function negotiate(
  { handOver, logger, release, startMsMax, signal }: SuccessorOptions,
  { child, session, ended }: { child: ChildProcess; session: HandOverSession; ended: Promise<void> },
  commit: () => void,
): Promise<string | null> {
  const ready = await session.next(startMsMax ?? SUCCESSOR_START_MS_MAX);
  if (ready?.dmlog !== 'ready') return 'the next daemon did not start (its own log lines say why)';
  const pausedAt = await offerUntilTaken(handOver, session, signal);
  if (typeof pausedAt === 'string') {
    await session.send({ dmlog: 'refused', reason: pausedAt });
    return pausedAt;
  }
  commit();
  const failed = (error: unknown): void => {
    logger.error(
      { err: error },
      'some resources could not be released: this process ends, which releases them',
    );
  };
  await handOver.letGo().catch(failed);
  await session.send({ dmlog: 'released' });
  const pausedMs = Math.round(monotonicMs() - pausedAt);
  // The next daemon closes the channel when it answers requests. Its death closes the channel, too.
  await session.next(SUCCESSOR_SERVES_MS_MAX);
  const isDead = await withTimeout(
    ended.then(() => true),
    DEATH_MS_MAX,
  );
  await release(isDead ? null : (child.pid as number)).catch(failed);
  if (isDead) return null;
  logger.info(
    { successor: child.pid, pausedMs },
    'the new daemon has taken over: it answers what waits in the socket',
  );
  return null;
}

/**
 * Pauses and offers the hand-over until the next daemon takes an offer in time, and serves in between.
 * Returns when this daemon was paused ({@link monotonicMs}), or why there is no hand-over.
 */
async function offerUntilTaken(
  handOver: DaemonHandOver,
  session: HandOverSession,
  signal: AbortSignal | undefined,
): Promise<number | string> {
  let late = 0;
  for (let offer = 1; offer <= OFFERS_MAX && late < LATE_OFFERS_MAX; offer++) {
    if (offer > 1) {
      handOver.resume();
      await sleep(OFFER_AGAIN_MS);
    }
    // The sender of the stop signal waits for this process to end.
    if (signal?.aborted === true) return 'this daemon is stopped';
    const paused = await handOver.pause();
    if (paused === null) continue;
    await session.send({ dmlog: 'yours', offer, ...paused });
    if (await isTaken(session, offer)) return paused.pausedAtMs ?? monotonicMs();
    late++;
  }
  return late === 0 ? 'a log device does not end its writes' : 'the next daemon did not take over in time';
}

/** Answers to earlier offers, which came too late, are passed over. */
async function isTaken(session: HandOverSession, offer: number): Promise<boolean> {
  const until = performance.now() + SUCCESSOR_TAKES_MS_MAX;
  for (;;) {
    const received = await session.next(Math.max(0, until - performance.now()));
    if (received === null) return false;
    if (received.dmlog === 'taken' && received.offer === offer) return true;
  }
}

/**
 * Starts the program of this process as it is on disk now, with the same arguments and environment, except
 * what names this process.
 */
function startSuccessor(descriptor: number, runtimeDir: string): ChildProcess {
  const { LISTEN_PID, LISTEN_FDS, LISTEN_FDNAMES, WATCHDOG_PID, ...environment } = process.env;
  return spawn(process.execPath, [...process.execArgv, ...process.argv.slice(1)], {
    argv0: process.argv0,
    env: {
      ...environment,
      [SUCCESSOR_VARIABLE]: String(SUCCESSOR_DESCRIPTOR),
      [RUNTIME_DIR_VARIABLE]: runtimeDir,
    },
    stdio: ['ignore', 'inherit', 'inherit', descriptor, 'ipc'],
  });
}
