import { constants } from 'node:os';
import { readAttribute } from '@dmlog/block-device/internal';
import { loadMappingBinding } from '../state/binding.js';

/** As in native/pool.c. */
const SLOT_BYTES = 512;
const TEXT_AT = 4;

/**
 * Reads several attributes in one job of the thread pool. Node needs three jobs for each, and their wake-ups
 * would be most of an idle daemon's work.
 */
export async function readAttributes(paths: readonly string[]): Promise<(string | null)[]> {
  const slots = Buffer.alloc(paths.length * SLOT_BYTES);
  for (const [i, path] of paths.entries()) slots.write(path, i * SLOT_BYTES, SLOT_BYTES - 1);
  const errno = await new Promise<number>((resolve) => loadMappingBinding().readFiles(slots, resolve));
  const textOf = (path: string, i: number): Promise<string | null> | string | null => {
    const wasRead = errno === 0 && Buffer.byteLength(path) < SLOT_BYTES;
    const length = slots.readInt32LE(i * SLOT_BYTES);
    if (wasRead && length === -constants.errno.ENOENT) return null;
    // Long paths, long texts and other errors are rare.
    if (!wasRead || length < 0 || length === SLOT_BYTES - TEXT_AT) return readAttribute(path);
    const from = i * SLOT_BYTES + TEXT_AT;
    return slots.toString('utf8', from, from + length).trim();
  };
  return Promise.all(paths.map(textOf));
}
