/**
 * The files of one directory in `stateDir`, at most one for each mirror: `<SHA-256 of its first uuid>.json` holds
 * the fields of a schema and `"version": 1`.
 */

import { createHash } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { readLimitedFile, removeFile, serialQueue, systemCode, writeWhole } from '@dmlog/base';
import { SavedLegsSchema } from '@dmlog/control/internal';
import type { SavedLegs } from '@dmlog/log/internal';
import * as z from 'zod';
import type { Logger } from '../base/logging.js';
import { STATE_DIR } from '../config/schema.js';

const VERSION = 1;
const Versioned = z.object({ version: z.literal(VERSION) });

export interface StateFormat<Content> {
  readonly schema: z.ZodType<Content>;
  /** The log message for a file that cannot be read. */
  readonly damaged: string;
}

export const SAVED_LEGS: StateFormat<SavedLegs> = {
  schema: SavedLegsSchema,
  damaged:
    'a file that says which leg of a mirror lacks data cannot be read: find out which leg was in use last before you start mirrors with their log in memory, and remove the file',
};

/** Takes the place of {@link STATE_DIR} if /var is a file system of its own: mirrors start before its mount. */
const EARLY_STATE_DIR = '/etc/dmlog/state';

export const stateFileNameOf = (uuid: string): string =>
  `${createHash('sha256').update(uuid).digest('hex')}.json`;

export function stateSubdirectory<Content>(
  stateDir: string,
  name: string,
  format: StateFormat<Content>,
  logger: Logger,
): StateFiles<Content> {
  return new StateFiles(join(stateDir, name), format, logger, join(earlyOf(stateDir), name));
}

const earlyOf = (stateDir: string): string => (stateDir === STATE_DIR ? EARLY_STATE_DIR : stateDir);

/** The contents are kept in memory too, so that no file is opened for a healthy mirror. */
export class StateFiles<Content> {
  /** Runs a change after all earlier ones. */
  readonly enqueue = serialQueue();
  /** The names of the files that {@link all} lacks because they could not be read. */
  readonly damaged = new Set<string>();
  #all: Map<string, Content> | null = null;
  readonly #format: StateFormat<Content>;
  readonly #path: string;
  readonly #early: string;
  readonly #logger: Logger;

  constructor(path: string, format: StateFormat<Content>, logger: Logger, early = earlyOf(path)) {
    this.#format = format;
    this.#path = path;
    this.#early = early;
    this.#logger = logger;
  }

  /** The contents of all state files, by file name. They are read at the first use. */
  get all(): Map<string, Content> {
    return this.#all ?? this.read();
  }

  /** Reads {@link all} anew. Until a hand-over has ended, the previous daemon may change the files. */
  read(): Map<string, Content> {
    const all = new Map<string, Content>();
    this.#all = all;
    this.damaged.clear();
    for (const directory of new Set([this.#path, this.#early])) {
      for (const name of this.#names(directory)) {
        const path = join(directory, name);
        try {
          const content: unknown = JSON.parse(readLimitedFile(path, { kind: 'a state file' }).toString());
          Versioned.parse(content);
          all.set(name, this.#format.schema.parse(content));
        } catch (error) {
          this.damaged.add(name);
          this.#logger.error({ err: error, path }, this.#format.damaged);
        }
      }
    }
    return all;
  }

  /** Whether there is such a file, readable or not. */
  has(name: string): boolean {
    return [this.#path, this.#early].some((directory) => existsSync(join(directory, name)));
  }

  /** The whole state file is on stable media when this resolves. Before that the old file is there. */
  async write(name: string, content: Content): Promise<void> {
    const text = JSON.stringify({ version: VERSION, ...content });
    await writeWhole(join(await this.#directory(), name), text, { isPrivate: true });
    this.all.set(name, content);
  }

  async remove(name: string): Promise<void> {
    for (const directory of [this.#path, this.#early]) {
      if (!(await exists(join(directory, name)))) continue;
      await removeFile(join(directory, name));
    }
    this.all.delete(name);
    this.damaged.delete(name);
  }

  async #directory(): Promise<string> {
    // Early in a boot /var is not mounted, and seems to be part of the root file system.
    if (await exists(this.#early)) return this.#early;
    return (await fileSystemOf(this.#path)) === (await fileSystemOf(this.#early)) ? this.#path : this.#early;
  }

  #names(directory: string): string[] {
    try {
      return readdirSync(directory).filter((name) => name.endsWith('.json'));
    } catch (error) {
      if (systemCode(error) !== 'ENOENT')
        this.#logger.warn({ err: error, directory }, 'a directory of state files cannot be read');
      return [];
    }
  }
}

const exists = async (path: string): Promise<boolean> => (await stat(path).catch(() => null)) !== null;

/** The file system in which the absolute `path` lies, or would be made. */
async function fileSystemOf(path: string): Promise<number> {
  return path === '/' || (await exists(path)) ? (await stat(path)).dev : fileSystemOf(dirname(path));
}
