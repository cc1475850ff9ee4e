/**
 * In the place of `node:fs`, `node:os` and the readers of `@dmlog/base`, where a labelled mirror asks for the
 * machine's id, the file of its witness, and the names of device-mapper devices.
 */
import { constants } from 'node:fs';
import { FAILURE } from '../store-io.js';
import { PAGE_BYTES } from './pages.js';
import { caller, currentSystem, labelledSystem, NO_ENTRY } from './system.js';

export { constants };

const BLOCK = '/sys/block';
const WITNESS = /\/witness\/[0-9a-f]+$/;

export const hostname = (): string => labelledSystem().machineId;

export const namesIn = (path: string): string[] =>
  path === BLOCK ? [...(currentSystem()?.mapperUuids.keys() ?? [])] : [];

export function textIn(path: string): string {
  if (path === '/etc/machine-id') return labelledSystem().machineId;
  const mapperUuids = currentSystem()?.mapperUuids ?? new Map<string, string>();
  const [name = '', , file] = path.slice(BLOCK.length + 1).split('/');
  return mapperUuids.has(name) && file === 'name' ? name : (mapperUuids.get(name) ?? '');
}

export const existsSync = (path: string): boolean => textIn(`${path}/dm/name`) !== '';

export async function mkdir(): Promise<void> {}

/** Of the file that has udev map partitions. There are none. */
export async function writeFile(): Promise<never> {
  throw NO_ENTRY;
}

/** The file of the witness, or a directory above it. */
export function open(path: string, flags: string | number): Promise<object> {
  const file = labelledSystem().witnessFile;
  const whileItWorks = <T>(act: () => T): Promise<T> =>
    caller().later(() => {
      if (file.fails) throw FAILURE;
      return act();
    });
  const write = (source: Uint8Array, position: number): { bytesWritten: number } => {
    if (flags === 'r') throw FAILURE;
    for (let at = 0; at < source.length; at += PAGE_BYTES)
      file.cached.write(position + at, source.subarray(at, at + PAGE_BYTES));
    file.size = Math.max(file.size ?? 0, position + source.length);
    return { bytesWritten: source.length };
  };
  const read = (target: Uint8Array, position: number): { bytesRead: number } => {
    if (position >= (file.size ?? 0)) return { bytesRead: 0 };
    target.set(file.cached.at(position));
    return { bytesRead: PAGE_BYTES };
  };
  const sync = () => whileItWorks(() => (WITNESS.test(path) ? file.sync() : file.syncDirectory()));
  const isSynced = typeof flags === 'number' && (flags & constants.O_DSYNC) !== 0;
  const writeAt = async (source: Uint8Array, position: number): Promise<{ bytesWritten: number }> => {
    const writer = caller();
    const written = await whileItWorks(() => {
      if (isSynced) file.syncer = writer;
      return write(source, position);
    });
    if (isSynced) await sync().finally(() => (file.syncer = null));
    return written;
  };
  return whileItWorks(() => {
    // A process ends only after its system call.
    if (file.syncer?.dead === true) file.sync();
    if (flags === 'a' && file.isReadOnly) throw FAILURE;
    if (flags === 'a') file.size ??= 0;
    if (file.size === null) throw NO_ENTRY;
    return {
      read: (target: Uint8Array, _offset: number, _length: number, at: number) =>
        whileItWorks(() => read(target, at)),
      write: (source: Uint8Array, _offset: number, _length: number, at: number) => writeAt(source, at),
      writeFile: (source: Uint8Array) => whileItWorks(() => write(source, file.size ?? 0)),
      stat: async () => ({ size: file.size ?? 0 }),
      sync,
      datasync: sync,
      close: async () => {},
    };
  });
}

/** What this file does not replace is the real thing. */
export * from '@dmlog/base';
