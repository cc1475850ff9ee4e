import type { MapperDevice } from '../devices/mapper-control.js';
import { type EventCounts, isSyncEventDue, judgeEvents } from '../devices/mirror-events.js';
import { EventPoll, type LegCheck } from '../leg-health/event-poll.js';
import type { TableFacts } from './table-facts.js';

type FindEvents = () => Promise<(() => Promise<MapperDevice>) | null>;
type KeptEvents = Pick<TableFacts, 'quietEvents' | 'recordQuietEvents'>;

export interface Polled {
  readonly isLive: boolean;
  /** The kernel may have received a full sync count. Until then each event is a failure. */
  readonly mayKnowSync: boolean;
  /** The kernel's worker has asked again after a full sync count, which it does only after a failure. */
  readonly hasRecounted?: boolean;
  failed(): void;
  /** At the first check the kernel had not raised its event for a full sync count. */
  hasNotSynced?(): void;
}

/** Judges the events of a local table for the failover. A disk log keeps its own count of them, for its flushes. */
export class TableEvents {
  /** An event showed a failure. The owner resets this. */
  hasFailed = false;
  /** Counts the reads of the events that have begun. */
  readCount = 0;
  /** {@link readCount} as of the last read before any event showed a failure. */
  lastQuietRead = 0;
  /** No event has shown a failure, and none has come since a previous daemon's last check. */
  isQuiet = true;
  readonly #kept: KeptEvents | null;
  readonly #mirror: Polled;
  readonly #poll: EventPoll;
  #read: (() => Promise<MapperDevice>) | null = null;
  #lastRead: Promise<MapperDevice | null> = Promise.resolve(null);
  #started: Promise<void> | null = null;
  #seen: EventCounts = [0, 0];
  /**
   * All regions were in sync at the first check. So an event before the next poll may be just the sync event.
   */
  #maySyncEventFollow = false;
  #hadSeenAtLastPoll = false;

  /** @param kept for a core log, which has no room for `EventCounts`. */
  constructor(mirror: Polled, kept: KeptEvents | null = null) {
    this.#kept = kept;
    this.#mirror = mirror;
    this.#poll = new EventPoll({
      hasEvents: () => this.isPolling,
      read: () => this.#readInTurn(),
      judge: (device) => this.#judge(device),
      afterPoll: () => {
        this.#maySyncEventFollow &&= !this.#hadSeenAtLastPoll;
        this.#hadSeenAtLastPoll = this.#seen[1] !== 0;
      },
    });
  }

  get isPolling(): boolean {
    return this.#read !== null && this.#mirror.isLive;
  }

  /**
   * Only the first call begins to poll. Each call resolves after the first check, and never rejects.
   *
   * @param seen the events that were judged already, if that is known.
   */
  start(find: FindEvents, seen?: EventCounts): Promise<void> {
    this.#started ??= this.#start(find, seen);
    return this.#started;
  }

  async #start(find: FindEvents, seen?: EventCounts): Promise<void> {
    this.#seen = seen ?? this.#seen;
    this.#read = await find().catch(() => null);
    if (this.#read === null) return;
    await this.#poll.poll();
    if (isSyncEventDue(this.#seen)) this.#mirror.hasNotSynced?.();
  }

  /** See `EventPoll.checkNow`. */
  checkNow(msMax: number): Promise<LegCheck> {
    return this.#poll.checkNow(msMax);
  }

  close(): void {
    this.#started ??= Promise.resolve();
    this.#poll.close();
  }

  /** Reads run one at a time, so that event counts are judged in order. */
  #readInTurn(): Promise<MapperDevice | null> {
    this.#lastRead = this.#lastRead.then(() => {
      this.readCount++;
      return this.isPolling ? (this.#read?.().catch(() => null) ?? null) : null;
    });
    return this.#lastRead;
  }

  #judge(device: MapperDevice): void {
    const { counts, hasFailed } = judgeEvents(this.#seen, device, this.#mirror.mayKnowSync);
    if (this.#seen[1] === 0) {
      this.#maySyncEventFollow = this.#mirror.mayKnowSync;
      this.isQuiet = (((this.#kept?.quietEvents ?? device.events) - device.events) & 0xffff) === 0;
    }
    this.#seen = counts;
    const isFailure = hasFailed && (!this.#maySyncEventFollow || this.#mirror.hasRecounted === true);
    this.hasFailed ||= isFailure;
    this.isQuiet &&= !isFailure;
    this.#maySyncEventFollow &&= !hasFailed;
    if (hasFailed) this.#mirror.failed();
    else if (this.isQuiet) {
      this.lastQuietRead = this.readCount;
      this.#kept?.recordQuietEvents(device.events);
    }
  }
}
