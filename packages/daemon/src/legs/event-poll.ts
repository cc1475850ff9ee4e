import type { MapperDevice } from '../device/mapper-control.js';
import { type EventWords, judgeEvents } from '../device/mirror-events.js';

/** Half of the second within which a mirror is to go on. */
export const POLL_MS = 500;

interface Polled {
  readonly isLive: boolean;
  readonly isInSync: boolean;
  failed(): void;
}

/**
 * Notices a flush that a leg has failed. The kernel holds that flush until the next table, and sends no
 * request. It only counts an event of the mirror's device (dm-raid1.c: fail_mirror, do_failures).
 */
export class EventPoll {
  readonly #mirror: Polled;
  #seen: EventWords = [0, 0];
  #state: 'new' | 'polling' | 'closed' = 'new';

  constructor(mirror: Polled) {
    this.#mirror = mirror;
  }

  /** Resolves after the first look. Later calls do nothing. Never rejects. */
  async start(find: () => Promise<(() => Promise<MapperDevice>) | null>): Promise<void> {
    if (this.#state !== 'new') return;
    this.#state = 'polling';
    const read = await find().catch(() => null);
    if (read !== null) await this.#look(read);
  }

  close(): void {
    this.#state = 'closed';
  }

  async #look(read: () => Promise<MapperDevice>): Promise<void> {
    const device = this.#mirror.isLive ? await read().catch(() => null) : null;
    if (this.#state === 'closed') return;
    if (device !== null && this.#mirror.isLive) {
      const { words, hasFailed } = judgeEvents(this.#seen, device, this.#mirror.isInSync);
      this.#seen = words;
      if (hasFailed) this.#mirror.failed();
    }
    setTimeout(() => void this.#look(read), POLL_MS).unref();
  }
}
