/**
 * In the place of `node:fs` and `node:fs/promises`, where the daemon keeps the stale legs of core logs. A
 * file has its text once it was synced.
 */
import { basename, dirname } from 'node:path';
import { caller, NO_ENTRY } from './system.js';

export async function mkdir(): Promise<void> {}

/** There is one file system. */
export async function stat(path: string): Promise<{ dev: number }> {
  if (path !== '/' && !caller().system.files.has(path)) throw NO_ENTRY;
  return { dev: 1 };
}

export const existsSync = (path: string): boolean => caller().system.files.has(path);

export function readdirSync(directory: string): string[] {
  return [...caller().system.files.keys()]
    .filter((path) => dirname(path) === directory)
    .map((path) => basename(path));
}

export function readFileSync(path: string): string {
  const text = caller().system.files.get(path);
  if (text === undefined) throw NO_ENTRY;
  return text;
}

/** In the place of `config/limited-file.ts`. No file here is near a limit. */
export const readLimitedFile = (path: string): Buffer => Buffer.from(readFileSync(path));

interface OpenFile {
  writeFile(text: string): Promise<void>;
  sync(): Promise<void>;
  close(): Promise<void>;
}

export async function open(path: string, flags: string): Promise<OpenFile> {
  const { files } = caller().system;
  let cached = '';
  if (flags === 'w') files.set(path, cached);
  return {
    writeFile: async (text) => {
      cached = text;
    },
    sync: () =>
      caller().later(() => {
        if (files.has(path)) files.set(path, cached);
      }),
    close: async () => {},
  };
}

export function rename(from: string, to: string): Promise<void> {
  const { system } = caller();
  return caller().later(() => {
    system.files.set(to, readFileSync(from));
    system.files.delete(from);
    system.onSaved(to);
  });
}

export function rm(path: string): Promise<void> {
  const { files } = caller().system;
  return caller().later(() => void files.delete(path));
}

/** What this file does not replace is the real thing. */
export * from '@dmlog/base';
