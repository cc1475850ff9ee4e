/** Small files: those of the system that may be absent, and our own that must survive a power cut. */

import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { mkdir, open, rename, rm } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { readLimitedFile } from './limited-file.js';

/** What a directory of /proc or /sys holds; nothing where it cannot be read. */
export function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}

/** The text of a file of /proc or /sys, without the white space around it; empty where it cannot be read. */
export function textIn(path: string): string {
  try {
    return readLimitedFile(path, { kind: 'a file of the system' }).toString().trim();
  } catch {
    return '';
  }
}

/** Where a symbolic link of /proc or /sys points; null where there is none. */
export function linkOf(path: string): string | null {
  try {
    return readlinkSync(path);
  } catch {
    return null;
  }
}

let writeCount = 0;

/**
 * Writes the file whole, or leaves it as it was, also at a power cut. Of several writers at once, one wins.
 *
 * With `isPrivate` only the owner may read the file, and a directory that is made for it.
 */
export async function writeWhole(path: string, text: string, { isPrivate = false } = {}): Promise<void> {
  const directory = dirname(path);
  const made = await mkdir(directory, { recursive: true, mode: isPrivate ? 0o700 : 0o777 });
  const temporary = `${directory}/.${basename(path)}.${process.pid}-${writeCount++}.new`;
  const file = await open(temporary, 'w', isPrivate ? 0o600 : 0o644);
  try {
    try {
      await file.writeFile(text);
      await file.sync();
    } finally {
      await file.close();
    }
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(directory);
  if (made !== undefined) await syncDirectory(dirname(made));
}

/** The file stays removed after a power cut. */
export async function removeFile(path: string): Promise<void> {
  await rm(path);
  await syncDirectory(dirname(path));
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  await directory.sync().finally(() => directory.close());
}

/** The kernel's random id of this boot. */
export const readBootId = (): string => readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
