import { applyEntries } from '../agreed/apply.js';
import { decodeEntries, type Entry, EntryType } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';

/**
 * Limit on messages in the tail. More would change more words between two copies than a `TrackedBitmap`
 * searches without a set.
 */
const MESSAGES_MAX = 16;

/** The tail takes no message with more bytes of entries. */
const ENTRY_BYTES_MAX = 128;

/** Words before the entries of a message. */
const MESSAGE = { nodeId: 0, bytes: 1, hash: 2 } as const;
const MESSAGE_WORDS = 3;

export const TAIL_WORDS = MESSAGES_MAX * (MESSAGE_WORDS + ENTRY_BYTES_MAX / 4);

/** The effect of these entries depends on nothing that a copy leaves out. */
function isPlain(type: EntryType): boolean {
  return (
    type === EntryType.MARK ||
    type === EntryType.UNMARK ||
    type === EntryType.SYNCED ||
    type === EntryType.LEASE ||
    type === EntryType.RELEASE
  );
}

/**
 * The last ordered messages, in memory that outlives the process. They bring a slightly older copy of the
 * state up to date. Saving a message costs a fraction of saving what it changes.
 *
 * | words of a message | what                                              |
 * |                  3 | u32 node, bytes of entries, digest of the state after them |
 * |              n / 4 | the entries as they came                          |
 *
 * A separate word holds the number of messages, and names their copy: bits 0 to 7 the number, bit 8 the
 * copy's generation, and bits 16 to 31 the complement of the lower half. 0 is no message.
 */
export class MessageTail {
  readonly #words: Uint32Array;
  readonly #bytes: Uint8Array;
  #count = 0;
  #used = 0;

  /** `words`: {@link TAIL_WORDS} of them. */
  constructor(words: Uint32Array) {
    this.#words = words;
    this.#bytes = new Uint8Array(words.buffer, words.byteOffset, words.byteLength);
  }

  /** The copy is newer now: the tail begins anew. */
  restart(): void {
    this.#count = 0;
    this.#used = 0;
  }

  /**
   * Adds the message that led to `state`. Returns the word that the caller must store to make it count. 0:
   * the tail is full, or does not take such messages.
   */
  add(
    state: ReplicatedState,
    nodeId: number,
    entries: readonly Entry[],
    payload: Uint8Array,
    generation: number,
  ): number {
    const { byteLength } = payload;
    if (this.#count === MESSAGES_MAX || byteLength > ENTRY_BYTES_MAX) return 0;
    for (let i = 0; i < entries.length; i++) if (!isPlain((entries[i] as Entry).type)) return 0;
    const at = this.#used;
    this.#words[at + MESSAGE.nodeId] = nodeId;
    this.#words[at + MESSAGE.bytes] = byteLength;
    this.#words[at + MESSAGE.hash] = state.hash.low;
    const from = 4 * (at + MESSAGE_WORDS);
    for (let i = 0; i < byteLength; i++) this.#bytes[from + i] = payload[i] as number;
    this.#used = at + MESSAGE_WORDS + byteLength / 4;
    return wordOf(++this.#count, generation);
  }

  /**
   * Applies the messages that `word` counts to `state`, the copy of this generation. False if they are
   * damaged.
   */
  replay(word: number, generation: number, state: ReplicatedState): boolean {
    const count = countIn(word, generation);
    let at = 0;
    for (let i = 0; i < count; i++) {
      const bytes = this.#words[at + MESSAGE.bytes] as number;
      const from = 4 * (at + MESSAGE_WORDS);
      if (!(bytes <= ENTRY_BYTES_MAX)) return false;
      const payload = this.#bytes.subarray(from, from + bytes);
      const entries = decodeEntries(payload, state.regionCount);
      if (entries === null) return false;
      applyEntries(state, { nodeId: this.#words[at + MESSAGE.nodeId] as number, pid: 0 }, entries, payload);
      if (state.hash.low !== this.#words[at + MESSAGE.hash]) return false;
      at += MESSAGE_WORDS + bytes / 4;
    }
    return count >= 0;
  }
}

function wordOf(count: number, generation: number): number {
  const value = (generation << 8) | count;
  return (value | (~value << 16)) >>> 0;
}

/**
 * The number of messages that follow the copy of this generation, according to `word`; −1 if it is damaged.
 */
export function countIn(word: number, generation: number): number {
  if (word === 0) return 0;
  const count = word & 0xff;
  const own = (word >>> 8) & 0xff;
  if (count > MESSAGES_MAX || own > 1 || wordOf(count, own) !== word) return -1;
  return own === generation ? count : 0;
}
