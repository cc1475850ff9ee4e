/**
 * Records the stale legs of mirrors with a core log. Each mirror has a file in a directory that outlives a
 * power cut. The file exists only while a leg is stale.
 *
 * `<SHA-256 of the log's uuid>.json`: `{ "version": 1, "uuid": …, "devices": […], "inTable": …, "boot": …
 * }`, as in the record on a log device (`RecordedLegs` of @dmlog/log).
 */
import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { RecordedLegs } from '@dmlog/log';
import * as z from 'zod';
import type { Logger } from '../base/logging.js';
import { systemCode } from '../device/errors.js';

const VERSION = 1;

const LegsFile = z.object({
  version: z.literal(VERSION),
  uuid: z.string(),
  devices: z.array(
    z.object({
      identity: z.string().nullable(),
      deviceNumber: z.string().nullable(),
      sequence: z.number().nullable(),
      offsetSectors: z.number(),
      name: z.string(),
      staleSince: z.number().nullable(),
      isNew: z.boolean(),
    }),
  ),
  inTable: z.number(),
  boot: z.string().nullable(),
});

/** Legs that lack writes which were acknowledged; one that is only new does not. */
const isStale = ({ devices }: RecordedLegs): boolean =>
  devices.some(({ staleSince, isNew }) => staleSince !== null && !isNew);

/** All such files. They are read once: nothing is opened while a mirror waits, but where a leg has died. */
export class LegsDirectory {
  readonly #path: string;
  readonly #logger: Logger;
  readonly #found = new Map<string, RecordedLegs>();

  constructor(path: string, logger: Logger) {
    this.#path = path;
    this.#logger = logger;
    for (const name of this.#names()) {
      try {
        const {
          uuid,
          version: _version,
          ...legs
        } = LegsFile.parse(JSON.parse(readFileSync(join(path, name), 'utf8')));
        this.#found.set(uuid, legs);
      } catch (error) {
        logger.error(
          { err: error, path: join(path, name) },
          'a file that says which leg of a mirror lacks data cannot be read: find out which leg was in use last before you start mirrors with their log in memory, and remove the file',
        );
      }
    }
  }

  of(uuid: string): MemoryLegs {
    return new MemoryLegs(this.#found.get(uuid) ?? null, (legs) => this.#keep(uuid, legs));
  }

  #names(): string[] {
    try {
      return readdirSync(this.#path).filter((name) => name.endsWith('.json'));
    } catch (error) {
      if (systemCode(error) !== 'ENOENT')
        this.#logger.warn({ err: error }, 'the directory for stale legs cannot be read');
      return [];
    }
  }

  async #keep(uuid: string, legs: RecordedLegs): Promise<boolean> {
    const path = join(this.#path, `${createHash('sha256').update(uuid).digest('hex')}.json`);
    try {
      if (isStale(legs)) {
        mkdirSync(this.#path, { recursive: true, mode: 0o700 });
        await writeSafely(path, JSON.stringify({ version: VERSION, uuid, ...legs }));
        this.#found.set(uuid, legs);
      } else if (this.#found.delete(uuid)) {
        await rm(path, { force: true });
      }
      return true;
    } catch (error) {
      this.#logger.error(
        { uuid, err: error, path },
        'it cannot be noted which leg of a mirror lacks data: writes to it wait',
      );
      return false;
    }
  }
}

/** On stable media, whole, when it resolves; before that the old file is there. */
async function writeSafely(path: string, text: string): Promise<void> {
  const next = `${path}.next`;
  const file = await open(next, 'w', 0o600);
  try {
    await file.writeFile(text);
    await file.sync();
  } finally {
    await file.close();
  }
  await rename(next, path);
  const directory = await open(join(path, '..'), 'r');
  try {
    await directory.sync();
  } finally {
    await directory.close();
  }
}

/** The record of the legs of one mirror with a core log. */
export class MemoryLegs {
  /** The legs of the live table. Null until the daemon has read them. */
  legs: RecordedLegs | null = null;
  /** What was noted of the table before. */
  readonly before: RecordedLegs | null;
  readonly #keep: (legs: RecordedLegs) => Promise<boolean>;

  constructor(before: RecordedLegs | null, keep: (legs: RecordedLegs) => Promise<boolean>) {
    this.before = before;
    this.#keep = keep;
  }

  /** A leg may be stale: the table has to be looked at before it is used. */
  get hasStale(): boolean {
    return this.before !== null;
  }

  async record(legs: RecordedLegs): Promise<boolean> {
    const isKept = await this.#keep(legs);
    if (isKept) this.legs = legs;
    return isKept;
  }
}
