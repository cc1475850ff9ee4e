import type { Connection } from '@dmlog/control';
import type { Dmsetup } from '@dmlog/device-mapper';
import { withPermits } from '@dmlog/device-mapper/internal';
import * as z from 'zod';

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
