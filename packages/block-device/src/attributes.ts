/** Reads files and directories of sysfs. A device may go at any moment. */

import { readdir } from 'node:fs/promises';
import { systemCode } from '@dmlog/base';
import { readShortFile } from './short-file.js';

/** Null if the file or its device is not there. */
export const readAttribute = async (path: string): Promise<string | null> =>
  (await orAbsent(readShortFile(path)))?.trim() ?? null;

/** Null also if the attribute cannot be read. Some drivers fail a read of what a disk lacks, such as a WWID. */
export const tryAttribute = (path: string): Promise<string | null> => readAttribute(path).catch(() => null);

/** Empty if the directory is not there. */
export const listDirectory = async (path: string): Promise<string[]> => (await orAbsent(readdir(path))) ?? [];

/** A device that is being removed answers ENODEV or EINVAL. */
export function orAbsent<T>(read: Promise<T>): Promise<T | null> {
  return read.catch((error: unknown) => {
    if (['ENOENT', 'ENODEV', 'ENOTDIR', 'EINVAL'].includes(systemCode(error))) return null;
    throw error;
  });
}
