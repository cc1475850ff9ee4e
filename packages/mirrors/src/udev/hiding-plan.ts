/** Decides which devices are hidden. Pure. */

import { posix } from 'node:path';
import { isInnerUuid, STAND_IN_UUID } from '@dmlog/device-mapper/internal';
import { type DeclaredMirror, startsAtBoot } from '../declarations/files.js';
import { type BlockDevice, mirrorDevice, partitionsOf } from './block-devices.js';

/** udev's properties that distinguish a file system, volume or partition table from all others. */
export type Signature = Readonly<Record<string, string>>;

/** A retired leg has the mirror's UUID, and old data. It is hidden until it holds something else. */
export interface FormerLeg {
  readonly path: string;
  /** Null: not known yet, so the device is hidden whatever it holds. */
  readonly signature: Signature | null;
}

export interface HiddenMirror {
  readonly name: string;
  readonly atBoot: boolean;
  /** Devices as the declaration names them. */
  readonly declared: readonly string[];
  /** Persistent names of further devices that the mirror was last seen with. */
  readonly seen: readonly string[];
  readonly former: readonly FormerLeg[];
}

/** A name that may be another device's after a boot. */
export const isVolatile = (path: string): boolean => /^\/dev\/(block\/)?[^/]+$/.test(path);

/** @param before the last plan: it knows devices that no declaration names. */
export function planHiding(
  mirrors: readonly DeclaredMirror[],
  before: readonly HiddenMirror[],
  devices: readonly BlockDevice[],
): HiddenMirror[] {
  const planned = mirrors.map((mirror) => {
    const last = before.find(({ name }) => name === mirror.name);
    return planMirror(mirror, last, devices);
  });
  const stillUp = before.filter(
    ({ name }) =>
      !mirrors.some((mirror) => mirror.name === name) && mirrorDevice(devices, name) !== undefined,
  );
  return [...planned, ...stillUp.map((mirror) => ({ ...mirror, atBoot: false }))];
}

function planMirror(
  mirror: DeclaredMirror,
  last: HiddenMirror | undefined,
  devices: readonly BlockDevice[],
): HiddenMirror {
  const kept = mirror.declaration === null ? (last?.declared ?? []) : [];
  const paths = unique([...kept, ...mirror.devices.map((path) => posix.normalize(path))]);
  const persistent = paths.filter((path) => !isVolatile(path));
  const volatileCount = paths.length - persistent.length;

  const live = mirrorDevice(devices, mirror.name);
  const found = (live === undefined ? [] : membersOf(live, devices))
    .filter((device) => !persistent.some((path) => device.paths.includes(path)))
    .flatMap((device) => persistentPath(device) ?? []);
  const isWhole = live !== undefined && found.length >= volatileCount;
  const seen = unique(isWhole ? found : [...(last?.seen ?? []), ...found]).sort();
  // Once the disks are known, their kernel names are left out: one may be the system disk's at the next boot.
  const declared = seen.length >= volatileCount ? persistent : paths;

  const current = [...declared, ...seen];
  const retired = [...(last?.declared ?? []), ...(last?.seen ?? [])].filter((path) => !isVolatile(path));
  const members = devices.filter((device) => current.some((path) => device.paths.includes(path)));
  const signature = (live === undefined ? members : [live]).map(signatureOf).find(Boolean) ?? null;
  const former = [...(last?.former ?? []), ...retired.map((path) => ({ path, signature: null }))]
    .filter(({ path }) => !current.includes(path))
    .map((leg) => ({ path: leg.path, signature: leg.signature ?? signature }))
    // A mirror without a signature cannot be mistaken.
    .filter((leg) => leg.signature !== null || live === undefined);
  return { name: mirror.name, atBoot: startsAtBoot(mirror), declared, seen, former };
}

/** The legs and the log device of a live mirror. */
export const membersOf = (mirror: BlockDevice, devices: readonly BlockDevice[]): BlockDevice[] =>
  unique(
    devices
      .filter(({ name }) => mirror.below.includes(name))
      .flatMap((device) => {
        const { DM_UUID: uuid = '' } = device.properties;
        if (isInnerUuid(uuid)) return membersOf(device, devices);
        return uuid.startsWith(STAND_IN_UUID) ? [] : device;
      }),
  );

/** Persistent links, the best first. */
const PERSISTENT_LINKS = [
  /^\/dev\/disk\/by-id\/(wwn-|nvme-eui|dm-uuid-|md-uuid-)/,
  /^\/dev\/disk\/by-id\/(?!lvm-pv-uuid)/,
  /^\/dev\/disk\/by-partuuid\//,
];

const persistentPath = ({ paths }: BlockDevice): string | undefined =>
  PERSISTENT_LINKS.flatMap((pattern) => paths.filter((path) => pattern.test(path)).sort())[0];

function signatureOf({ properties }: BlockDevice): Signature | null {
  // A partition has the table's id of its disk, which says nothing of its own content.
  const table = properties['DEVTYPE'] === 'partition' ? [] : ['ID_PART_TABLE_UUID'];
  // The members of one md array or btrfs differ in ID_FS_UUID_SUB.
  const keys = properties['ID_FS_UUID'] === undefined ? table : ['ID_FS_UUID', 'ID_FS_UUID_SUB'];
  const entries = keys.flatMap((key) => (properties[key] === undefined ? [] : [[key, properties[key]]]));
  return entries.length === 0 ? null : Object.fromEntries(entries);
}

/** The devices that are there and that the plan hides for a mirror, with their partitions. */
export function devicesToHide(mirror: HiddenMirror, devices: readonly BlockDevice[]): BlockDevice[] {
  const holds = ({ properties }: BlockDevice, signature: Signature | null): boolean =>
    Object.entries(signature ?? {}).every(([key, value]) => properties[key] === value);
  return devices
    .filter(
      (device) =>
        [...mirror.declared, ...mirror.seen].some((path) => device.paths.includes(path)) ||
        mirror.former.some(({ path, signature }) => device.paths.includes(path) && holds(device, signature)),
    )
    .flatMap((device) => [device, ...partitionsOf(devices, device)]);
}

const unique = <T>(all: readonly T[]): T[] => [...new Set(all)];
