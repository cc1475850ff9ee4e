import { LifecycleError } from '../base/errors.js';
import { type HandOverChannel, HandOverSession, PLACE_VARIABLE, SUCCESSOR_VARIABLE } from './protocol.js';
import type { PreviousDaemon } from './running-daemon.js';

/** The old daemon, which started this process as its successor. */
export interface Predecessor {
  /** The connector socket. */
  readonly descriptor: number;
  /** Where the state of its logs is; null: it does not say. */
  readonly runtimeDir: string | null;
  /**
   * Says that this process is ready, and resolves when logs and socket are its own.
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
  const runtimeDir = environment[PLACE_VARIABLE] ?? null;
  delete environment[SUCCESSOR_VARIABLE];
  delete environment[PLACE_VARIABLE];
  if (given === undefined || !/^[0-9]{1,4}$/.test(given) || channel.connected !== true) return null;
  const talk = new HandOverSession(channel);
  return {
    descriptor: Number(given),
    runtimeDir,
    takeOver: async () => {
      try {
        return await takeOver(talk);
      } catch (error) {
        talk.end();
        throw error;
      }
    },
    serving: () => talk.end(),
  };
}

/**
 * If the old daemon dies meanwhile, it leaves what a kill -9 leaves: its lock is free, and some requests may
 * be unanswered.
 */
async function takeOver(talk: HandOverSession): Promise<PreviousDaemon> {
  await talk.say({ dmlog: 'ready' });
  let owed = true;
  let pausedAtMs: number | null = null;
  for (;;) {
    const heard = await talk.next();
    if (heard === null) return { owed: true, pausedAtMs };
    if (heard.dmlog === 'released') return { owed, pausedAtMs };
    if (heard.dmlog !== 'yours') {
      const why = heard.reason ?? `it said ${heard.dmlog}`;
      throw new LifecycleError('ERR_HANDOVER', `the daemon before this one serves on: ${why}`);
    }
    owed = heard.owed !== false;
    pausedAtMs = heard.pausedAtMs ?? null;
    await talk.say({ dmlog: 'taken', ...(heard.offer === undefined ? {} : { offer: heard.offer }) });
  }
}
