/** The "log device" of a labelled mirror: the copies of its log on its legs. */

import { errorText, sleep, withTimeout } from '@dmlog/base';
import { RegionBitmap } from '@dmlog/bitmap';
import {
  hasLeftSysfs,
  mapperHoldersOf,
  type NamedLeg,
  type SurveyedLeg,
  SYSTEM_ROOTS,
  siblingsOf,
  surveyLine,
} from '@dmlog/block-device/internal';
import { legsIn, parseMirrorLine } from '@dmlog/device-mapper';
import { type AfterFailedFlush, afterFailedFlush, logUuidOf, PERMIT } from '@dmlog/device-mapper/internal';
import {
  COPY_BLOCK_BYTES,
  type EpochStore,
  type Label,
  LogCopies,
  lengthenImage,
  recordForStart,
  UnprovenCopiesError,
  whyNotBehind,
} from '@dmlog/legs/internal';
import { type ImageRecord, readHeader, writeImageRecord } from '@dmlog/log';
import { cachingRecordReader, outdateHeader } from '@dmlog/log/internal';
import { copiesAccess, LegFinder, type TableOf } from '@dmlog/mirrors/internal';
import type { Logger } from '../base/logging.js';
import type { LabelledLegs, Legs, OpenedStore } from './opened-store.js';

/** A witness device that has died is given up after this time, so that it cannot keep a leg from leaving. */
const WITNESS_CHECK_MS = 10_000;
/** Longer than the search for the witness, which may meet another disk that hangs. */
const WITNESS_READ_MS_MAX = 30_000;

/**
 * After a failed write of the log the kernel may write without marks. So the write is retried after this
 * time.
 */
const RETRY_MS = 1000;

/** While the writer of a cluster drops a leg, the copies prove nothing to other nodes. They read again. */
const PROOF_ATTEMPTS = 8;
const PROOF_PAUSE_MS = 250;

export const UNPROVEN = 'a leg is missing, and no witness shows whether the mirror ran on it alone';
export const LAST_RESORT =
  'If a leg is lost for good and there is no witness, reboot, and start the mirror with dmlogctl up --force';

/** Finds and opens the disks that may be legs of the mirror. */
export interface LabelledDisks {
  readonly finder: Pick<LegFinder, 'probe' | 'find' | 'read' | 'labelOf'> &
    Partial<Pick<LegFinder, 'findLabels'>>;
  readonly access: typeof copiesAccess;
}

export interface LabelledStoreInit {
  /** `major:minor` of the anchor. */
  readonly anchor: string;
  readonly mirror: string;
  /** The legs are found through the anchor, as through any log device. */
  readonly legs: Legs;
  /** The mirror's line in its live table. Null: it has none. */
  readonly findLine: () => Promise<string | null>;
  readonly tableOf: TableOf;
  readonly logger?: Logger | undefined;
  /** See `DaemonConfig.assumeUsedDisks`. */
  readonly assumeUsedDisks?: boolean | undefined;
  /** Default: this machine's disks. */
  readonly disks?: LabelledDisks;
}

/** By anchor and mirror. All tables of a mirror write the same copies, and each must know what the last has done. */
const OPEN = new Map<string, LabelledMirror>();

class LabelledMirror implements LabelledLegs {
  users = 0;
  /** Devices of the table whose labels could not be read, since the image was last read. */
  readonly unnamed = new Set<string>();
  /** Like {@link unnamed}, but it stays true after such a device was reported as failed. */
  hasUnnamedLeg = false;
  isUnproven = false;
  leftLegs: readonly string[] = [];
  recordForStart: ImageRecord | null = null;
  /** Kept beside the line, because answers to IN_SYNC read it. */
  afterFailedFlush: AfterFailedFlush | undefined;
  #onFailed: LabelledLegs['onFailed'] = () => {};
  onUnprepared: NonNullable<LabelledLegs['onUnprepared']> = () => {};
  onWriteDue: () => void = () => {};
  readonly copies: LogCopies;
  #witnessTimer: NodeJS.Timeout | undefined;
  #retryTimer: NodeJS.Timeout | undefined;
  /** A device that is being removed shows no table any more, and its log is still to be written. */
  #lastLine = '';
  #isRemoved = false;
  /** Other nodes depend on this node's access to the log, whatever legs its own table has. */
  #isShared = false;
  readonly #finder: LabelledDisks['finder'];
  readonly #readRecord = cachingRecordReader();
  readonly #init: LabelledStoreInit;

  constructor(init: LabelledStoreInit) {
    const { mirror, tableOf, logger, disks } = init;
    this.#init = init;
    this.#finder =
      disks?.finder ??
      new LegFinder(mirror, tableOf, (names) =>
        logger?.error(
          { uuid: logUuidOf(mirror) },
          `DISKS ${names.join(' and ')} ARE LEFT ALONE: they have the same label, as clones or two paths to one disk have. Unplug all but one`,
        ),
      );
    const access = (disks?.access ?? copiesAccess)(mirror, {
      legs: () => this.#readTable(),
      find: (id) => this.#finder.find(id),
      isWritable: true,
    });
    this.copies = new LogCopies({
      ...access,
      assumesUsed: init.assumeUsedDisks === true,
      findLabels: async () => (this.#isShared ? (this.#finder.findLabels?.().catch(() => []) ?? []) : []),
      isAlone: () => !this.#isShared,
      hasUnnamedLeg: () => !this.#isShared && this.hasUnnamedLeg,
      onFailed: (leg, error) => void this.#failed(leg, error),
      onUnprepared: (legs, regions) => this.onUnprepared(legs, regions),
    });
  }

  get onFailed(): LabelledLegs['onFailed'] {
    return this.#onFailed;
  }

  /** An unnamed device has failed. It must leave even if it works again: the record may take it for another leg. */
  set onFailed(notify: LabelledLegs['onFailed']) {
    const unnamed = [...this.unnamed];
    this.#onFailed = notify;
    this.unnamed.clear();
    for (const deviceNumber of unnamed) notify(deviceNumber);
  }

  get failedLegs(): string[] {
    return this.copies.failedLegs;
  }

  /** Other tables would fail the writes, or let them pass. */
  get isAheadOfLeg(): boolean {
    return this.copies.isAheadOfLeg && (this.afterFailedFlush ?? 'holds') === 'holds';
  }

  retryFailed(): void {
    this.copies.retryFailed();
  }

  get members(): string[] | null {
    return this.copies.members;
  }

  get isSettled(): boolean {
    return this.copies.isSettled;
  }

  get hasDurableMarks(): boolean {
    // The device is being removed, so its writes have ended. Each had its FLUSH, as clusters have `handle_errors`.
    if (this.#isShared && this.#isRemoved) return true;
    return (
      parseMirrorLine(this.#lastLine)?.log.integratedFlush === true && this.afterFailedFlush !== 'writes'
    );
  }

  /** A cluster may have cleaned a region while this node had no daemon, but that region stays written. */
  async findMarkable(regionCount?: number): Promise<RegionBitmap | null> {
    const { copies } = this;
    // A read after the last user's close would leave the disks open.
    for (let attempt = 1; this.users > 0; attempt++) {
      try {
        // One read misses a region that the writer cleans between its two bitmaps. The next keeps what this one saw.
        await copies.read();
        if (!this.hasDurableMarks) return null;
        await copies.read();
        if (await copies.isProven()) return this.#written(regionCount);
      } catch {
        // The witness is ahead of the labels just read if the writer is changing the epoch.
      }
      if (attempt === PROOF_ATTEMPTS) break;
      await sleep(PROOF_PAUSE_MS);
    }
    return null;
  }

  /** Reads twice, as {@link findMarkable} does. */
  async findWritten(regionCount: number): Promise<RegionBitmap | null> {
    try {
      for (let reads = 0; reads < 2 && this.users > 0; reads++) await this.copies.read();
      return this.#written(regionCount);
    } catch {
      await sleep(RETRY_MS);
      return null;
    }
  }

  readonly findPermit = async (): Promise<string | null> =>
    parseMirrorLine((await this.#findLine()) ?? '')?.log.permit?.slice(PERMIT.length) ?? null;

  readonly look = (deviceNumber: string): Promise<NamedLeg> => this.#finder.probe(deviceNumber);

  readonly find: LabelledLegs['find'] = async ({ identity, deviceNumber }) =>
    identity === null ? null : this.#finder.find(identity, deviceNumber);

  readonly whyNotLeg: LabelledLegs['whyNotLeg'] = async ({ candidate, source }) => {
    const [own, other] = await Promise.all(
      [source, candidate].map(({ deviceNumber }) => this.#labelOn(deviceNumber)),
    );
    return whyNotBehind(own as Label, other as Label);
  };

  /** Lets later reads find the legs that only the next table has. A scan skips them, as they are in use. */
  async lookAtNextTable(): Promise<void> {
    const live = legsIn(this.#lastLine).map(({ device }) => device);
    await Promise.allSettled((await this.#heldNumbers()).filter((one) => !live.includes(one)).map(this.look));
  }

  readonly findLog: LabelledLegs['findLog'] = async () => {
    await this.lookAtNextTable();
    return this.copies.findLog().catch((error: Error) => {
      const { mirror, logger } = this.#init;
      const wasUnproven = this.isUnproven;
      this.isUnproven = this.lacksProof(error);
      if (this.isUnproven && !wasUnproven)
        logger?.error({ uuid: logUuidOf(mirror) }, `I/O waits, because ${UNPROVEN}. ${LAST_RESORT}`);
      throw error;
    });
  };

  readonly findSources: LabelledLegs['findSources'] = async () => (await this.findLog()).sources;

  readonly readRecord: LabelledLegs['readRecord'] = () => this.copies.readRecord();

  readonly recordWrittenOn: LabelledLegs['recordWrittenOn'] = (leg, from, to) =>
    this.copies.recordWrittenOn(leg, from, to);

  readonly requireWrittenOn: LabelledLegs['requireWrittenOn'] = (leg, from, to) =>
    this.copies.requireWrittenOn(leg, from, to);

  readonly isProven: LabelledLegs['isProven'] = async () => {
    const isProven = await this.copies.isProven();
    if (!isProven) await this.lookAtNextTable();
    return isProven;
  };

  lacksProof(error: Error): boolean {
    return error instanceof UnprovenCopiesError && !this.#isRemoved;
  }

  readonly hasBetterFirst: LabelledLegs['hasBetterFirst'] = (legs) => this.copies.hasBetterFirst(legs);

  keepEpochs(store: EpochStore): void {
    this.copies.known.store ??= store;
  }

  shareEpochs(store: EpochStore, isInUse = true): void {
    if (this.#isShared && !isInUse) return;
    this.copies.known.store = store;
    this.#isShared = true;
  }

  offsetOf(identity: string): number {
    return this.#finder.labelOf(identity)?.dataOffsetSectors ?? 0;
  }

  unwritten(regionCount?: number): RegionBitmap | null {
    const written = this.#written(regionCount);
    if (written === null) return null;
    const unwritten = new RegionBitmap(written.regionCount);
    unwritten.fill(true);
    unwritten.andNot(written);
    return unwritten;
  }

  lastWritten(regionCount: number): RegionBitmap | null {
    return this.#written(regionCount, this.copies.lastWritten);
  }

  /** During a growth, tables have another count of regions than the log. */
  #written(regionCount?: number, written = this.copies.written): RegionBitmap | null {
    if (written === null || regionCount === undefined || regionCount === written.regionCount) return written;
    const resized = new RegionBitmap(regionCount);
    resized.load(written.bytes);
    return resized;
  }

  /** A disk whose label was never read fails all I/O, as a pulled one does. The record tells which leg it was. */
  async survey(): Promise<SurveyedLeg[] | null> {
    const line = await this.#findLine();
    const unknown = { identity: null, sequence: null, name: '', isStandIn: false, isPulled: true };
    const probe = (deviceNumber: string): Promise<NamedLeg> =>
      this.look(deviceNumber).catch(() => {
        this.unnamed.add(deviceNumber);
        this.hasUnnamedLeg = true;
        return { ...unknown, deviceNumber };
      });
    return line === null ? null : surveyLine(line, probe);
  }

  async isFirstPulled(): Promise<boolean> {
    const line = await this.#findLine().catch(() => undefined);
    const [first] = legsIn(line ?? '');
    return first === undefined ? line === null : hasLeftSysfs(first.device);
  }

  async write(
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    isMarked: (region: number) => boolean,
  ): Promise<void> {
    clearTimeout(this.#retryTimer);
    try {
      const record = this.#readRecord(image);
      if (record !== null) {
        // A shorter table would cut off the bits of the record that it has read.
        if (readHeader(image).regionCount < record.regionCount) throw new Error('the mirror has grown');
        if (record.targetSectors !== this.copies.sectors) await this.copies.growTo(record.targetSectors);
        return await this.copies.write(image, runs, count, isMarked);
      }
      const first = (await this.survey())?.[0]?.identity ?? null;
      if (first === null) throw new Error('the label of the first leg cannot be read');
      await this.copies.writeWithoutRecord(image, first, Math.floor(Date.now() / 1000));
    } catch (error) {
      if (this.users > 0) this.#retryTimer = setTimeout(() => this.onWriteDue(), RETRY_MS).unref();
      throw error;
    }
  }

  /** Starts to poll the witness device. */
  watchWitness(): void {
    if (this.#witnessTimer === undefined) this.#pollLater();
  }

  close(): void {
    clearTimeout(this.#witnessTimer);
    clearTimeout(this.#retryTimer);
    void this.copies.close();
  }

  #pollLater(): void {
    if (this.users === 0) return;
    this.#witnessTimer = setTimeout(async () => {
      const hasChanged = await this.copies.checkWitness((read) => withTimeout(read, WITNESS_READ_MS_MAX));
      if (hasChanged && this.users > 0) this.onWriteDue();
      this.#pollLater();
    }, WITNESS_CHECK_MS);
    this.#witnessTimer.unref();
  }

  async #labelOn(deviceNumber: string): Promise<Label> {
    const label = await this.#finder.read(deviceNumber);
    if (label === null || label === 'other') throw new Error(`the label of ${deviceNumber} cannot be read`);
    return label;
  }

  async #findLine(): Promise<string | null> {
    const line = await this.#init.findLine();
    this.#lastLine = line ?? this.#lastLine;
    const mirror = parseMirrorLine(this.#lastLine);
    this.afterFailedFlush = mirror === null ? undefined : afterFailedFlush(mirror);
    this.#isRemoved = line === null;
    return line;
  }

  async #numbers(): Promise<string[]> {
    const line = (await this.#findLine()) ?? this.#lastLine;
    // A node may have to read the log during the removal, and has not seen its last table. sysfs still has the legs.
    const held = line === '' || (this.#isShared && this.#isRemoved) ? await this.#heldNumbers() : [];
    return [...new Set([...(line === '' ? [] : legsIn(line).map(({ device }) => device)), ...held])];
  }

  /** The legs of the live table and of the inactive one. */
  #heldNumbers(): Promise<string[]> {
    return siblingsOf(this.#init.anchor, SYSTEM_ROOTS, { skipsPulled: true }).catch(() => []);
  }

  /** A disk may have got another label since it was last in a table. */
  async #readTable(): Promise<string[]> {
    const numbers = await this.#numbers();
    const labels = await Promise.all(numbers.map((number) => this.#finder.read(number)));
    const legs = numbers.filter((_, i) => labels[i] !== null);
    await Promise.allSettled(legs.map(this.look));
    return legs;
  }

  async #failed(leg: string, error: unknown): Promise<void> {
    const { mirror, logger } = this.#init;
    const legs = (await this.survey().catch(() => null)) ?? [];
    const found =
      legs.find(({ identity }) => identity === leg) ??
      legs.find(({ isPulled }) => isPulled) ??
      (await this.#findUnjoined(legs));
    if (found === undefined) return;
    logger?.warn(
      { uuid: logUuidOf(mirror), leg: found.name || found.deviceNumber },
      `a leg does not take its copy of the log, and counts as failed: ${errorText(error)}`,
    );
    this.onFailed(found.deviceNumber);
  }

  /** A former leg that was added again, and could not be read then, is on record under its former id. */
  async #findUnjoined(legs: readonly SurveyedLeg[]): Promise<SurveyedLeg | undefined> {
    const labels = await Promise.all(legs.map(({ deviceNumber }) => this.#finder.read(deviceNumber)));
    return legs[labels.findIndex((label) => label !== 'other' && label?.epoch === 0)];
  }
}

export async function openLabelledStore(init: LabelledStoreInit): Promise<OpenedStore> {
  const { anchor, legs } = init;
  const held = init.disks !== undefined || (await mapperHoldersOf(anchor)).length > 0;
  const key = `${anchor} ${init.mirror}`;
  const mirror = OPEN.get(key) ?? new LabelledMirror(init);
  const { copies } = mirror;
  OPEN.set(key, mirror);
  mirror.users++;
  let isClosed = false;
  const read = async (target: Uint8Array, sectors = 0): Promise<void> => {
    mirror.unnamed.clear();
    mirror.hasUnnamedLeg = mirror.isUnproven = false;
    const log = await copies.read().catch(async (error: unknown) => {
      mirror.isUnproven = error instanceof UnprovenCopiesError;
      if (mirror.isUnproven) await mirror.lookAtNextTable();
      throw error;
    });
    const { image, isSteady, label, record } = log;
    mirror.recordForStart = recordForStart(log, Math.floor(Date.now() / 1000));
    mirror.leftLegs = label.legs.flatMap(({ id, state }) => (state === 'member' ? [] : id));
    if (label.witnessDevice !== null) mirror.watchWitness();
    target.fill(0, image.byteLength).set(image.subarray(0, target.byteLength));
    // The first write of a longer table makes this true. A cluster decides by the record whether it grows.
    const grows = sectors > record.targetSectors;
    if (grows) lengthenImage(target, sectors, (region) => copies.written?.get(region) !== false);
    if (grows && !label.isClustered)
      writeImageRecord(target, {
        ...record,
        targetSectors: sectors,
        regionCount: readHeader(target).regionCount,
      });
    // A read must not write, as another node may be the writer. An outdated header makes the log write.
    if (!isSteady || grows) outdateHeader(target);
  };
  const { compare: _compare, ...others } = legs;
  return {
    store: {
      deviceNumber: anchor,
      labelled: mirror,
      readImage: (image, done, sectors) => void read(image, sectors).then(() => done(null), done),
      writeRuns: (image, runs, count, done, isMarked = () => false) =>
        void mirror.write(image, runs, count, isMarked).then(() => done(null), done),
      close: () => {
        if (isClosed) return;
        isClosed = true;
        if (--mirror.users > 0) return;
        OPEN.delete(key);
        mirror.close();
      },
    },
    legs: { ...others, survey: () => mirror.survey() },
    kernelName: anchor,
    held,
    sizeBytes: Number.MAX_SAFE_INTEGER,
    logicalBlockBytes: COPY_BLOCK_BYTES,
    blockBytes: COPY_BLOCK_BYTES,
  };
}
