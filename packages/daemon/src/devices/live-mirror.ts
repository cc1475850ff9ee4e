/** Finds and queries this machine's mirrors, by ioctl where the kernel needs no answer of the daemon. */

import { systemCode } from '@dmlog/base';
import { mapperHoldersOf, SYSTEM_ROOTS, stackedDevicesOf } from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { uuidsOf } from '@dmlog/device-mapper/internal';
import { loadMappingBinding } from '../state/binding.js';
import { serialDmsetup } from './dmsetup.js';
import { MapperControl, type MapperDevice } from './mapper-control.js';
import { hasFailedLeg } from './mirror-events.js';
import { MirrorTables } from './mirror-tables.js';

/**
 * The process has one control device. It is opened with the first log device, because no path may be opened
 * once logs are in use. Null: it cannot be opened.
 */
let control: MapperControl | null | undefined;

/** Reads the health letters of legs. */
export const queryDmsetup: Dmsetup = serialDmsetup();

export function mapperControl(onBlind?: (error: unknown) => void): MapperControl | null {
  if (control !== undefined) return control;
  control = null;
  try {
    control = new MapperControl(loadMappingBinding());
  } catch (error) {
    onBlind?.(error);
  }
  return control;
}

/**
 * Finds the mirror that has this log and holds the device `below`, with its live table. Null if there is no
 * such mirror, or device-mapper cannot be queried.
 */
export async function findMirror(
  uuid: string,
  below: string,
): Promise<{ readonly deviceNumber: string; readonly lines: readonly string[] } | null> {
  for (const deviceNumber of await mapperHoldersOf(below)) {
    const lines = (await mapperControl()?.table(deviceNumber).catch(noneIfRemoved)) ?? [];
    if (uuidsOf(lines).includes(uuid)) return { deviceNumber, lines };
  }
  return null;
}

/** Another device on the same disk may be removed at any moment. */
function noneIfRemoved(error: unknown): string[] {
  if (systemCode(error) === 'ENXIO') return [];
  throw error;
}

/** As {@link findMirror}. Returns a function that reads the mirror's event count with one ioctl. */
export async function findEvents(uuid: string, below: string): Promise<(() => Promise<MapperDevice>) | null> {
  const found = await findMirror(uuid, below);
  const mapper = found === null ? null : mapperControl();
  return found === null || mapper === null ? null : () => mapper.device(found.deviceNumber);
}

/** Whether the live table with this log lacks `handle_errors`, and its letters show a failed leg. */
export async function hidesFailedLeg(uuid: string): Promise<boolean> {
  const mapper = mapperControl();
  if (mapper === null) return false;
  const tables = new MirrorTables((device) => mapper.table(device), SYSTEM_ROOTS.sysfsRoot);
  const found = (await tables.find([uuid])).get(uuid);
  return found?.hidesFailures === true && hasFailedLeg(queryDmsetup, found.device);
}

/**
 * False if a leg was pulled, is a mirror with a userspace log, or lies on one. A write to such a mirror would
 * wait for the daemon, and a daemon that is killed during that write could never end.
 */
export async function mayWriteLegs(legs: readonly { readonly deviceNumber: string }[]): Promise<boolean> {
  try {
    for (const { deviceNumber } of legs)
      for (const below of await stackedDevicesOf(deviceNumber)) {
        const table = await mapperControl()?.table(below);
        if (table === undefined || uuidsOf(table).length > 0) return false;
      }
    return true;
  } catch {
    return false;
  }
}
