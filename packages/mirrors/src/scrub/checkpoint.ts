import { parseJson, removeFile, serialQueue, textIn, writeWhole } from '@dmlog/base';
import * as z from 'zod';
import type { ScrubbedMirror } from './repair.js';

export const SCRUB_DIRECTORY = '/var/lib/dmlog/scrub';
/** A scrub that is killed repeats at most this much work. */
const SAVE_MS = 60_000;

const Saved = z.object({ legs: z.number(), lengthSectors: z.number(), sector: z.number().int().min(0) });

/**
 * Where a scrub has stopped: the legs were equal up to there. It only saves time. So a file that cannot be
 * read or written is no error, and the next scrub then starts at the beginning.
 */
export class Checkpoint {
  /** Where this scrub starts. */
  readonly start: number;
  readonly #path: string | null;
  readonly #shape: Omit<z.infer<typeof Saved>, 'sector'>;
  #sector: number;
  #savedAtMs = performance.now();
  readonly #enqueue = serialQueue();

  /** @param directory undefined: nothing is kept. */
  constructor(
    directory: string | undefined,
    { uuid, legs, lengthSectors }: ScrubbedMirror,
    isRestart: boolean,
  ) {
    this.#path = directory === undefined ? null : `${directory}/${encodeURIComponent(uuid)}.json`;
    this.#shape = { legs: legs.length, lengthSectors };
    const saved = this.#path === null || isRestart ? null : parseJson(Saved, textIn(this.#path));
    const fits = saved?.legs === legs.length && saved.lengthSectors === lengthSectors;
    this.start = fits && saved.sector < lengthSectors ? saved.sector : 0;
    this.#sector = this.start;
  }

  advance(sector: number): void {
    this.#sector = sector;
    if (performance.now() - this.#savedAtMs >= SAVE_MS) void this.#store(false);
  }

  /** Never rejects. */
  close(isComplete: boolean): Promise<void> {
    return this.#store(isComplete);
  }

  async #store(isComplete: boolean): Promise<void> {
    const path = this.#path;
    if (path === null) return;
    const text = `${JSON.stringify({ ...this.#shape, sector: this.#sector })}\n`;
    this.#savedAtMs = performance.now();
    await this.#enqueue(() => (isComplete ? removeFile(path) : writeWhole(path, text))).catch(() => {});
  }
}
