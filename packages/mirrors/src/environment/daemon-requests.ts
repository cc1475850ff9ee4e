import type { Connection } from '@dmlog/control';
import { mangledName } from '@dmlog/device-mapper/internal';
import type { MirrorEnvironment } from './environment.js';

/** A mirror that is still written does not become clean. */
const COOLING_MS_MAX = 4000;

/** What operations ask of the daemon. All of them work without an answer. */
export const daemonRequests = (
  connect: () => Connection,
): Required<Pick<MirrorEnvironment, 'legNotes' | 'coolExtents'>> => ({
  legNotes: () => connect().legNotes(),
  coolExtents: (name) => coolExtents(connect(), name).catch(() => {}),
});

async function coolExtents(daemon: Connection, name: string): Promise<void> {
  const { logs } = (await daemon.status()).status;
  const log = logs.find(({ dmName, state }) => dmName === mangledName(name) && state === 'live');
  if (log?.hot !== undefined) await daemon.request('flush', { log: log.luid, timeoutMs: COOLING_MS_MAX });
}
