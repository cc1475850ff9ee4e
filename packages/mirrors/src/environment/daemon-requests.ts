import { POLL_MS, pollFor } from '@dmlog/base';
import type { Connection, DaemonStatus, LogStatus } from '@dmlog/control';
import { LEG_CHANGE_MS_MAX } from '@dmlog/control/internal';
import type { Dmsetup, MirrorLine } from '@dmlog/device-mapper';
import { isClustered, mangledName, withPermits } from '@dmlog/device-mapper/internal';
import * as z from 'zod';
import { ExitCode, refusal } from '../common/failure.js';
import type { MirrorEnvironment } from './environment.js';

/** How long a client waits for the daemon to change a mirror: longer than the daemon itself waits. */
export const LEG_CHANGE_TIMEOUT_MS = LEG_CHANGE_MS_MAX + 5000;

/** A mirror that is still written does not become clean. */
const COOLING_MS_MAX = 4000;
/** A drop may wait for fencing. Pacemaker fences a node whose stop takes too long. */
const DROP_MS_MAX = 10_000;

/** What operations ask of the daemon. All of them work without an answer. */
export const daemonRequests = (
  connect: () => Connection,
): Required<Pick<MirrorEnvironment, 'savedLegs' | 'coolExtents' | 'settleLegs'>> => ({
  savedLegs: () => connect().savedLegs(),
  coolExtents: (name) => coolExtents(connect(), name).catch(() => {}),
  settleLegs: (name) => settleLegs(connect(), name).catch(() => true),
});

async function liveLogOf(daemon: Connection, name: string): Promise<LogStatus | undefined> {
  const { logs } = (await daemon.status()).status;
  return logs.find(({ dmName, state }) => dmName === mangledName(name) && state === 'live');
}

const flush = (daemon: Connection, { luid }: LogStatus): Promise<unknown> =>
  daemon.request('flush', { log: luid, timeoutMs: COOLING_MS_MAX });

async function coolExtents(daemon: Connection, name: string): Promise<void> {
  const log = await liveLogOf(daemon, name);
  if (log?.hot !== undefined) await flush(daemon, log);
}

/** Rule: a leg that has left is no source. */
async function settleLegs(daemon: Connection, name: string): Promise<boolean> {
  const log = await liveLogOf(daemon, name);
  if (log === undefined) return true;
  await flush(daemon, log).catch(() => {});
  if (log.cluster === undefined) return true;
  const isSettled = async (): Promise<true | undefined> => {
    const tables = (await daemon.status()).status.logs.filter(({ uuid }) => uuid === log.uuid);
    const needsRepair = tables.some(({ cluster }) => cluster?.legTrouble != null);
    const isSound = tables.every(({ state, needsTable }) => state === 'live' && needsTable !== 'lost-writes');
    return needsRepair || isSound || undefined;
  };
  return (await pollFor(isSettled, DROP_MS_MAX, { pollMs: POLL_MS.command })) ?? false;
}

const Answer = z.object({ permit: z.string().regex(/^\w+$/) });

/** The same commands. They ask the daemon for a permit before they load a labelled mirror's table. */
export const askingPermits = (run: Dmsetup, connect: () => Connection): Dmsetup =>
  withPermits(run, () =>
    connect()
      .request('permit')
      // An older daemon relies on the table lock.
      .then((answer) => Answer.parse(answer).permit, unlessOlderDaemon),
  );

/** @throws CommandFailure if the daemon is too old to change this labelled mirror. */
export function requireChanges({ changesLegs }: DaemonStatus, { log }: MirrorLine): void {
  if (changesLegs !== true && !isClustered(log))
    throw refusal('the daemon is older: upgrade it first', ExitCode.NOT_DONE);
}

const Sources = z.object({ legs: z.array(z.string()) });

/** The complete legs of a labelled mirror whose copies of the log are current. None if the daemon cannot tell. */
export const askSources = (connection: Connection, log?: string): Promise<string[]> =>
  connection.request('sources', { log }).then(
    (answer) => Sources.parse(answer).legs,
    () => [],
  );

const SoundLegs = z.object({ devices: z.array(z.string()) });

/**
 * `major:minor` of the legs that have all data unless a letter says otherwise, in a bare mirror without failover.
 * None if the daemon cannot tell.
 */
export const askSoundLegs = (connect: () => Connection, log?: string): Promise<string[]> =>
  Promise.resolve()
    .then(async () => SoundLegs.parse(await connect().request('sources', { log })).devices)
    .catch(() => []);

export const unlessOlderDaemon = (error: { code?: unknown }): Promise<null> =>
  error.code === 'ERR_CONTROL_UNKNOWN_METHOD' ? Promise.resolve(null) : Promise.reject(error);

/**
 * One entry of `refusals` in the daemon's status: a log that it did not make. Older daemons have no such
 * field.
 */
interface Refusal {
  readonly time: string;
  readonly uuid: string;
  readonly message: string;
}

function isRefusal(entry: unknown): entry is Refusal {
  const { time, uuid, message } = (entry ?? {}) as Partial<Record<keyof Refusal, unknown>>;
  return typeof time === 'string' && typeof uuid === 'string' && typeof message === 'string';
}

/**
 * Explains why the daemon refused a log with one of these uuids since `sinceMs` (wall clock), or that no
 * daemon runs. Null if the daemon gives no reason. Never rejects, because it only explains another failure.
 */
export async function refusalOf(
  connection: Connection,
  uuids: readonly string[],
  sinceMs: number,
): Promise<string | null> {
  try {
    const { refusals } = ((await connection.request('status')) ?? {}) as { refusals?: unknown };
    if (!Array.isArray(refusals)) return null;
    const its = refusals
      .filter(isRefusal)
      .filter(({ time, uuid }) => uuids.includes(uuid) && Date.parse(time) >= sinceMs);
    const last = its.at(-1);
    return last === undefined ? null : `${connection.program} refused the log: ${last.message}`;
  } catch (error) {
    if ((error as { code?: unknown }).code !== 'ERR_CONTROL_NOT_RUNNING') return null;
    return `no log daemon is running at ${connection.path}: start singled or clusterd, then try again (--runtime-dir if it uses another directory)`;
  }
}
