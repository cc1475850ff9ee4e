/** What a new leg is checked against, for local and clustered mirrors alike. */

import type { TableLeg } from '@dmlog/device-mapper';
import { COPY_BLOCK_BYTES } from '@dmlog/legs/internal';
import { refusal } from '../common/failure.js';
import { inUse, type ProbedDevice, probeLeg } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { isLeftToMultipath, liesOnMirror, tablesBy, tryLabelOf } from '../labels/scan.js';
import { haveSameId, requireWritable, sameIdRefusal, sectorBytesOf } from './device-fit.js';
import { requireEmpty, requireNoOverlap } from './mirror-checks.js';

/** The logical sector size of a live mirror with these legs. */
export async function liveSectorBytes(
  legs: readonly TableLeg[],
  environment: MirrorEnvironment,
): Promise<number> {
  // A disk that was pulled is in the table until the daemon drops it.
  return sectorBytesOf(
    await Promise.all(legs.map(({ device }) => probeLeg(device, environment).catch(() => null))),
  );
}

/**
 * @param staying the legs that stay, and the log device.
 * @throws CommandFailure if a new leg is in use, overlaps another device of the mirror, or has its id.
 */
export function requireNewLegsDistinct(
  added: readonly ProbedDevice[],
  staying: readonly ProbedDevice[],
): void {
  for (const [i, leg] of added.entries()) {
    if (leg.isClaimed === true) throw inUse(leg);
    for (const other of [...staying, ...added.slice(i + 1)]) {
      requireNoOverlap({ legs: [other, leg], log: null }, ['a device of the mirror', 'the new leg']);
      if (haveSameId(other, leg)) throw sameIdRefusal(other, leg);
    }
  }
}

/** @throws CommandFailure if the device must not get a label of the mirror `name`. `force` overwrites content. */
export async function requireLabelFit(
  device: ProbedDevice,
  { name, force }: { readonly name: string; readonly force: boolean },
  environment: MirrorEnvironment,
): Promise<void> {
  const { path, number, content, sectorBytes = 0, holders } = device;
  requireWritable(device);
  if (sectorBytes > COPY_BLOCK_BYTES)
    throw refusal(
      `${path} has sectors of ${sectorBytes} bytes, and a label needs ${COPY_BLOCK_BYTES} or less`,
    );
  const reading = force || holders.length > 0 ? null : await tryLabelOf(number);
  if (reading?.kind === 'label')
    throw refusal(
      `${path} has a label of the mirror ${reading.label.name}: see dmlogctl examine ${path}. --force overwrites it`,
    );
  const isIgnored = force && typeof content === 'object';
  requireEmpty(isIgnored ? { ...device, content: { isLog: false, signatures: [] } } : device, name);
  if (await isLeftToMultipath(number))
    throw refusal(
      `${path} is a path that multipath claims, or udev has not seen it yet: name its multipath device`,
    );
  if (await liesOnMirror(number, tablesBy(environment.dmsetup)))
    throw refusal(`${path} lies on a mirror of dmlog, which is not scanned for labels: name another disk`);
}
