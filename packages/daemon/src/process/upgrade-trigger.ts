import type { Logger } from '../base/logging.js';
import type { RunningDaemon } from '../upgrade/running-daemon.js';
import { giveWayToSuccessor } from '../upgrade/successor.js';
import type { InstanceClaim } from './instance-claim.js';
import type { ServiceManager } from './service-manager.js';
import { HAND_OVER_SIGNAL, type SignalSource } from './signals.js';

/** What a daemon hands over, and the parties that it notifies. */
export interface HandedOver {
  readonly daemon: RunningDaemon;
  readonly manager: ServiceManager;
  readonly claim: InstanceClaim;
  /** The runtime directory. The next daemon must use the same. */
  readonly runtimeDir: string;
}

export interface HandOverSwitch {
  /** From now on SIGHUP starts a hand-over. A signal that came earlier starts it now. */
  arm(given: HandedOver): void;
  /**
   * Resolves when a hand-over that is under way has ended, either way. To be awaited once the daemon is
   * closed.
   */
  settled(): Promise<void>;
  dispose(): void;
}

/**
 * Hands over to another process at SIGHUP. Signals during a hand-over are ignored. It listens from the very
 * start, because the signal would otherwise end the process, which a service manager takes for an orderly
 * end.
 */
export function handOverSwitch(logger: Logger, signals: SignalSource = process): HandOverSwitch {
  const stop = new AbortController();
  let given: HandedOver | null = null;
  let asked = false;
  let underWay: Promise<unknown> | null = null;
  const begin = (): void => {
    if (!asked || given === null || underWay !== null) return;
    asked = false;
    underWay = giveWay(given, logger, stop.signal).finally(() => {
      underWay = null;
    });
  };
  const onSignal = (): void => {
    if (underWay !== null) return;
    asked = true;
    begin();
  };
  signals.on(HAND_OVER_SIGNAL, onSignal);
  return {
    arm: (parts) => {
      given = parts;
      begin();
    },
    settled: async () => {
      stop.abort();
      await underWay;
    },
    dispose: () => {
      signals.off(HAND_OVER_SIGNAL, onSignal);
    },
  };
}

async function giveWay(
  { daemon, manager, claim, runtimeDir }: HandedOver,
  logger: Logger,
  signal: AbortSignal,
): Promise<void> {
  const { handOver } = daemon;
  if (handOver === null) {
    logger.error(
      'SIGHUP: this transport cannot hand its socket over; restart the daemon instead (a pause of about a second; no log is lost)',
    );
    return;
  }
  const release = async (pid: number | null): Promise<void> => {
    await handOver.release(pid === null);
    // This comes first, because the manager accepts notifications only from the main process.
    if (pid !== null) await manager.handedTo(pid);
    await claim.release();
  };
  logger.info('SIGHUP: starting the next daemon, which takes over from this one');
  await giveWayToSuccessor({ handOver, runtimeDir, logger, release, signal });
}
