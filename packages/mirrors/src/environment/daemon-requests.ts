import type { Connection } from '@dmlog/control';
import type { Dmsetup } from '@dmlog/device-mapper';
import { mangledName, withPermits } from '@dmlog/device-mapper/internal';
import * as z from 'zod';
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

const Answer = z.object({ permit: z.string().regex(/^\w+$/) });

/** The same commands. They ask the daemon for a permit before they load a labelled mirror's table. */
export const askingPermits = (run: Dmsetup, connect: () => Connection): Dmsetup =>
  withPermits(run, () =>
    connect()
      .request('permit')
      .then(
        (answer) => Answer.parse(answer).permit,
        // An older daemon goes by the table lock.
        (error: { code?: unknown }) =>
          error.code === 'ERR_CONTROL_UNKNOWN_METHOD' ? null : Promise.reject(error),
      ),
  );
