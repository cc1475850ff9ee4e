import { readdirSync, readlinkSync } from 'node:fs';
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
