/**
 * Reads the state of block devices from sysfs (Documentation/block/stat.rst). No device is opened, so a disk
 * that hangs cannot hold the caller.
 */

import { readdir, readlink } from 'node:fs/promises';
import { basename } from 'node:path';
import { listDirectory, orAbsent, readAttribute } from './attributes.js';

/** The requests of one direction. */
export interface Traffic {
  readonly inFlight: number;
  /** Requests that the kernel has counted, and the milliseconds that the completed ones took. */
  readonly requests: number;
  readonly busyMs: number;
}

/** One sample of a device, and of the devices that its device-mapper table maps to. */
export interface DeviceSample {
  /** The device-mapper name, else the kernel's name. Empty for a removed device that had only a number. */
  readonly name: string;
  /** `removed`, `suspended`, or the driver's state: `running`, `offline`, `blocked`, … Empty: it has none. */
  readonly state: string;
  readonly reads: Traffic;
  /** With discards and flushes. */
  readonly writes: Traffic;
  /** Any one of `below` is enough. */
  readonly isMultipath: boolean;
  readonly below: readonly DeviceSample[];
}

/** {@link readAttribute} for one path or more. */
export type ReadAttributes = (paths: readonly string[]) => Promise<(string | null)[]>;

const MAPPER_ATTRIBUTES = ['stat', 'inflight', 'dm/name', 'dm/suspended', 'dm/uuid'];
/** A partition has the state of its disk. */
const DISK_ATTRIBUTES = ['stat', 'inflight', 'device/state', '../device/state'];
/** sysfs has no cycles, but it may change during the walk. */
const LEVELS_MAX = 16;
/** Fields of `stat`. */
const READS = { requests: [0], busyMs: [3] };
const WRITES = { requests: [4, 11, 15], busyMs: [7, 14, 16] };
const IN_FLIGHT = 8;

/**
 * Rejects if sysfs cannot be read: a device counts as removed only if sysfs says so.
 *
 * @param levels how far to follow the devices below.
 */
export function sampleDevice(
  deviceNumber: string,
  sysfsRoot: string,
  levels = LEVELS_MAX,
  read: ReadAttributes = (paths) => Promise.all(paths.map(readAttribute)),
): Promise<DeviceSample> {
  const directory = `${sysfsRoot}/dev/block/${deviceNumber}`;
  return orAbsent(readlink(directory)).then((link) =>
    sampleAt(directory, basename(link ?? ''), levels, read),
  );
}

async function sampleAt(
  directory: string,
  kernelName: string,
  levels: number,
  read: ReadAttributes,
): Promise<DeviceSample> {
  const isMapped = kernelName.startsWith('dm-');
  const names = isMapped ? MAPPER_ATTRIBUTES : DISK_ATTRIBUTES;
  const [statText, inFlightText, ...others] = await read(names.map((name) => `${directory}/${name}`));
  const stat = numbersOf(statText);
  const [reading = 0, writing = 0] = (stat?.[IN_FLIGHT] ? numbersOf(inFlightText) : null) ?? [];
  const sum = (fields: readonly number[]): number => fields.reduce((total, i) => total + (stat?.[i] ?? 0), 0);
  const traffic = ({ requests, busyMs }: typeof READS, inFlight: number): Traffic => ({
    inFlight,
    requests: sum(requests),
    busyMs: sum(busyMs),
  });
  const counts = { reads: traffic(READS, reading), writes: traffic(WRITES, writing) };
  const disk = { ...counts, name: kernelName, isMultipath: false, below: [] };
  if (stat === undefined) return { ...disk, state: 'removed' };
  if (!isMapped) return { ...disk, state: others[0] ?? others[1] ?? '' };
  const [name, suspended, uuid] = others;
  return {
    ...counts,
    name: name ?? kernelName,
    state: suspended === '1' ? 'suspended' : '',
    isMultipath: uuid?.startsWith('mpath-') === true,
    below: levels > 0 ? await sampleSlaves(`${directory}/slaves`, levels - 1, read) : [],
  };
}

/** The link of a pulled disk stays while a table holds it. A link that went meanwhile means another table. */
async function sampleSlaves(
  directory: string,
  levels: number,
  read: ReadAttributes,
): Promise<DeviceSample[]> {
  const samples: DeviceSample[] = [];
  for (const slave of await listDirectory(directory)) {
    const sample = await sampleAt(`${directory}/${slave}`, slave, levels, read);
    if (sample.state !== 'removed' || (await listDirectory(directory)).includes(slave)) samples.push(sample);
  }
  return samples;
}

const numbersOf = (text: string | null | undefined): number[] | undefined => text?.split(/\s+/).map(Number);

/** The directories of all device-mapper devices. Rejects if sysfs is not mounted. */
export async function mapperDirectories(sysfsRoot: string): Promise<string[]> {
  const names = await readdir(`${sysfsRoot}/block`);
  return names.filter((name) => name.startsWith('dm-')).map((name) => `${sysfsRoot}/block/${name}`);
}
