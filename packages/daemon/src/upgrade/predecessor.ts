import { LifecycleError } from '../base/errors.js';
import {
  type HandOverChannel,
  HandOverSession,
  RUNTIME_DIR_VARIABLE,
  SUCCESSOR_VARIABLE,
} from './protocol.js';
import type { PreviousDaemon } from './running-daemon.js';

/** The old daemon, which started this process as its successor. */
export interface Predecessor {
  /** The connector socket. */
  readonly descriptor: number;
  /** The old daemon's runtime directory. Null: it did not pass one. */
  readonly runtimeDir: string | null;
  /**
   * Announces that this process is ready, and resolves when it owns the logs and the socket.
   *
   * @throws LifecycleError `ERR_HANDOVER`: the predecessor serves on.
   */
  takeOver(): Promise<PreviousDaemon>;
  /** This daemon answers requests now, so the old one may do the rest of its work. */
  serving(): void;
}

/**
 * The daemon that started this process as its successor, or null. Only the first call finds it, so that child
 * processes do not take themselves for successors.
 */
export function inheritedPredecessor(
  channel: HandOverChannel = process as HandOverChannel,
  environment: NodeJS.ProcessEnv = process.env,
): Predecessor | null {
  const given = environment[SUCCESSOR_VARIABLE];
  const runtimeDir = environment[RUNTIME_DIR_VARIABLE] ?? null;
  delete environment[SUCCESSOR_VARIABLE];
  delete environment[RUNTIME_DIR_VARIABLE];
  if (given === undefined || !/^[0-9]{1,4}$/.test(given) || channel.connected !== true) return null;
  const session = new HandOverSession(channel);
  return {
    descriptor: Number(given),
    runtimeDir,
    takeOver: async () => {
      try {
        return await takeOver(session);
      } catch (error) {
        session.end();
        throw error;
      }
    },
    serving: () => session.end(),
  };
}

/**
 * If the old daemon dies meanwhile, it leaves what a kill -9 leaves: its lock is free, and some requests may
 * be unanswered.
 */
async function takeOver(session: HandOverSession): Promise<PreviousDaemon> {
  await session.send({ dmlog: 'ready' });
  let owed = true;
  let pausedAtMs: number | null = null;
  for (;;) {
    const received = await session.next();
    if (received === null) return { owed: true, pausedAtMs };
    if (received.dmlog === 'released') return { owed, pausedAtMs };
    if (received.dmlog !== 'yours') {
      const why = received.reason ?? `it sent ${received.dmlog}`;
      throw new LifecycleError('ERR_HANDOVER', `the daemon before this one serves on: ${why}`);
    }
    owed = received.owed !== false;
    pausedAtMs = received.pausedAtMs ?? null;
    await session.send({
      dmlog: 'taken',
      ...(received.offer === undefined ? {} : { offer: received.offer }),
    });
  }
}
