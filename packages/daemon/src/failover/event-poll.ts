import { withTimeout } from '@dmlog/base';
import type { MapperDevice } from '../devices/mapper-control.js';
import { type EventWords, judgeEvents } from '../devices/mirror-events.js';

/** Half of the second within which a mirror is to go on. */
export const POLL_MS = 500;
/** All mirrors wait while the kernel waits for an answer, and the thread pool may be busy with a dead disk. */
export const LOOK_MS_MAX = 200;

interface Polled {
  readonly isLive: boolean;
  /** The kernel may have heard that all is in sync. Until then each event is a failure. */
  readonly mayKnowSync: boolean;
  failed(): void;
}

/**
 * Notices a flush that a leg has failed. The kernel holds that flush until the next table, and sends no
 * request. It only counts an event of the mirror's device (dm-raid1.c: fail_mirror, do_failures).
 */
export class EventPoll {
  /** An event told of a failure. The owner takes this back. */
  hasFailed = false;
  readonly #mirror: Polled;
  #read: (() => Promise<MapperDevice>) | null = null;
  #lastLook: Promise<void> = Promise.resolve();
  /** All was in sync at the first look. An event until the next poll may only say that the kernel has noticed. */
  #mayOweSyncEvent = false;
  #seen: EventWords = [0, 0];
  #state: 'new' | 'polling' | 'closed' = 'new';

  constructor(mirror: Polled) {
    this.#mirror = mirror;
  }

  get isPolling(): boolean {
    return this.#read !== null && this.#mirror.isLive;
  }

  /**
   * Resolves after the first look. Later calls do nothing. Never rejects.
   *
   * @param seen the events that were judged already, if that is known.
   */
  async start(find: () => Promise<(() => Promise<MapperDevice>) | null>, seen?: EventWords): Promise<void> {
    if (this.#state !== 'new') return;
    this.#state = 'polling';
    this.#seen = seen ?? this.#seen;
    this.#read = await find().catch(() => null);
    if (this.#read !== null) await this.#poll();
  }

  /** Resolves when all events until now are judged, or that takes too long. */
  lookNow(): Promise<void> {
    return withTimeout(this.#lookNext(), LOOK_MS_MAX);
  }

  close(): void {
    this.#state = 'closed';
  }

  async #poll(): Promise<void> {
    const isFirst = this.#seen[1] === 0;
    await this.#lookNext();
    this.#mayOweSyncEvent &&= isFirst;
    if (this.#state !== 'closed') setTimeout(() => void this.#poll(), POLL_MS).unref();
  }

  /** Looks take turns, so counts are judged in their order. */
  #lookNext(): Promise<void> {
    this.#lastLook = this.#lastLook.then(() => this.#look());
    return this.#lastLook;
  }

  async #look(): Promise<void> {
    const device = this.isPolling ? await this.#read?.().catch(() => null) : null;
    if (device == null || this.#state === 'closed' || !this.#mirror.isLive) return;
    const { words, hasFailed } = judgeEvents(this.#seen, device, this.#mirror.mayKnowSync);
    if (this.#seen[1] === 0) this.#mayOweSyncEvent = this.#mirror.mayKnowSync;
    this.#seen = words;
    this.hasFailed ||= hasFailed && !this.#mayOweSyncEvent;
    this.#mayOweSyncEvent &&= !hasFailed;
    if (hasFailed) this.#mirror.failed();
  }
}
