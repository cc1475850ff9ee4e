/**
 * Keeps a command's writes on the disks that it has checked. The number of a pulled disk goes to the next disk that
 * appears, unless a descriptor or a table holds it.
 */

import { errorText } from '@dmlog/base';
import { findLeg, isSameDisk } from '@dmlog/block-device/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { ProbedDevice } from './block-device.js';

/**
 * Runs `act` while the number of each device can lead to no other disk than the probed one.
 *
 * @throws CommandFailure if one has been pulled or exchanged since its probe. `act` has not begun then.
 */
export async function withHeldDisks<Result>(
  devices: readonly (ProbedDevice | null)[],
  act: () => Promise<Result>,
): Promise<Result> {
  const [device, ...others] = devices.filter((one) => one?.hold !== undefined);
  if (device?.hold === undefined) return act();
  const { path, number, leg } = device;
  const failure = (what: string): CommandFailure =>
    new CommandFailure(ExitCode.NOT_DONE, `${path} ${what}: see lsblk, then repeat the command`);
  const release = await device.hold().catch((error: unknown) => {
    throw failure(`can no longer be opened (${errorText(error)})`);
  });
  try {
    if (leg !== undefined && !isSameDisk(leg, await findLeg(number).catch(() => null)))
      throw failure('is no longer the disk that was checked, and is left alone');
    return await withHeldDisks(others, act);
  } finally {
    await release().catch(() => {});
  }
}
