import { readResyncThrottle } from '../device/sysfs.js';
import { CopySlots } from './copy-slots.js';
import { PAUSE_MS_MAX } from './pace.js';

/** What the copiers of all mirrors share. */
export class CopyLimits {
  readonly slots = new CopySlots();
  /** Of each mirror's background copies. 0: no limit. */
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
