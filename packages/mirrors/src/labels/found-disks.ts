/** The labelled disks that a command finds, and what it may do with each. */

import { compareText, forEachLimited } from '@dmlog/base';
import { nodePathsOf } from '@dmlog/block-device';
import { isWitness, type Label, LogCopies, sortLabels } from '@dmlog/legs/internal';
import type { ImageRecord } from '@dmlog/log';
import type { MirrorEnvironment } from '../environment/environment.js';
import { copiesAccess } from './disks.js';
import { type BlockDevice, liesOnMirror, tablesBy, topDevices, tryLabelOf } from './scan.js';

export interface FoundDisk extends BlockDevice {
  readonly path: string;
  readonly label: Label;
}

export interface Scan {
  readonly disks: readonly FoundDisk[];
  /** A sentence for each disk whose label is damaged or newer. Its mirror is unknown. */
  readonly unusable: readonly string[];
}

export const DAMAGED_LABEL = 'has a damaged label';
export const newerLabel = (version: number): string =>
  `has a label of version ${version}, which a newer dmlog has written`;

/** Reads the label of every disk that is not in use by device-mapper or md. */
export async function scanDisks(environment: MirrorEnvironment): Promise<Scan> {
  const disks: FoundDisk[] = [];
  const unusable: string[] = [];
  await forEachLimited(await topDevices(), async (device) => {
    const { deviceNumber } = device;
    if (await liesOnMirror(deviceNumber, tablesBy(environment.dmsetup))) return;
    const reading = await tryLabelOf(deviceNumber);
    const path = await pathOf(device);
    if (reading?.kind === 'label') disks.push({ ...device, path, label: reading.label });
    else if (reading?.kind === 'damaged') unusable.push(`${path} ${DAMAGED_LABEL}`);
    else if (reading?.kind === 'newer') unusable.push(`${path} ${newerLabel(reading.version)}`);
  });
  return { disks: disks.sort((a, b) => compareText(a.path, b.path)), unusable: unusable.sort() };
}

export const pathsOf = (disks: readonly FoundDisk[]): string => disks.map(({ path }) => path).join(' and ');

/** The disks of one mirror. */
export class MirrorDisks {
  readonly all: readonly FoundDisk[];
  /** One for each leg that is there. */
  readonly legs: readonly FoundDisk[];
  /** Its label has the history of all {@link legs}. Null: there is none, or their histories have diverged. */
  readonly newest: FoundDisk | null;
  readonly witness: FoundDisk | null;
  readonly #mirror: string;
  readonly #old: readonly FoundDisk[];
  readonly #twins: readonly FoundDisk[];

  constructor(mirror: string, disks: readonly FoundDisk[]) {
    this.#mirror = mirror;
    this.all = disks.filter(({ label }) => label.mirror === mirror);
    const { usable, newest, old, twins } = sortLabels(this.all.filter(({ label }) => !isWitness(label)));
    const witnesses = this.all.filter(({ label }) => isWitness(label));
    this.legs = usable;
    this.newest = newest;
    this.witness = witnesses.length === 1 ? (witnesses[0] ?? null) : null;
    this.#old = old;
    this.#twins = witnesses.length > 1 ? [...twins, ...witnesses] : twins;
  }

  get isSplit(): boolean {
    return this.newest === null && this.legs.some(({ label }) => label.epoch > 0);
  }

  /** Calls `use` with the copies of the log on these legs, and closes them afterwards. */
  async withCopies<Result>(
    { legs = this.legs, isWritable }: { readonly legs?: readonly FoundDisk[]; readonly isWritable: boolean },
    use: (copies: LogCopies) => Promise<Result>,
  ): Promise<Result> {
    const reachable = this.witness === null ? legs : [...legs, this.witness];
    const copies = new LogCopies(
      copiesAccess(this.#mirror, {
        legs: async () => legs.map(({ deviceNumber }) => deviceNumber),
        find: async (id) => reachable.find(({ label }) => label.leg === id)?.deviceNumber ?? null,
        isWritable,
      }),
      // The newest leg may have gone since the scan.
      sortLabels(legs).newest?.label,
    );
    return use(copies).finally(() => copies.close());
  }

  /** The disks that have a label of the mirror but are not its legs, each with a description. */
  nonMembers(record: ImageRecord | null): Map<FoundDisk, string> {
    const found = new Map<FoundDisk, string>();
    const isLeg = ({ label }: FoundDisk): boolean => record?.legs.includes(label.leg) !== false;
    for (const disk of this.#old) found.set(disk, 'an old copy of a leg');
    for (const disk of this.#twins) found.set(disk, this.#twinText(disk));
    for (const disk of this.all)
      if (!isWitness(disk.label) && !isLeg(disk))
        found.set(
          disk,
          disk.label.epoch === 0 ? 'a new leg that was never added' : 'a leg that was removed or replaced',
        );
    return found;
  }

  #twinText(disk: FoundDisk): string {
    const others = this.#twins.filter((other) => other !== disk && other.label.leg === disk.label.leg);
    const ids = new Set([disk, ...others].map(({ identity }) => identity));
    if (ids.has(null)) return `a clone of ${pathsOf(others)}, or another path to it`;
    return ids.size === 1
      ? `another path to ${pathsOf(others)}, without a multipath device`
      : `a clone of ${pathsOf(others)}, or its original`;
  }
}

async function pathOf({ deviceNumber, name }: BlockDevice): Promise<string> {
  const [path = deviceNumber] = await nodePathsOf(deviceNumber).catch(() => []);
  return /^\/dev\/dm-\d+$/.test(path) ? `/dev/mapper/${name}` : path;
}
