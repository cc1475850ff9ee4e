import { POLL_MS, withTimeout } from '@dmlog/base';
import type { MapperDevice } from '../devices/mapper-control.js';
import { type EventWords, isSyncEventDue, judgeEvents } from '../devices/mirror-events.js';

/** All mirrors wait while the kernel waits for an answer, and the thread pool may be busy with a dead disk. */
export const EVENT_CHECK_MS_MAX = 200;

export interface Polled {
  readonly isLive: boolean;
  /** The kernel may have received a full sync count. Until then each event is a failure. */
  readonly mayKnowSync: boolean;
  failed(): void;
  /** At the first check the kernel had not raised its event for a full sync count. */
  hasNotSynced?(): void;
}

/**
 * Notices a flush that a leg has failed. The kernel holds that flush until the next table, and sends no
 * request. It only counts an event of the mirror's device (dm-raid1.c: fail_mirror, do_failures).
 */
export class EventPoll {
  /** An event showed a failure. The owner resets this. */
  hasFailed = false;
  readonly #mirror: Polled;
  #read: (() => Promise<MapperDevice>) | null = null;
  #lastCheck: Promise<void> = Promise.resolve();
  /**
   * All regions were in sync at the first check. So an event before the next poll may be just the sync event.
   */
  #maySyncEventFollow = false;
  #seen: EventWords = [0, 0];
  #state: 'new' | 'polling' | 'closed' = 'new';

  constructor(mirror: Polled) {
    this.#mirror = mirror;
  }

  get isPolling(): boolean {
    return this.#read !== null && this.#mirror.isLive;
  }

  /**
   * Resolves after the first check. Later calls do nothing. Never rejects.
   *
   * @param seen the events that were judged already, if that is known.
   */
  async start(find: () => Promise<(() => Promise<MapperDevice>) | null>, seen?: EventWords): Promise<void> {
    if (this.#state !== 'new') return;
    this.#state = 'polling';
    this.#seen = seen ?? this.#seen;
    this.#read = await find().catch(() => null);
    if (this.#read === null) return;
    await this.#poll();
    if (isSyncEventDue(this.#seen)) this.#mirror.hasNotSynced?.();
  }

  /** Resolves when all events until now are judged, or after {@link EVENT_CHECK_MS_MAX}. */
  checkNow(): Promise<void> {
    return withTimeout(this.#queueCheck(), EVENT_CHECK_MS_MAX);
  }

  close(): void {
    this.#state = 'closed';
  }

  async #poll(): Promise<void> {
    const isFirst = this.#seen[1] === 0;
    await this.#queueCheck();
    this.#maySyncEventFollow &&= isFirst;
    if (this.#state !== 'closed') setTimeout(() => void this.#poll(), POLL_MS.progress).unref();
  }

  /** Checks run one at a time, so that event counts are judged in order. */
  #queueCheck(): Promise<void> {
    this.#lastCheck = this.#lastCheck.then(() => this.#check());
    return this.#lastCheck;
  }

  async #check(): Promise<void> {
    const device = this.isPolling ? await this.#read?.().catch(() => null) : null;
    if (device == null || this.#state === 'closed' || !this.#mirror.isLive) return;
    const { words, hasFailed } = judgeEvents(this.#seen, device, this.#mirror.mayKnowSync);
    if (this.#seen[1] === 0) this.#maySyncEventFollow = this.#mirror.mayKnowSync;
    this.#seen = words;
    this.hasFailed ||= hasFailed && !this.#maySyncEventFollow;
    this.#maySyncEventFollow &&= !hasFailed;
    if (hasFailed) this.#mirror.failed();
  }
}
