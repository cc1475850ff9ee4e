import { u32 } from './frame-fields.js';

/**
 * The kernel repeats after 15 s (DM_ULOG_RETRY_TIMEOUT, drivers/md/dm-log-userspace-transfer.c). This bound
 * is a little lower, because the kernel's timer started earlier.
 */
const REPEAT_MS_MIN = 14_000;
/** A request that comes later is a new request: the kernel never repeats so late. */
const REPEAT_MS_MAX = 20_000;

/** The most requests that are remembered. A power of two. */
const SLOTS = 4096;

/**
 * Detects repeated requests. A repeat has a new sequence number, but the same log, type and first region as a
 * request that was left unanswered 15 s ago. A repeat is not detected if the daemon never saw the original,
 * or its answer was lost.
 */
export class Repeats {
  readonly #keys = new Uint32Array(SLOTS);
  readonly #sinceMs = new Float64Array(SLOTS).fill(Number.NEGATIVE_INFINITY);
  #count = 0;

  /** Requests that were left unanswered, and unanswered again when the kernel repeated them. Never reset. */
  get count(): number {
    return this.#count;
  }

  /** The request with this key is not answered, at least not now. */
  unanswered(key: number, nowMs: number): void {
    const slot = key & (SLOTS - 1);
    const ageMs = nowMs - (this.#sinceMs[slot] as number);
    if (this.#keys[slot] === key && ageMs >= REPEAT_MS_MIN && ageMs <= REPEAT_MS_MAX) this.#count++;
    this.#keys[slot] = key;
    this.#sinceMs[slot] = nowMs;
  }

  /** The request with this key was answered. */
  answered(key: number): void {
    const slot = key & (SLOTS - 1);
    if (this.#keys[slot] === key) this.#sinceMs[slot] = Number.NEGATIVE_INFINITY;
  }
}

/** A 32-bit hash of the fields that stay the same when the request at `offset` is repeated. */
export function repeatKey(bytes: Uint8Array, offset: number): number {
  let key = u32(bytes, offset, 'type') & 0xff;
  for (const field of ['luidLow', 'luidHigh', 'region'] as const) {
    // The multiplier and the shift of MurmurHash3's finalizer.
    key = Math.imul(key ^ u32(bytes, offset, field), 0x85ebca6b);
    key ^= key >>> 13;
  }
  return key >>> 0;
}
