import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { loadAddon } from '@dmlog/config/load-addon';

/** Memory that outlives the process: see native/dmlog_mapping.c. */
export interface MappingBinding {
  /**
   * Maps the first `bytes` bytes of an open file as shared memory. A shorter file is extended, and its space
   * is allocated. Throws an Error whose `code` is an errno name: ENOSPC if the file system is full.
   */
  map(fd: number, bytes: number): ArrayBuffer;
  /** Unmaps the memory of {@link map}. Every view of it then has length 0. Safe to call twice. */
  unmap(memory: ArrayBuffer): void;
}

type Addon = MappingBinding & IoctlBinding & WatchBinding;

const ADDON = 'dmlog_mapping.node';
/** The addon is searched for once. A search blocks on the file system, and fails during a package upgrade. */
let own: Addon | undefined;

/**
 * Loads the addon: the shipped binary of this architecture, which serves glibc and musl, else a local build
 * (`node native/build.mjs`).
 *
 * @param root directory that holds `prebuilds` and `build`. Default: this package's own (dist/ stands
 *   directly below it, this file two below).
 * @throws Error that says what was tried.
 */
export function loadMappingBinding(root?: string): Addon {
  if (root !== undefined) return loadAddon(ADDON, [root], Error);
  if (own === undefined) {
    const here = dirname(fileURLToPath(import.meta.url));
    own = loadAddon<Addon>(ADDON, [dirname(here), dirname(dirname(here))], Error);
  }
  return own;
}

/** Runs one ioctl on the thread pool, and calls `done` with 0 or a positive errno. */
export interface IoctlBinding {
  ioctl(fd: number, request: number, bytes: Uint8Array, done: (errno: number) => void): void;
}

/** The calls that watch devices cheaply: see native/pool.c and native/readable.c. */
export interface WatchBinding {
  readFiles(slots: Uint8Array, done: (errno: number) => void): void;
  whenReadable(fd: number, done: () => void): void;
}
