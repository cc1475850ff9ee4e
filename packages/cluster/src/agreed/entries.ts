/**
 * Entries: what an ENTRIES message consists of. Each is a header of 8 bytes (u8 type, 3 bytes 0, u32 length
 * of the body) and a body of u32 words. Every member applies them in order. All members ignore the whole
 * message if one entry is bad.
 */

import type { RegionBitmap } from '@dmlog/bitmap';
import { getU32, setU32 } from './bytes.js';

export const EntryType = {
  /** Regions that the sender's kernel is going to write. */
  MARK: 1,
  /** Regions that the sender has not been writing for a while; the legs' caches were flushed since. */
  UNMARK: 2,
  /** Regions leased to the sender that its kernel has recovered. */
  SYNCED: 3,
  /** Regions in which a leg failed, while writing or recovering. */
  FAILED: 4,
  /**
   * (want, preferred + 1): lease regions to the sender until it has `want`, region `preferred` first;
   * preferred + 1 is 0 for none.
   */
  LEASE: 5,
  /** The sender gives its leases back. */
  RELEASE: 6,
  /**
   * The sender has the state: 16 bytes of boot id. Its mirror counts as suspended until RESUMED or
   * RECONNECTED.
   */
  READY: 7,
  /** The sender's mirror is live, and its kernel asks about every region again. */
  RESUMED: 8,
  /**
   * The sender's mirror is suspended. Body: (0), or (1) if its kernel may write regions on one leg again when
   * the same table is resumed.
   */
  SUSPENDED: 9,
  /**
   * The sender's mirror has stayed live, or was resumed with a table that writes regions on one leg. Body:
   * (0), or (1) if its marks are not known.
   */
  RECONNECTED: 10,
  /**
   * Boot id, then runs: regions that the sender's kernel has marked. The sender abandons its own history, and
   * the BROUGHT entries merge what it knows into the group's (`mergeHistories`).
   */
  BROUGHT_MARKS: 11,
  /** Boot id, then runs: regions that are not in sync in the abandoned history. */
  BROUGHT_DOUBTS: 12,
  /**
   * Runs: regions that are dirty on the image and clean in the state. Sent by the writer that has taken the
   * image over.
   */
  FOUND_DIRTY: 13,
  /**
   * Node id and boot id of a third node, then runs: what that node's kernel may be writing, according to the
   * abandoned history.
   */
  BROUGHT_OTHERS: 14,
  /** Boot id, then runs: regions that the sender's kernel may be recovering, or writes on one leg only. */
  BROUGHT_GIVEN_UP: 15,
  /**
   * The sender is the writer, and writes no more. From here on the participant with the lowest node id is the
   * writer.
   */
  TRANSFER_WRITER: 16,
  /**
   * Boot id, then runs: regions that are in sync in the abandoned history. The sender's kernel may have
   * cached that answer, and does not ask again.
   */
  BROUGHT_IN_SYNC: 17,
  /** The sender's marks have not been acknowledged for a while. Every receiver answers with its position. */
  REQUEST_ACKS: 18,
  /** The sender began a write to the image as the writer, and the write ended after it had lost that role. */
  WROTE_LATE: 19,
} as const;
export type EntryType = (typeof EntryType)[keyof typeof EntryType];

/**
 * (node id): that absent node has no table any more. Older daemons cannot decode it: see `Member.removeAbsent`.
 * It is not in {@link EntryType}, because released programs may rely on that union.
 */
export const DEPARTED = 20 as EntryType;

export interface Entry {
  readonly type: EntryType;
  readonly words: Uint32Array;
}

const ENTRY_HEADER_BYTES = 8;
export const BOOT_ID_WORDS = 4;

/** Approximate limit on the words of one entry. */
export const WORDS_PER_ENTRY_MAX = 8192;

/**
 * Bytes of entries in one message at most: two full entries would be more than a group should carry at once
 * (64 KiB).
 */
const ENTRY_BYTES_PER_MESSAGE_MAX = 48 * 1024;

export function encodeEntries(entries: readonly Entry[]): Uint8Array {
  let length = 0;
  for (const { words } of entries) length += ENTRY_HEADER_BYTES + words.byteLength;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const { type, words } of entries) {
    bytes[at] = type;
    setU32(bytes, at + 4, words.byteLength);
    at += ENTRY_HEADER_BYTES;
    for (let i = 0; i < words.length; i++) setU32(bytes, at + 4 * i, words[i] as number);
    at += words.byteLength;
  }
  return bytes;
}

/** Packs entries into as many messages as they need, in order. */
export function packEntries(entries: readonly Entry[]): Entry[][] {
  const packs: Entry[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const one of entries) {
    const more = ENTRY_HEADER_BYTES + one.words.byteLength;
    if (bytes + more > ENTRY_BYTES_PER_MESSAGE_MAX) {
      packs.push([]);
      bytes = 0;
    }
    packs.at(-1)?.push(one);
    bytes += more;
  }
  return packs;
}

/** All entries, checked for a log of `regionCount` regions; null if one of them is bad. */
export function decodeEntries(bytes: Uint8Array, regionCount: number): Entry[] | null {
  const entries: Entry[] = [];
  for (let at = 0; at < bytes.byteLength; ) {
    if (at + ENTRY_HEADER_BYTES > bytes.byteLength) return null;
    const type = bytes[at] as number;
    const length = getU32(bytes, at + 4);
    at += ENTRY_HEADER_BYTES;
    if (length % 4 !== 0 || at + length > bytes.byteLength) return null;
    const words = new Uint32Array(length / 4);
    for (let i = 0; i < words.length; i++) words[i] = getU32(bytes, at + 4 * i);
    at += length;
    if (!isValid(type, words, regionCount)) return null;
    entries.push({ type: type as EntryType, words });
  }
  return entries;
}

function isValid(type: number, words: Uint32Array, regionCount: number): boolean {
  switch (type) {
    case EntryType.MARK:
    case EntryType.UNMARK:
    case EntryType.SYNCED:
    case EntryType.FAILED:
      return words.length > 0 && words.every((region) => region < regionCount);
    case EntryType.LEASE:
      return words.length === 2 && (words[1] as number) <= regionCount;
    case EntryType.RELEASE:
    case EntryType.TRANSFER_WRITER:
    case EntryType.REQUEST_ACKS:
    case EntryType.WROTE_LATE:
    case EntryType.RESUMED:
      return words.length === 0;
    case EntryType.READY:
      return words.length === BOOT_ID_WORDS;
    case EntryType.SUSPENDED:
    case EntryType.RECONNECTED:
    case DEPARTED:
      return words.length === 1;
    case EntryType.BROUGHT_MARKS:
    case EntryType.BROUGHT_DOUBTS:
    case EntryType.BROUGHT_GIVEN_UP:
    case EntryType.BROUGHT_IN_SYNC:
      return words.length >= BOOT_ID_WORDS && areRuns(words.subarray(BOOT_ID_WORDS), regionCount);
    case EntryType.BROUGHT_OTHERS:
      return words.length > BOOT_ID_WORDS && areRuns(words.subarray(1 + BOOT_ID_WORDS), regionCount);
    case EntryType.FOUND_DIRTY:
      return areRuns(words, regionCount);
    default:
      return false;
  }
}

export function areRuns(words: Uint32Array, regionCount: number): boolean {
  if (words.length % 2 !== 0) return false;
  for (let i = 0; i < words.length; i += 2) {
    const [from, length] = [words[i] as number, words[i + 1] as number];
    if (length === 0 || from + length > regionCount) return false;
  }
  return true;
}

const NO_WORDS = new Uint32Array(0);

export function entry(type: EntryType, words: ArrayLike<number> = NO_WORDS): Entry {
  return { type, words: words instanceof Uint32Array ? words : Uint32Array.from(words) };
}

/** Splits `regions` into entries of `type`, each of at most {@link WORDS_PER_ENTRY_MAX} regions. */
export function regionEntries(type: EntryType, regions: ArrayLike<number>): Entry[] {
  const entries: Entry[] = [];
  for (let from = 0; from < regions.length; from += WORDS_PER_ENTRY_MAX) {
    const to = Math.min(regions.length, from + WORDS_PER_ENTRY_MAX);
    const words = new Uint32Array(to - from);
    for (let i = from; i < to; i++) words[i - from] = regions[i] as number;
    entries.push({ type, words });
  }
  return entries;
}

/** The set bits of `bitmap` as entries of (first region, length) pairs, `head` before them in each. */
export function runEntries(type: EntryType, bitmap: RegionBitmap, head: readonly number[] = []): Entry[] {
  const entries: Entry[] = [];
  let words = [...head];
  for (let from = bitmap.nextOne(0); from >= 0; ) {
    const zero = bitmap.nextZero(from);
    const to = zero < 0 ? bitmap.regionCount : zero;
    words.push(from, to - from);
    from = bitmap.nextOne(to);
    if (from >= 0 && words.length < WORDS_PER_ENTRY_MAX) continue;
    entries.push(entry(type, words));
    words = [...head];
  }
  return entries;
}

/** The set bits of `bitmap` as (first region, length) pairs, in parts that fit into a message. */
export function splitRuns(bitmap: RegionBitmap): Uint32Array[] {
  return runEntries(EntryType.FOUND_DIRTY, bitmap).map(({ words }) => words);
}

/** The longest of those pairs that fit into one part. */
export function longestRuns(bitmap: RegionBitmap): Uint32Array {
  let runs: [from: number, length: number][] = [];
  for (const words of splitRuns(bitmap)) {
    for (let i = 0; i < words.length; i += 2) runs.push([words[i] as number, words[i + 1] as number]);
    runs = runs.sort((a, b) => b[1] - a[1]).slice(0, WORDS_PER_ENTRY_MAX / 2);
  }
  return Uint32Array.from(runs.sort((a, b) => a[0] - b[0]).flat());
}

/** Calls `each` for every region of the runs. */
export function forRuns(words: Uint32Array, each: (region: number) => void): void {
  for (let i = 0; i < words.length; i += 2) {
    const from = words[i] as number;
    const to = from + (words[i + 1] as number);
    for (let region = from; region < to; region++) each(region);
  }
}

export function bootIdWords(bootId: string): number[] {
  return [0, 8, 16, 24].map((at) => Number.parseInt(bootId.slice(at, at + 8), 16));
}

export function bootIdText(words: Uint32Array): string {
  let text = '';
  for (let i = 0; i < BOOT_ID_WORDS; i++) text += (words[i] as number).toString(16).padStart(8, '0');
  return text;
}
