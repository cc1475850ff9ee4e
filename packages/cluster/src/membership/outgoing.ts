import { type Entry, encodeEntries, packEntries } from '../agreed/entries.js';
import type { GroupMember, RingId } from '../group/contract.js';
import { layOutMessage, MessageKind, stamp } from './messages.js';

interface Unsettled {
  readonly number: number;
  readonly bytes: Uint8Array;
}

/**
 * A member's messages on their way out. Its changes are kept until they were applied, and sent again in every
 * ring in which it takes part.
 */
export class Outgoing {
  readonly #self: GroupMember;
  readonly #nonce: number;
  readonly #counters: { sent: number };
  #lastNumber = 0;
  #unsettled: Unsettled[] = [];
  #outbox: Uint8Array[] = [];

  constructor(self: GroupMember, nonce: number, counters: { sent: number }) {
    this.#self = self;
    this.#nonce = nonce;
    this.#counters = counters;
  }

  /** Number of the last change. */
  get lastNumber(): number {
    return this.#lastNumber;
  }

  /** Numbers the changes and keeps them; returns them as messages that have not been stamped. */
  number(entries: readonly Entry[]): Uint8Array[] {
    return packEntries(entries).map((pack) => {
      this.#lastNumber = (this.#lastNumber + 1) >>> 0 || 1;
      const bytes = this.message(MessageKind.ENTRIES, encodeEntries(pack), this.#lastNumber);
      this.#unsettled.push({ number: this.#lastNumber, bytes });
      return bytes;
    });
  }

  message(kind: MessageKind, payload: Uint8Array, number = 0): Uint8Array {
    return layOutMessage(kind, this.#nonce, number, payload);
  }

  /** Once for each message. `position`: what the sender has applied; 0 if it takes no part. */
  send(bytes: Uint8Array, ring: RingId, position: number): void {
    stamp(bytes, ring, position, this.#self);
    this.#counters.sent++;
    this.#outbox.push(bytes);
  }

  /** Sends copies, as stamping changes the bytes and the earlier message may still be queued. */
  sendUnsettled(ring: RingId, position: number): void {
    for (const { bytes } of this.#unsettled) this.send(bytes.slice(), ring, position);
  }

  /** A message of this member was applied. True if it was the oldest one that is kept. */
  settle(number: number): boolean {
    if (this.#unsettled[0]?.number !== number) return false;
    this.#unsettled.shift();
    return true;
  }

  /** Takes out what is to be sent, oldest first. Not to be changed: it may be sent again. */
  take(): Uint8Array[] {
    const outbox = this.#outbox;
    this.#outbox = [];
    return outbox;
  }
}
