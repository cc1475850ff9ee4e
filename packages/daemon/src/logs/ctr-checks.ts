/** Refuses what would harm an existing log or the new one, while `dmsetup create` can still fail. */
import { constants } from 'node:os';
import type { LogName, LogParameters, LogRegistry } from '@dmlog/log';
import { Errno, REQUEST_DATA_BYTES_MAX } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { closeStore, type OpenedStore, RefusedError } from '../devices/opened-store.js';
import { spendPermit } from '../devices/table-permits.js';
import type { Served } from '../requests/served.js';

export interface CtrContext {
  /** The logs that are served. */
  readonly logs: LogRegistry<Served>;
  /** Opens a log device by path or `major:minor`. */
  readonly openStore: (device: string) => Promise<OpenedStore>;
  readonly logger: Logger;
}

/**
 * When the kernel reconnects, it repeats the text with a NUL and has no room for more: the mirror would wait
 * for ever.
 */
export function refuseLongText(text: string): void {
  const bytes = Buffer.byteLength(text);
  if (bytes < REQUEST_DATA_BYTES_MAX) return;
  throw new RefusedError(
    `the arguments of the log have ${bytes} bytes with the target's length, and the kernel can repeat ${REQUEST_DATA_BYTES_MAX - 1}: name the log device by a shorter path, or by its number`,
    Errno.EINVAL,
  );
}

/**
 * Refuses a log device that another log uses: they would overwrite each other. Two tables of one uuid may
 * share it, because one of them is always suspended.
 *
 * A log that was never resumed gives way: if a CTR fails after our answer, the kernel drops the log and sends
 * no DTR. So does a log whose device no mirror holds: its DTR was lost.
 */
export function refuseSharing(
  name: LogName,
  { store: { deviceNumber }, held }: OpenedStore,
  { logs, logger }: CtrContext,
): void {
  for (const [other, served] of [...logs.entries()]) {
    if (other.uuid === name.uuid || served.device !== deviceNumber) continue;
    if (served.log.state !== 'constructed' && held !== false) {
      const mirror = served.dmName === null ? '' : ` of mirror ${served.dmName}`;
      throw new RefusedError(
        `log device ${deviceNumber} is in use by log ${other.uuid}${mirror}: name another device, or remove that mirror`,
        Errno.EBUSY,
      );
    }
    logger.warn(
      { uuid: other.uuid, device: deviceNumber, by: name.uuid },
      'a log without a mirror releases its device to a new log',
    );
    logs.remove(other);
    served.discard();
  }
}

/**
 * Refuses another log device for a live log, unless `sync` or `nosync` says that a new log begins there. A
 * path may lead to another device by now, whose data the log would overwrite.
 */
export async function refuseMoved(
  { uuid }: LogName,
  parameters: LogParameters,
  opened: OpenedStore,
  { logs, openStore }: CtrContext,
): Promise<void> {
  const { deviceNumber } = opened.store;
  const { device, syncMode, clustered } = parameters;
  if (clustered || syncMode !== 'default') return;
  const live = logs
    .withUuid(uuid)
    .find((served) => served.device !== null && /^(live|suspended)$/.test(served.log.state));
  // The log gets a second device.
  if (opened.store.devices?.numbers.includes(live?.device ?? '') === true) return;
  if (live === undefined || live.device === deviceNumber || !(await isHeld(live.device as string, openStore)))
    return;
  throw new RefusedError(
    `log ${uuid} is in use on device ${live.device}, and ${device} is another one (${deviceNumber}): name ${live.device}; to begin a new log on ${device}, add the argument sync, which copies everything`,
    Errno.EBUSY,
  );
}

/** Whether a mirror holds the device. If none does, the DTR of its log was lost. */
async function isHeld(device: string, openStore: CtrContext['openStore']): Promise<boolean> {
  try {
    const opened = await openStore(device);
    closeStore(opened);
    return opened.held !== false;
  } catch {
    return false;
  }
}

/**
 * Only the daemon and dmlogctl know which legs a labelled mirror's table may have.
 *
 * @param found the log that has this CTR's name. If it has the same permit and is unused, the CTR is a repeat.
 */
export function refuseForeignTable({ labelled, permit }: LogParameters, found: Served | null): void {
  if (labelled !== true) return;
  const isRepeat = found?.log.state === 'constructed' && found.parameters.permit === permit;
  if (permit !== undefined && (spendPermit(permit) || isRepeat)) return;
  throw new RefusedError(
    'only dmlog loads the tables of a labelled mirror: use dmlogctl up, leg or refresh',
    constants.errno.EPERM,
  );
}
