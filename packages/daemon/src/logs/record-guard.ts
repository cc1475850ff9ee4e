import { parseJson, SECTOR_BYTES } from '@dmlog/base';
import { readImageRecord, writeImageRecord } from '@dmlog/log';
import { RECORD_OFFSET, stopTrackingLegs } from '@dmlog/log/internal';
import * as z from 'zod';
import type { ImageStore, LogDevices } from '../devices/opened-store.js';
import type { RuntimeRecord } from '../state/runtime-record.js';

type Done = (error: Error | null) => void;

const KeptSector = z.object({ sector: z.base64() });

interface RecordGuardInit {
  readonly store: ImageStore;
  /** The table was in use before this process. Otherwise its start decides about an image that cannot be read. */
  readonly isInherited: boolean;
  /** The log has its runtime state, and has met no failure that the record would have to name. */
  readonly isUnharmed: () => boolean;
  /** Has the image's first sector for the next daemon. Null: nothing is kept. */
  readonly kept: RuntimeRecord | null;
  /** Returns memory for one block of the device. */
  readonly allocateBlock: () => Uint8Array;
  /** The image has its record again, later than its read. */
  readonly onFound: () => void;
}

/**
 * The log device of a bare mirror, which never loses its record of legs to a failed read (rule: a restart forgets
 * nothing). A log writes all blocks of an image that it could not read, and would forget which legs are stale. So
 * the record goes back into the image first: from the runtime state, or else from the device.
 */
export class RecordGuard implements ImageStore {
  readonly deviceNumber: string;
  readonly devices?: LogDevices;
  readonly #init: RecordGuardInit;
  /** The first sector as it was last read, or was to be written. Null: not by this process. */
  #sector: Buffer | null = null;
  #lacksRecord = false;
  #isClosed = false;
  #block: Uint8Array | null = null;

  constructor(init: RecordGuardInit) {
    this.#init = init;
    this.deviceNumber = init.store.deviceNumber;
    if (init.store.devices !== undefined) this.devices = init.store.devices;
  }

  readImage(image: Uint8Array, done: Done, sectors?: number): void {
    const { store, isInherited, kept } = this.#init;
    const ended: Done = (error) => {
      this.#lacksRecord = error !== null && isInherited;
      if (error === null) this.#keep(image);
      // An earlier table may have had this name.
      else if (!isInherited) kept?.write(null);
      done(error);
    };
    store.readImage(image, ended, sectors);
  }

  writeRuns(image: Uint8Array, runs: readonly number[], count: number, done: Done): void {
    if (this.#lacksRecord)
      return this.#findRecord(image, (error) =>
        error === null ? this.writeRuns(image, runs, count, done) : done(error),
      );
    // First, because the write may land without this process hearing of it. The next one would undo it.
    if (runs[0] === 0) this.#keep(image);
    this.#init.store.writeRuns(image, runs, count, done);
  }

  close(): void {
    this.#isClosed = true;
    this.#init.store.close();
  }

  /** The table is gone. */
  discard(): void {
    this.#init.kept?.write(null);
  }

  #findRecord(image: Uint8Array, done: Done): void {
    const { store, kept, allocateBlock, isUnharmed, onFound } = this.#init;
    const putBack = (sector: Uint8Array, tracksLegs: boolean): void => {
      image.set(sector.subarray(RECORD_OFFSET, SECTOR_BYTES), RECORD_OFFSET);
      const record = tracksLegs ? readImageRecord(image) : null;
      if (record === null) stopTrackingLegs(image);
      else writeImageRecord(image, { ...record, hasSurvivors: false });
      this.#lacksRecord = false;
      setImmediate(onFound);
      done(null);
    };
    const found = parseJson(KeptSector, kept?.read() ?? '');
    if (found !== null) return putBack(Buffer.from(found.sector, 'base64'), isUnharmed());
    this.#block ??= allocateBlock();
    const block = this.#block;
    // The log serves requests without the record meanwhile, and so cannot keep its promises.
    store.readImage(block, (error) => (error === null ? putBack(block, false) : done(error)));
  }

  #keep(image: Uint8Array): void {
    if (this.#isClosed || this.#sector?.compare(image, 0, SECTOR_BYTES) === 0) return;
    this.#sector = Buffer.from(image.subarray(0, SECTOR_BYTES));
    this.#init.kept?.write({ sector: this.#sector.toString('base64') });
  }
}
