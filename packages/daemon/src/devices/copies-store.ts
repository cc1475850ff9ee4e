/** The "log device" of a bare mirror that has several: the copies of its log on them. */

import { errorText, POLL_MS } from '@dmlog/base';
import { alignedBuffer } from '@dmlog/block-device';
import { findLeg, mapperHoldersOf } from '@dmlog/block-device/internal';
import type { LogCopyStatus } from '@dmlog/control/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { anchoredDevices, loadAndResume, logAnchorLines } from '@dmlog/device-mapper/internal';
import { COPY_BLOCK_BYTES, CopyTracker, IMAGE_AT, ImageContent, LogCopies } from '@dmlog/legs/internal';
import { outdateHeader } from '@dmlog/log/internal';
import {
  type CopyDevice,
  copyFinder,
  type LegFinder,
  logDevicesAccess,
  readCopies,
  type TableOf,
  withCopyDisk,
} from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import type { Legs, LogDevices, OpenedStore } from './opened-store.js';

export interface CopiesStoreInit {
  /** `major:minor` of the anchor, and its device-mapper name. */
  readonly anchor: string;
  readonly anchorName: string;
  /** The id that all labels of these log devices share. */
  readonly id: string;
  readonly legs: Legs;
  readonly tableOf: TableOf;
  readonly dmsetup: Dmsetup;
  readonly logger?: Logger | undefined;
}

/** By anchor and id. All tables of a mirror write the same copies. */
const OPEN = new Map<string, CopiedLog>();

class CopiedLog implements LogDevices {
  users = 0;
  onLook: () => void = () => {};
  mayHaveSecond = (): boolean => true;
  readonly roll = new CopyTracker();
  readonly copies: LogCopies;
  /** Resolves after the first poll, or rejects if the anchor's table cannot be read. */
  readonly ready: Promise<void>;
  /** The size of the longest image that a table has read or written. */
  bytes = 0;
  /** The devices that could be read at the last poll, the current ones first. */
  present: readonly CopyDevice[] = [];
  /** What was last known of each device. */
  #statuses = new Map<string, LogCopyStatus>();
  readonly #finder: LegFinder;
  readonly #init: CopiesStoreInit;
  #anchored: readonly string[] = [];
  #timer: NodeJS.Timeout | undefined;
  #polls: Promise<void>;

  constructor(init: CopiesStoreInit) {
    const { id, anchor, tableOf, logger } = init;
    this.#init = init;
    this.#finder = copyFinder(id, tableOf, (names) =>
      logger?.error(
        { device: anchor },
        `LOG DEVICES ${names.join(' and ')} ARE LEFT ALONE: they have the same label, as clones or two paths to one disk have. Unplug all but one`,
      ),
    );
    const access = logDevicesAccess(id, {
      numbers: () => this.numbers,
      find: (copy) => this.#find(copy),
      wanted: (label) =>
        label.legs.length > 1 || this.mayHaveSecond() ? this.roll.wanted(label) : [label.leg],
      roster: () => this.roll.roster,
      contentOn: async (disk, label) => {
        if (!this.roll.isCurrent(label)) throw new Error(`${disk.name} has an outdated copy of the log`);
        return ImageContent.on(disk, this.bytes, alignedBuffer);
      },
      isWritable: true,
    });
    this.copies = new LogCopies({ ...access, onFailed: (copy, error) => this.#failed(copy, error) });
    this.ready = tableOf(anchor).then((lines) => {
      this.#anchored = lines;
      return this.#read([]);
    });
    this.#polls = this.ready.catch(() => {});
    this.#pollIn(0);
  }

  get statuses(): LogCopyStatus[] {
    return [...this.#statuses.values()];
  }

  get numbers(): string[] {
    return [
      ...new Set([...anchoredDevices(this.#anchored), ...this.present.map((copy) => copy.deviceNumber)]),
    ];
  }

  close(): void {
    clearTimeout(this.#timer);
    void this.copies.close();
  }

  async #find(id: string): Promise<string | null> {
    const known = this.present.find(({ label }) => label.leg === id);
    return known?.deviceNumber ?? this.#finder.find(id, this.#statuses.get(id)?.deviceNumber ?? null);
  }

  #failed(id: string, error: unknown): void {
    this.roll.failed(id, performance.now());
    this.#init.logger?.warn(
      { device: this.#statuses.get(id)?.name || id },
      `a log device does not take the log, which goes on with its other copies: ${errorText(error)}`,
    );
    this.#pollIn(0);
  }

  /**
   * An idle log would not notice a dead device, and other nodes change the labels. Polls run one at a time, so a
   * device that hangs gets only one read.
   */
  #pollIn(milliseconds: number): void {
    clearTimeout(this.#timer);
    const poll = async (): Promise<void> => {
      if (this.users === 0) return;
      await this.#poll().catch((error: unknown) =>
        this.#init.logger?.warn(
          { device: this.#init.anchor, err: error },
          'the log devices cannot be probed',
        ),
      );
      if (this.users > 0) this.#pollIn(POLL_MS.idle);
    };
    this.#timer = setTimeout(() => {
      this.#polls = this.#polls.then(poll);
    }, milliseconds).unref();
  }

  async #poll(): Promise<void> {
    await this.#read([]);
    const absent = this.roll.ids.filter((id) => !this.present.some(({ label }) => label.leg === id));
    const found = (await Promise.all(absent.map((id) => this.#find(id)))).filter((number) => number !== null);
    if (found.length > 0) await this.#read(found);
    await this.#holdDevices();
  }

  async #read(found: readonly string[]): Promise<void> {
    const { roll } = this;
    const copies = await readCopies(this.#init.id, [...new Set([...this.numbers, ...found])]);
    const names = await Promise.all(
      copies.map(({ deviceNumber }) => findLeg(deviceNumber).catch(() => null)),
    );
    const before = roll.settled;
    roll.update(copies, performance.now());
    const statuses = roll.ids.map((id): LogCopyStatus => {
      const [last, state] = [this.#statuses.get(id), roll.stateOf(id)];
      const at = copies.findIndex(({ label }) => label.leg === id);
      const name = names[at]?.name ?? last?.name ?? '';
      const deviceNumber = copies[at]?.deviceNumber ?? last?.deviceNumber ?? null;
      const since = state === 'current' ? null : (last?.since ?? new Date().toISOString());
      return { id, name, deviceNumber, state, since };
    });
    this.#statuses = new Map(statuses.map((status) => [status.id, status]));
    const withState = (isCurrent: boolean): CopyDevice[] =>
      statuses
        .filter(({ state }) => (state === 'current') === isCurrent)
        .flatMap(({ id }) => copies.filter(({ label }) => label.leg === id));
    this.present = [...withState(true), ...withState(false)];
    // The next write reopens the devices as they are now. A former writer releases them.
    if (roll.isDue || roll.settled !== before) void this.copies.close();
    if (this.users > 0) this.onLook();
  }

  /**
   * The anchor releases dead devices, so that they can be unplugged. It holds the others against overwriting.
   */
  async #holdDevices(): Promise<void> {
    const { anchorName, dmsetup } = this.#init;
    const lines = logAnchorLines(this.present);
    if (this.users === 0 || lines.length === 0 || lines.join() === this.#anchored.join()) return;
    await loadAndResume(dmsetup, { name: anchorName, readOnly: false }, lines);
    this.#anchored = lines;
  }
}

export async function openCopiesStore(init: CopiesStoreInit): Promise<OpenedStore> {
  const { anchor, legs } = init;
  const held = (await mapperHoldersOf(anchor)).length > 0;
  const key = `${anchor} ${init.id}`;
  const log = OPEN.get(key) ?? new CopiedLog(init);
  OPEN.set(key, log);
  log.users++;
  let isClosed = false;
  const close = (): void => {
    if (isClosed) return;
    isClosed = true;
    if (--log.users > 0) return;
    OPEN.delete(key);
    log.close();
  };
  await log.ready.catch((error: unknown) => {
    close();
    throw error;
  });
  const read = async (target: Uint8Array): Promise<void> => {
    log.bytes = Math.max(log.bytes, target.byteLength);
    const { image, isSteady } = await log.copies.read();
    target.set(image.subarray(0, target.byteLength));
    // A read must not write, as another node may be the writer. An outdated header makes the log write.
    if (!isSteady) outdateHeader(target);
  };
  const readHead = async (head: Uint8Array): Promise<void> => {
    const [first] = log.present;
    if (first === undefined || log.roll.stateOf(first.label.leg) !== 'current') throw new Error('no copy');
    await withCopyDisk(first, (disk) => disk.read(head, IMAGE_AT), false);
  };
  return {
    store: {
      deviceNumber: anchor,
      devices: log,
      readImage: (image, done) => void read(image).then(() => done(null), done),
      readAgain: (head, done) => void readHead(head).then(() => done(null), done),
      writeRuns: (image, runs, count, done) => {
        log.bytes = Math.max(log.bytes, image.byteLength);
        log.copies.write(image, runs, count).then(() => done(null), done);
      },
      close,
    },
    legs,
    kernelName: anchor,
    held,
    sizeBytes: Math.min(Number.MAX_SAFE_INTEGER, ...log.present.map(({ roomBytes }) => roomBytes)),
    logicalBlockBytes: COPY_BLOCK_BYTES,
    blockBytes: COPY_BLOCK_BYTES,
  };
}
