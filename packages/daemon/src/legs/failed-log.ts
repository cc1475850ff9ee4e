/** Takes a failed log device out of a mirror's table: no later table and no later daemon could open it. */
import { type Dmsetup, exchangeTable, type LiveDevice, withLogOn } from '@dmlog/device-mapper';
import { lineOf } from './tables.js';

/** The device as it would be with this log in memory. */
export function withLogInMemory(
  device: LiveDevice,
  uuid: string,
  options: readonly string[] = [],
): LiveDevice {
  const index = lineOf(device.lines, uuid);
  return {
    ...device,
    lines: device.lines.map((line, i) => (i === index ? withLogOn(line, null, options) : line)),
  };
}

/** Gives the mirror a core log. Equal legs are not copied. False if another process is changing the device. */
export async function leaveLogDevice(
  run: Dmsetup,
  device: LiveDevice,
  mirror: { readonly uuid: string; readonly hasEqualLegs?: boolean },
): Promise<boolean> {
  const areEqual = (): boolean => mirror.hasEqualLegs === true;
  if (areEqual()) {
    if (!(await exchangeTable(run, withLogInMemory(device, mirror.uuid, ['nosync'])))) return false;
    // A leg may have failed the last flush of the old table.
    if (areEqual()) return true;
  }
  return exchangeTable(run, withLogInMemory(device, mirror.uuid));
}
