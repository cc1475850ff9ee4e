import { listDirectory, mapperDirectories, readAttribute } from '@dmlog/block-device/internal';
import { legsIn, parseMirrorLine } from '@dmlog/device-mapper';
import { uuidsOf } from '@dmlog/device-mapper/internal';
import { hidesFailures } from './mirror-events.js';

/** The lines of a device's live table, by the device's number. Must not need the daemon's answer. */
export type ReadTable = (deviceNumber: string) => Promise<readonly string[]>;

/** Device numbers of a mirror and of the legs in its live table. */
export interface MirrorDevices {
  readonly device: string;
  readonly legs: readonly string[];
  /** The table lacks `handle_errors`. */
  readonly hidesFailures: boolean;
}

/** A log may have no live table for long. Only one in this many calls searches all devices for it. */
const CALLS_PER_SEARCH = 5;

const legsOf = (line: string): string[] => [...new Set(legsIn(line).map(({ device }) => device))];

/** Finds the legs of mirrors by the uuids of their logs. A log in memory has no device that leads to them. */
export class MirrorTables {
  readonly #read: ReadTable;
  readonly #sysfsRoot: string;
  /** The number of each mirror's device. Null: the last search did not find it. */
  #devices = new Map<string, string | null>();
  #calls = 0;

  constructor(read: ReadTable, sysfsRoot: string) {
    this.#read = read;
    this.#sysfsRoot = sysfsRoot;
  }

  /** By uuid. A log without a live table has no entry. */
  async find(uuids: readonly string[]): Promise<Map<string, MirrorDevices>> {
    const isDue = this.#calls++ % CALLS_PER_SEARCH === 0;
    if (uuids.some((uuid) => !this.#devices.has(uuid) || (isDue && this.#devices.get(uuid) === null)))
      await this.#search(uuids);
    const found = new Map<string, MirrorDevices>();
    for (const uuid of uuids) {
      const device = this.#devices.get(uuid);
      if (device == null) continue;
      const line = (await this.#lines(device)).find((text) => parseMirrorLine(text)?.log.uuid === uuid);
      if (line === undefined) this.#devices.delete(uuid);
      else found.set(uuid, { device, legs: legsOf(line), hidesFailures: hidesFailures([line]) });
    }
    return found;
  }

  async #search(uuids: readonly string[]): Promise<void> {
    const devices = new Map<string, string | null>(uuids.map((uuid) => [uuid, null]));
    for (const directory of await mapperDirectories(this.#sysfsRoot)) {
      // A mirror has two devices below it. The table of an encrypted device, which has one, holds its key.
      if ((await listDirectory(`${directory}/slaves`)).length < 2) continue;
      const device = await readAttribute(`${directory}/dev`);
      if (device !== null) for (const uuid of uuidsOf(await this.#lines(device))) devices.set(uuid, device);
    }
    this.#devices = devices;
  }

  /** A device may be removed at any moment. */
  #lines(device: string): Promise<readonly string[]> {
    return this.#read(device).catch(() => []);
  }
}
