/** The copies of one log that a command finds, and how it writes them while no table does. */

import { alignedBuffer } from '@dmlog/block-device';
import {
  absentOf,
  COPY_BLOCK_BYTES,
  doubtOf,
  ImageContent,
  type Label,
  LOG_DEVICES_MAX,
  LogCopies,
  newestRoster,
  type Roster,
  sortLabels,
} from '@dmlog/legs/internal';
import { imageBytes } from '@dmlog/log';
import type { ImageSource } from '../devices/image-source.js';
import { distrustLog, type OpenLog, writeRecord } from '../devices/log-head.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { tablesBy } from '../labels/scan.js';
import { type CopyDevice, copyFinder, logDevicesAccess, readCopies } from './copy-devices.js';

export class CopySet {
  readonly id: string;
  /** The newest label. Null: no device has had the log, or their histories have diverged. */
  readonly label: Label | null;
  /** The members that are there. Each has all of the log, unless there is a {@link doubt}. */
  readonly current: readonly CopyDevice[];
  /** The current devices, then the others of the roster. */
  readonly devices: readonly CopyDevice[];
  readonly roster: Roster;
  /** Some device has had the log. */
  readonly hasLog: boolean;

  constructor(id: string, found: readonly CopyDevice[]) {
    const { newest, usable } = sortLabels(found);
    const label = newest?.label ?? null;
    const members = label === null ? [] : absentOf(label, []);
    this.id = id;
    this.label = label;
    this.hasLog = found.some((copy) => copy.label.epoch > 0);
    this.roster = newestRoster(found.map(({ roster }) => roster)) ?? { sequence: 0, ids: members };
    this.current = usable.filter(
      (copy) => members.includes(idOf(copy)) && copy.label.tags[0] === label?.tags[0],
    );
    const others = usable.filter(
      (copy) => !this.current.includes(copy) && this.roster.ids.includes(idOf(copy)),
    );
    this.devices = [...this.current, ...others];
  }

  /** Begins with these devices, and searches all others for members that are not among them. */
  static async find(
    id: string,
    first: readonly CopyDevice[],
    { dmsetup }: MirrorEnvironment,
  ): Promise<CopySet> {
    const finder = copyFinder(id, tablesBy(dmsetup), () => {});
    const found = [...first];
    const tried = found.map(idOf);
    for (let round = 0; round < 2 * LOG_DEVICES_MAX; round++) {
      const { label } = new CopySet(id, found);
      const [member] = label === null ? [] : absentOf(label, tried);
      if (member === undefined) break;
      tried.push(member);
      const number = await finder.find(member);
      if (number !== null) found.push(...(await readCopies(id, [number])));
    }
    return new CopySet(id, found);
  }

  get lacksMember(): boolean {
    return this.label !== null && absentOf(this.label, this.devices.map(idOf)).length > 0;
  }

  /** The ids of the roster that have no current copy here. */
  get missing(): string[] {
    return this.roster.ids.filter((id) => !this.current.some((copy) => idOf(copy) === id));
  }

  /** Why no log may be founded on {@link current}, or null (rule: a lone leg needs a witness). */
  async doubt(): Promise<string | null> {
    const { label } = this;
    if (label === null) return 'its log devices have diverged, or two have the same label';
    const copies = this.#open(false);
    const witness = await copies.witnessOf(label).finally(() => copies.close());
    const doubt = doubtOf(label, this.devices.map(idOf), witness);
    if (doubt === 'overtaken' || this.current.length === 0)
      return 'the available log devices have an outdated copy of its log';
    return doubt && 'one of its log devices is missing, and may have a newer log than the others';
  }

  /**
   * Makes this machine the witness, and outdates earlier clones. Never rejects: the daemon will handle the
   * same failure.
   */
  async beginEpoch(): Promise<void> {
    const copies = this.#open(true);
    await copies.beginEpoch({}).catch(() => {});
    await copies.close();
  }

  /** The same environment for a start, whose changes of the log go to all copies. */
  wrapEnvironment(environment: MirrorEnvironment): MirrorEnvironment {
    const { openLogDevice } = environment;
    const numbers = this.devices.map(({ deviceNumber }) => deviceNumber);
    const openAll = (open: NonNullable<typeof openLogDevice>, options: { writable: boolean }) =>
      onAll(numbers.map((number) => () => open(number, options)));
    return {
      ...environment,
      writeRecord: (device, record) => writeRecord(device, record, this.#asLog(0)),
      distrustLog: (device, record) => distrustLog(device, record, this.#asLog(record.regionCount)),
      ...(openLogDevice && { openLogDevice: (_, options) => openAll(openLogDevice, options) }),
    };
  }

  #asLog(regionCount: number): OpenLog {
    return async () => {
      const copies = this.#open(true, imageBytes(regionCount, COPY_BLOCK_BYTES));
      return {
        logicalBlockBytes: COPY_BLOCK_BYTES,
        readHead: async (image, length) => image.set((await copies.read()).image.subarray(0, length)),
        writeHead: (image, length) => copies.write(image, [0, length], 1),
        close: () => copies.close(),
      };
    };
  }

  #open(isWritable: boolean, bytes = 0): LogCopies {
    const { devices } = this;
    return new LogCopies(
      logDevicesAccess(this.id, {
        numbers: () => devices.map(({ deviceNumber }) => deviceNumber),
        find: async (id) => devices.find((copy) => idOf(copy) === id)?.deviceNumber ?? null,
        wanted: (label) => absentOf(label, []),
        roster: () => null,
        contentOn: (disk) => ImageContent.on(disk, bytes, alignedBuffer),
        isWritable,
      }),
    );
  }
}

export const idOf = ({ label }: CopyDevice): string => label.leg;

/** For the findings behind the image: reads the first device, and writes all. */
async function onAll(opens: readonly (() => Promise<ImageSource>)[]): Promise<ImageSource> {
  const all: ImageSource[] = [];
  const close = async (): Promise<void> => void (await Promise.allSettled(all.map((one) => one.close())));
  try {
    for (const open of opens) all.push(await open());
  } catch (error) {
    await close();
    throw error;
  }
  return {
    ...(all[0] as ImageSource),
    sizeBytes: Math.min(...all.map(({ sizeBytes }) => sizeBytes)),
    write: async (bytes, position) => {
      for (const one of all) await one.write(bytes, position);
    },
    close,
  };
}
