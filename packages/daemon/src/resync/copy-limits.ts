import { alignedBuffer } from '@dmlog/block-device';
import { readResyncThrottle } from '@dmlog/block-device/internal';

/** What the copiers of all mirrors share. */
export class CopyLimits {
  readonly slots = new CopySlots();
  /** The limit for each mirror's background copies. 0: no limit. */
  readonly bytesPerSecond: () => number;
  #percent = 100;
  #readAtMs = Number.NEGATIVE_INFINITY;

  constructor(bytesPerSecond: () => number) {
    this.bytesPerSecond = bytesPerSecond;
  }

  /** The share of time that the kernel would spend on copies, as it was a moment ago. */
  get percent(): number {
    if (performance.now() - this.#readAtMs >= PAUSE_MS_MAX) void this.readPercent();
    return this.#percent;
  }

  async readPercent(): Promise<void> {
    this.#readAtMs = performance.now();
    this.#percent = await readResyncThrottle();
  }
}

/** The most that one read or write of the copier carries. */
export const BUFFER_BYTES_MAX = 2 ** 22;
/** Copies of all mirrors that may be under way. Each holds a buffer, and threads of the pool. */
const SLOTS = 16;
/** This many slots are reserved for regions that the kernel waits for. */
const URGENT_SLOTS = 8;

/** Bounds the copies of a daemon, and so their memory. */
export class CopySlots {
  /** Buffers are made when they are first needed, and kept. */
  readonly #spare: Uint8Array[] = [];
  readonly #waiting = new Set<() => void>();
  #taken = 0;

  /**
   * Takes a slot for a copy of `bytes`, and returns its buffer, which may be shorter. Null: all slots are
   * taken, and `onFree` is called once when a slot is returned.
   */
  take(bytes: number, isUrgent: boolean, onFree: () => void): Uint8Array | null {
    if (this.#taken >= (isUrgent ? SLOTS : SLOTS - URGENT_SLOTS)) {
      this.#waiting.add(onFree);
      return null;
    }
    const size = Math.min(bytes, BUFFER_BYTES_MAX);
    const spare = this.#spare.pop();
    const buffer = spare !== undefined && spare.byteLength >= size ? spare : alignedBuffer(size);
    this.#taken++;
    return buffer;
  }

  /** Mirrors that wait get the slot in the order in which they have asked. */
  give(buffer: Uint8Array): void {
    this.#taken--;
    this.#spare.push(buffer);
    const waiting = [...this.#waiting];
    this.#waiting.clear();
    for (const onFree of waiting) onFree();
  }
}

/** A limit that an operator has raised takes effect after this time at the latest. */
export const PAUSE_MS_MAX = 1000;

/** Keeps the background copies of one mirror within their limits. The caller supplies the time. */
export class Pace {
  /** The bytes that were copied ahead of the limit. */
  #excessBytes = 0;
  #atMs = 0;
  #idleUntilMs = 0;
  #urgentAtMs = Number.NEGATIVE_INFINITY;
  #sharedAtMs = Number.NEGATIVE_INFINITY;

  /** How long to wait before asking again; 0: a copy may begin. `bytesPerSecond` 0: no limit. */
  waitMs(nowMs: number, bytesPerSecond: number): number {
    const allowed = bytesPerSecond === 0 ? this.#excessBytes : ((nowMs - this.#atMs) * bytesPerSecond) / 1000;
    this.#excessBytes = Math.max(0, this.#excessBytes - allowed);
    this.#atMs = nowMs;
    const excessMs = this.#excessBytes === 0 ? 0 : (this.#excessBytes * 1000) / bytesPerSecond;
    return Math.ceil(Math.min(PAUSE_MS_MAX, Math.max(excessMs, this.#idleUntilMs - nowMs)));
  }

  /** A copy begins, right after {@link waitMs} has returned 0. */
  began(bytes: number): void {
    this.#excessBytes += bytes;
  }

  /** A copy has ended that a read or write waited for. The next is likely to follow, and comes first. */
  endedUrgent(beganMs: number, nowMs: number): void {
    this.#urgentAtMs = nowMs;
    this.#idleUntilMs = Math.max(this.#idleUntilMs, nowMs + Math.min(PAUSE_MS_MAX, nowMs - beganMs));
  }

  /** No read or write has waited for a copy of its own lately. */
  isUndisturbed(nowMs: number): boolean {
    return nowMs - this.#urgentAtMs >= PAUSE_MS_MAX;
  }

  /** A read or write goes ahead without a copy of its own, and shares the disks with the background copies. */
  share(nowMs: number): void {
    this.#sharedAtMs = nowMs;
  }

  isShared(nowMs: number): boolean {
    return nowMs - this.#sharedAtMs < PAUSE_MS_MAX;
  }

  /** A background copy has ended. Copies may take `percent` of the time. */
  ended(beganMs: number, nowMs: number, percent: number): void {
    const idleMs = (nowMs - beganMs) * (100 / Math.max(1, Math.min(100, percent)) - 1);
    this.#idleUntilMs = Math.max(this.#idleUntilMs, nowMs + Math.min(PAUSE_MS_MAX, idleMs));
  }
}
