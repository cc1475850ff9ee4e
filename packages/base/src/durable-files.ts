/** Changes of files that survive a power cut. */

import { mkdir, open, rename, rm } from 'node:fs/promises';
import { basename, dirname } from 'node:path';

/** Writes the file whole, or leaves it as it was. */
export async function writeWhole(path: string, text: string): Promise<void> {
  const directory = dirname(path);
  await mkdir(directory, { recursive: true });
  const beside = `${directory}/.${basename(path)}.new`;
  try {
    const file = await open(beside, 'w', 0o644);
    await file.writeFile(text);
    await file.sync();
    await file.close();
    await rename(beside, path);
  } catch (error) {
    await rm(beside, { force: true });
    throw error;
  }
  await syncDirectory(directory);
}

export async function removeFile(path: string): Promise<void> {
  await rm(path);
  await syncDirectory(dirname(path));
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r');
  await directory.sync().finally(() => directory.close());
}
