import { retry } from '@dmlog/base';
import { allTables, type Dmsetup, readDevice } from '@dmlog/device-mapper';
import { devicesOf } from '@dmlog/device-mapper/internal';
import type { Served } from '../requests/served.js';

/**
 * Whether the table of a restored log was replaced while no daemon ran. The kernel repeats neither its suspend nor its
 * DTR. A core log has no device that would show that, and would record the next table's legs as its own.
 *
 * False also if dmsetup fails, or finds no mirror. Never rejects.
 */
export async function isTableGone(
  { name, counters }: Pick<Served, 'name' | 'counters'>,
  run: Dmsetup,
  isOpen: () => boolean,
): Promise<boolean> {
  const before = counters.requests;
  let isGone = false;
  const decide = async (): Promise<boolean> => {
    const devices = devicesOf(name.uuid, await allTables(run));
    let mayBeInactive = false;
    for (const device of devices) {
      mayBeInactive ||= (await readDevice(run, device.name, device.lines)).state !== 'live';
      // The kernel asks every log of the live table.
      await run(['status', '--noflush', device.name]);
    }
    if (devices.length === 0 || counters.requests > before) return true;
    isGone = !mayBeInactive;
    return isGone;
  };
  await retry(() => decide().catch(() => true), isOpen);
  return isGone;
}
