import { bitmapBytes } from '@dmlog/bitmap';
import { bootIdWords, type Entry } from '../agreed/entries.js';
import type { NodeState } from '../agreed/node-state.js';
import { encodeNodeFlags } from '../agreed/snapshot.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { TrackedBitmap } from '../agreed/tracked-bitmap.js';
import type { RingId } from '../group/contract.js';
import { type History, type Joiner, NO_JOINERS } from '../membership/history.js';
import { CopyJournal } from './copy-journal.js';
import { CopyReader } from './copy-reader.js';
import { countIn, MessageTail, TAIL_WORDS } from './message-tail.js';
import {
  AT,
  CONTROL,
  CONTROL_WORDS,
  copyNodes,
  EPOCH_WORDS,
  FIRST_EPOCH,
  FIRST_NODE,
  HEAD_WORDS,
  JOINER_WORDS,
  JOINERS_MAX,
  JOURNAL_WORDS,
  NODE,
  NODE_WORDS,
  STATE_BITMAPS,
} from './state-copy-layout.js';

/** What {@link StateCopy.drop} leaves in the place of "valid". */
const DROPPED = 2;

/**
 * A copy of a {@link ReplicatedState} in memory that outlives the process, for a restarted daemon. The copy
 * moves from one position to the next in one step. Changes go into a journal first (`CopyJournal`). They
 * count once the journal's length is stored, and are then applied. A process that dies leaves the state
 * before or after. Steps that change too much make the copy invalid while they are written. Most messages are
 * only stored as they came, and their changes are written with the next full step (`MessageTail`).
 *
 * | words            | what                                                                                              |
 * |------------------|---------------------------------------------------------------------------------------------------|
 * | 4                | 1 if valid, 2 if dropped, pairs in the journal (0 for none), their check, messages in the tail                   |
 * | 4096             | the journal: (index, value) pairs                                                                  |
 * | 560              | the tail: messages that came after what follows                                                    |
 * | 17               | digest of all that follows, position, hash, agreed ring, search from, writer, counts of the bitmaps, epoch, generation of the tail |
 * | 8 × 3            | the epochs before, and the positions at which they ended; 0: none                                   |
 * | 16 × 136         | nodes: id, boot id, flags, number of marks, leases in runs; id 0: free                              |
 * | (4 + n) bitmaps  | in sync, suspect, given up, assumed in sync; marks of each of {@link copyNodes} nodes. One that counts 0 is all zero    |
 * | 16 × 2           | joiners that may have a snapshot of it: id, nonce; id 0: none                                       |
 *
 * Host byte order: it leaves neither the machine nor the boot.
 */
export class StateCopy {
  readonly #control: Uint32Array;
  readonly #journal: CopyJournal;
  readonly #tail: MessageTail;
  readonly #data: Uint32Array;
  readonly #bitmapWords: number;
  readonly #firstJoiner: number;
  readonly #regionCount: number;
  /** Which node has which slot, as it was written last. */
  readonly #slots: (NodeState | null)[];
  /** Slots from here on are free. */
  #slotsEnd = 0;
  /** Bitmaps that may hold ones. Reading the others would allocate pages for the holes of the file. */
  readonly #touched: boolean[];
  #state: ReplicatedState | null = null;
  #position = -1;
  #joiners: readonly Joiner[] = NO_JOINERS;
  #agreedRing: RingId | null = null;
  /** The generation of the tail that follows the last save. */
  #generation = 0;

  static bytes(regionCount: number): number {
    const bitmaps = STATE_BITMAPS + copyNodes(regionCount);
    const words = CONTROL_WORDS + JOURNAL_WORDS + TAIL_WORDS + HEAD_WORDS + JOINERS_MAX * JOINER_WORDS;
    return 4 * words + bitmaps * bitmapBytes(regionCount);
  }

  /**
   * `memory` starts at a multiple of 4 in its buffer. It is all zero, or what an earlier process left. Throws
   * RangeError if it is too small.
   */
  constructor(memory: Uint8Array, regionCount: number) {
    if (memory.byteLength < StateCopy.bytes(regionCount)) {
      throw new RangeError('the memory is too small for a copy of this state');
    }
    const words = (from: number, count: number) =>
      new Uint32Array(memory.buffer, memory.byteOffset + 4 * from, count);
    this.#regionCount = regionCount;
    this.#slots = new Array(copyNodes(regionCount)).fill(null);
    this.#touched = new Array(STATE_BITMAPS + this.#slots.length).fill(false);
    this.#bitmapWords = bitmapBytes(regionCount) / 4;
    this.#control = words(0, CONTROL_WORDS);
    this.#firstJoiner = HEAD_WORDS + this.#touched.length * this.#bitmapWords;
    const firstData = CONTROL_WORDS + JOURNAL_WORDS + TAIL_WORDS;
    this.#tail = new MessageTail(words(CONTROL_WORDS + JOURNAL_WORDS, TAIL_WORDS));
    this.#data = words(firstData, this.#firstJoiner + JOINERS_MAX * JOINER_WORDS);
    this.#journal = new CopyJournal(
      this.#control,
      words(CONTROL_WORDS, JOURNAL_WORDS),
      this.#data,
      (target, index, value) => this.store(target, index, value),
    );
  }

  /** What an earlier process left; null if there is nothing, or it cannot be trusted. */
  load(): History | null {
    this.#touched.fill(true);
    if (this.#control[CONTROL.valid] !== 1 || !this.#journal.replay()) return null;
    const reader = new CopyReader(this.#data, this.#regionCount);
    if (!reader.isWhole()) return null;
    try {
      const history = reader.decode();
      const word = this.#control[CONTROL.tail] as number;
      return this.#tail.replay(word, this.#data[AT.generation] as number, history.state) ? history : null;
    } catch {
      return null;
    }
  }

  /** There is no state, and none was lost: it was dropped, or never saved, not even a part of one. */
  get isEmpty(): boolean {
    return this.#control[CONTROL.valid] === DROPPED || this.#isBlank;
  }

  get #isBlank(): boolean {
    return this.#control.every((word) => word === 0) && this.#data.every((word) => word === 0);
  }

  /** Invalidates the copy: a later process finds no state. */
  drop(): void {
    this.store(this.#control, CONTROL.valid, DROPPED);
    this.#state = null;
  }

  /**
   * Records the message of `nodeId` that led to `state`. `payload` is `entries` as bytes. This is cheaper
   * than {@link save}, which then has nothing to do. Does nothing if the copy is not at the previous
   * position, or the message is of a rare kind.
   */
  record(state: ReplicatedState, nodeId: number, entries: readonly Entry[], payload: Uint8Array): void {
    if (state !== this.#state || state.position !== this.#position + 1) return;
    const word = this.#tail.add(state, nodeId, entries, payload, this.#generation);
    if (word === 0) return;
    this.store(this.#control, CONTROL.tail, word);
    this.#position = state.position;
  }

  /**
   * Brings the copy up to `state`. The cost is in proportion to what has changed. `joiners` must be a new
   * list if the joiners have changed.
   */
  save(state: ReplicatedState, agreedRing: RingId, joiners = NO_JOINERS): void {
    if (
      state === this.#state &&
      state.position === this.#position &&
      joiners === this.#joiners &&
      agreedRing === this.#agreedRing
    )
      return;
    if (state.nodes.size > this.#slots.length || joiners.length > JOINERS_MAX) return this.drop();
    const isOther = state !== this.#state || this.#control[CONTROL.valid] !== 1;
    this.#journal.begin();
    this.#generation = this.#nextGeneration();
    const slots = this.#assignSlots(state);
    if (this.#control[CONTROL.valid] !== 1 || !this.#collect(state, agreedRing, slots, joiners, isOther)) {
      this.#journal.beginDirect();
      this.#collect(state, agreedRing, slots, joiners, isOther);
      this.#journal.endDirect();
    } else {
      this.#journal.commit();
    }
    this.#tail.restart();
    if (slots !== this.#slots) this.#commitSlots(slots);
    for (let slot = 0; slot < this.#slotsEnd; slot++) this.#slots[slot]?.marks.forgetChanges();
    state.inSync.forgetChanges();
    state.suspect.forgetChanges();
    state.givenUp.forgetChanges();
    state.believed.forgetChanges();
    this.#state = state;
    this.#position = state.position;
    this.#joiners = joiners;
    this.#agreedRing = agreedRing;
  }

  /** Every change of the memory goes through here, in the order in which a process that dies leaves them. */
  protected store(words: Uint32Array, index: number, value: number): void {
    words[index] = value;
  }

  // Writing

  /**
   * The tail belongs to one generation of the copy, 0 or 1. Its messages are void once the copy has the
   * other.
   */
  #nextGeneration(): number {
    const generation = this.#data[AT.generation] as number;
    const count = countIn(this.#control[CONTROL.tail] as number, generation);
    // This tail belongs to a copy that was not trusted.
    if (count < 0) this.store(this.#control, CONTROL.tail, 0);
    return count > 0 ? generation ^ 1 : generation;
  }

  #commitSlots(slots: readonly (NodeState | null)[]): void {
    this.#slotsEnd = 0;
    for (const [slot, node] of slots.entries()) {
      this.#slots[slot] = node;
      if (node !== null) this.#slotsEnd = slot + 1;
    }
  }

  /** Whether exactly the nodes of the state have a slot. */
  #hasSlotsFor(state: ReplicatedState): boolean {
    let assigned = 0;
    for (let slot = 0; slot < this.#slotsEnd; slot++) {
      const node = this.#slots[slot] as NodeState | null;
      if (node === null) continue;
      if (state.nodes.get(node.nodeId) !== node) return false;
      assigned++;
    }
    return assigned === state.nodes.size;
  }

  /** Assigns slots to the nodes. A node keeps the slot that it has. */
  #assignSlots(state: ReplicatedState): (NodeState | null)[] {
    if (this.#hasSlotsFor(state)) return this.#slots;
    const slots = this.#slots.map((node) =>
      node === null || !state.nodes.has(node.nodeId) ? null : (state.nodes.get(node.nodeId) ?? null),
    );
    for (const node of state.nodes.values()) if (!slots.includes(node)) slots[slots.indexOf(null)] = node;
    return slots;
  }

  /** False if the journal has no room for all that has changed. */
  #collect(
    state: ReplicatedState,
    agreedRing: RingId,
    slots: readonly (NodeState | null)[],
    joiners: readonly Joiner[],
    isOther: boolean,
  ): boolean {
    this.#journal.put64(AT.position, state.position);
    this.#journal.put(AT.hash, state.hash.high);
    this.#journal.put(AT.hash + 1, state.hash.low);
    this.#journal.put(AT.agreedRing, agreedRing.nodeId);
    this.#journal.put64(AT.agreedRing + 1, agreedRing.seq);
    this.#journal.put64(AT.searchFrom, state.searchFrom);
    this.#journal.put(AT.writer, state.writer);
    this.#journal.put(AT.epoch, state.epoch);
    this.#journal.put(AT.generation, this.#generation);
    const { lineage } = state;
    for (let i = 0; i < lineage.length; i++) {
      const { epoch, end } = lineage[i] as (typeof lineage)[0];
      this.#journal.put(FIRST_EPOCH + i * EPOCH_WORDS, epoch);
      this.#journal.put64(FIRST_EPOCH + i * EPOCH_WORDS + 1, end);
    }
    this.#putCounted(0, state.inSync, isOther);
    this.#putCounted(1, state.suspect, isOther);
    this.#putCounted(2, state.givenUp, isOther);
    this.#putCounted(3, state.believed, isOther);
    if (isOther || joiners !== this.#joiners) this.#putJoiners(joiners);
    const slotsEnd = slots === this.#slots && !isOther ? this.#slotsEnd : slots.length;
    for (let slot = 0; slot < slotsEnd; slot++) {
      const node = slots[slot] as NodeState | null;
      const isNew = isOther || node !== this.#slots[slot];
      this.#putNode(slot, node, state, isNew);
      if (node !== null) this.#putBitmap(STATE_BITMAPS + slot, node.marks, isNew);
      else if (isNew) this.#putZeros(STATE_BITMAPS + slot);
    }
    return this.#journal.hasRoom;
  }

  #putJoiners(joiners: readonly Joiner[]): void {
    for (let i = 0; i < JOINERS_MAX; i++) {
      this.#journal.put(this.#firstJoiner + i * JOINER_WORDS, joiners[i]?.nodeId ?? 0);
      this.#journal.put(this.#firstJoiner + i * JOINER_WORDS + 1, joiners[i]?.nonce ?? 0);
    }
  }

  /** A bitmap of the state itself, and how many regions it has. */
  #putCounted(index: number, bitmap: TrackedBitmap, whole: boolean): void {
    this.#journal.put(AT.inSync + index, bitmap.count);
    this.#putBitmap(index, bitmap, whole);
  }

  #putNode(slot: number, node: NodeState | null, state: ReplicatedState, isNew: boolean): void {
    const at = FIRST_NODE + slot * NODE_WORDS;
    this.#journal.put(at + NODE.id, node?.nodeId ?? 0);
    if (node === null) return;
    // Parsing the boot id takes longer than all else here. It never changes: another boot has another
    // `NodeState`.
    if (isNew) {
      for (const [i, word] of bootIdWords(node.bootId).entries())
        this.#journal.put(at + NODE.bootId + i, word);
    }
    this.#journal.put(at + NODE.flags, encodeNodeFlags(state, node));
    this.#journal.put(at + NODE.marks, node.marks.count);
    this.#putLeases(at, node.leases);
  }

  /** As runs: most leases follow each other, and they end one by one from the front. */
  #putLeases(at: number, leases: readonly number[]): void {
    let runs = 0;
    for (let i = 0; i < leases.length; ) {
      const first = leases[i++] as number;
      let length = 1;
      while (i < leases.length && leases[i] === first + length) {
        length++;
        i++;
      }
      this.#journal.put(at + NODE.firstRun + 2 * runs, first);
      this.#journal.put(at + NODE.firstRun + 2 * runs + 1, length);
      runs++;
    }
    this.#journal.put(at + NODE.runs, runs);
  }

  #putBitmap(index: number, bitmap: TrackedBitmap, whole: boolean): void {
    const base = HEAD_WORDS + index * this.#bitmapWords;
    const { words32 } = bitmap;
    const changed = whole ? -1 : bitmap.changedCount;
    if (bitmap.count === 0 && !this.#touched[index]) return;
    if (changed >= 0) {
      for (let i = 0; i < changed; i++) {
        const w = bitmap.changedWord(i);
        this.#journal.put(base + w, words32[w] as number);
      }
    } else {
      for (let w = 0; w < words32.length && this.#journal.hasRoom; w++)
        this.#journal.put(base + w, words32[w] as number);
    }
    this.#touched[index] = true;
  }

  #putZeros(index: number): void {
    if (!this.#touched[index]) return;
    const base = HEAD_WORDS + index * this.#bitmapWords;
    for (let w = 0; w < this.#bitmapWords && this.#journal.hasRoom; w++) this.#journal.put(base + w, 0);
  }

  /** @deprecated Use {@link record}. */
  note(...message: Parameters<StateCopy['record']>): void {
    this.record(...message);
  }
}
