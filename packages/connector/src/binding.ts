import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { loadAddon } from '@dmlog/config/load-addon';
import { ConnectorError } from './errors.js';

/** A socket inside the addon. Opaque. */
export type NativeHandle = object & { readonly unit?: 'NativeHandle' };

/**
 * What Node does not offer a daemon in the I/O path: see native/process.c. Functions return 0 or an errno
 * unless stated otherwise.
 */
export interface ProcessBinding {
  /**
   * One datagram to a service manager: sd_notify(3). `address` as in NOTIFY_SOCKET; `descriptor` goes with it
   * unless it is -1. Never waits: EAGAIN.
   */
  notify(address: string, text: string, descriptor: number): number;
  /** 1, 0 or a negative errno: PR_GET_IO_FLUSHER, prctl(2). */
  isIoFlusher(): number;
  /**
   * PR_SET_IO_FLUSHER for this thread, for threads that it makes, and for a program that it executes. Needs
   * CAP_SYS_RESOURCE.
   */
  becomeIoFlusher(): number;
  /** mlock2(2) with MLOCK_ONFAULT of the addresses from `start` to `end`. */
  lockMapping(start: number, end: number): number;
  /**
   * flock(2), exclusive and without waiting: EWOULDBLOCK (EAGAIN) where another opening of the file holds it.
   */
  lockFile(descriptor: number): number;
  /** execve(2): returns only where it fails. Descriptors below `descriptors` stay open. */
  execute(file: string, argv: readonly string[], environment: readonly string[], descriptors: number): number;
}

/** The whole native surface. Tests may inject another one. */
export interface ConnectorBinding extends ProcessBinding {
  /**
   * Opens, sizes, binds and joins a socket. Throws an Error whose `code` is an errno name.
   *
   * `onBatch` is called once per batch, with the slots described in `control`; `onFault` for faults (kind
   * 0 overrun, 1 send, 2 socket). Neither may throw.
   */
  open(
    arena: ArrayBuffer,
    control: ArrayBuffer,
    group: number,
    receiveBufferBytes: number,
    acceptUserRequests: boolean,
    pollNs: number,
    onBatch: () => void,
    onFault: (kind: number, errno: number, count: number) => void,
    /** An open connector socket to use instead of opening one. It stays the caller's if this throws. */
    adopt?: number,
  ): NativeHandle;
  start(handle: NativeHandle): void;
  /** Reads nothing more until `start` is called again. */
  pause(handle: NativeHandle): void;
  /** The socket's descriptor, which stays the addon's; -1 for a closed one. */
  descriptor(handle: NativeHandle): number;
  /**
   * All threads of this process have real-time priority (SCHED_RR) while the file `meminfo` (proc(5)) says
   * that less than `leastKib` KiB are available, and for `holdNs` after. The file is checked when requests
   * are served. Returns 0 or an errno: EPERM where the process may not have such a priority.
   */
  guard(handle: NativeHandle, meminfo: string, leastKib: number, holdNs: number): number;
  /** Returns 0 or an errno; counts either. */
  send(handle: NativeHandle, bytes: Uint8Array, port: number): number;
  close(handle: NativeHandle): void;
  /** CPUs this thread may run on (sched_getaffinity). */
  availableCpus(): number;
}

const ADDON = 'dmlog_connector.node';
/** It is searched for once. A search blocks on the file system, and fails while the package is upgraded. */
let own: ConnectorBinding | undefined;

/**
 * Loads the addon: the shipped binary of this architecture, which serves glibc and musl, else a build of
 * one's own (`node native/build.mjs`). Throws ERR_CONNECTOR_BINDING, which says what was tried and why it
 * failed.
 *
 * @param root Directory that holds `prebuilds` and `build`. Default: this package's own (src/ and dist/ stand
 *   directly below it). An application that bundles this package gives its own.
 */
export function loadBinding(root?: string): ConnectorBinding {
  if (root === undefined) {
    own ??= loadBinding(dirname(dirname(fileURLToPath(import.meta.url))));
    return own;
  }
  return loadAddon(ADDON, [root], (message) => new ConnectorError('ERR_CONNECTOR_BINDING', message));
}
