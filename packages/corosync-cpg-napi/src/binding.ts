import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { loadAddon } from '@dmlog/config/load-addon';
import { CpgError } from './errors.js';

/** A member inside the addon. Opaque. */
export type NativeHandle = object & { readonly unit?: 'NativeHandle' };

/**
 * Layout of the control block, as in native/member.h: 32-bit words, then the counters as doubles, then small
 * payloads.
 */
export const Control = {
  NODE_ID: 0,
  MESSAGE_BYTES_MAX: 1,
  QUORUM_TYPE: 2,
  /** Of a batch without a buffer: bytes of its payloads, which are in the block itself. */
  INLINE_BYTES: 3,
  QUORUM_ROWS: 8,
  QUORUM_ROWS_MAX: 16,
  EVENT_ROWS: 8 + 16 * 5,
  EVENT_ROWS_MAX: 64,
  /** A row: kind, node id (of a quorum row: quorate), pid, offset in the batch, length. */
  ROW_WORDS: 5,
  WORDS: 8 + (16 + 64) * 5,
  COUNTERS: 12,
  /** After the counters. */
  INLINE_BYTES_MAX: 4096,
} as const;
/** The counters, in their order. */
export const Counter = {
  QUEUED_MESSAGES: 0,
  QUEUED_BYTES: 1,
  IN_FLIGHT_MESSAGES: 2,
  IN_FLIGHT_BYTES: 3,
  SENT_MESSAGES: 4,
  SENT_BYTES: 5,
  DELIVERED_MESSAGES: 6,
  DELIVERED_BYTES: 7,
  BATCHES: 8,
  TRY_AGAINS: 9,
  POLL_HITS: 10,
  POLL_MISSES: 11,
} as const;
/** Where a small batch's payloads are. */
export const INLINE_AT = Control.WORDS * 4 + Control.COUNTERS * 8;
export const CONTROL_BYTES = INLINE_AT + Control.INLINE_BYTES_MAX;

export const EventKind = { MESSAGE: 0, CONFCHG: 1, RING: 2, QUORUM: 3 } as const;
export const Signal = { JOB: 0, DRAIN: 1, DIED: 2, CLOSED: 3 } as const;
export const Job = { OPEN: 0, JOIN: 1, LEAVE: 2 } as const;
export const Sent = { TAKEN: 0, FULL: 1, TOO_BIG: 2, CLOSED: 3, NO_MEMORY: 4 } as const;

/** The whole native surface. Tests may inject another one. */
export interface CpgBinding {
  /**
   * Makes a member that is not opened yet.
   *
   * `onBatch(bytes, quorums, events)` gets one batch. Its rows are in `control`, and its payloads too if
   * `bytes` is null. After an exception it is called again without arguments for the rest of the batch.
   * `onSignal(kind, job, csError, text)` gets everything else.
   */
  create(
    group: string,
    cpgLibrary: string,
    quorumLibrary: string | null,
    control: ArrayBuffer,
    inFlightMessagesMax: number,
    inFlightBytesMax: number,
    searchNs: number,
    onBatch: (bytes?: Buffer | null, quorums?: number, events?: number) => void,
    onSignal: (kind: number, job: number, csError: number, text: string) => void,
  ): NativeHandle;
  /** Starts a `Job` on a thread; its result comes as Signal.JOB. False: not now. */
  run(handle: NativeHandle, job: number): boolean;
  /** Returns a `Sent`. Copies. `guarantee`: a `CpgGuarantee`; default AGREED. */
  send(handle: NativeHandle, bytes: Uint8Array, guarantee?: number): number;
  /** Ends all events at once; Signal.CLOSED when corosync knows. */
  close(handle: NativeHandle): void;
  /** Does not wait for Signal.CLOSED any longer. */
  release(handle: NativeHandle): void;
}

const ADDON = 'corosync_cpg.node';
/**
 * This package's addon, which is searched for only once. A search blocks on the file system, and fails while
 * the package is upgraded.
 */
let own: CpgBinding | undefined;

/**
 * Loads the addon: the shipped binary of this architecture, which serves glibc and musl, else a local build
 * (`node native/build.mjs`). Throws ERR_CPG_BINDING, which says what was tried and why it failed.
 *
 * @param root Directory that holds `prebuilds` and `build`. Default: this package's own (src/ and dist/ stand
 *   directly below it). An application that bundles this package gives its own.
 */
export function loadBinding(root?: string): CpgBinding {
  if (root === undefined) {
    own ??= loadBinding(dirname(dirname(fileURLToPath(import.meta.url))));
    return own;
  }
  return loadAddon(ADDON, [root], (message) => new CpgError('ERR_CPG_BINDING', message));
}
