import { bitmapBytes } from '@dmlog/bitmap';
import { digestChange } from '@dmlog/log/internal';
import { bootIdText } from '../agreed/entries.js';
import { LEASE_MAX } from '../agreed/leases.js';
import { restoreNodeFlags } from '../agreed/snapshot.js';
import { ReplicatedState } from '../agreed/state.js';
import { TrackedBitmap } from '../agreed/tracked-bitmap.js';
import type { History, Joiner } from '../membership/history.js';
import {
  AT,
  copyNodes,
  EPOCH_WORDS,
  FIRST_EPOCH,
  FIRST_NODE,
  HEAD_WORDS,
  JOINER_WORDS,
  NODE,
  NODE_WORDS,
  STATE_BITMAPS,
} from './state-copy-layout.js';

const U32 = 2 ** 32;

/** Reads the state that an earlier process left in a `StateCopy`. */
export class CopyReader {
  readonly #data: Uint32Array;
  readonly #regionCount: number;
  /** Nodes that the copy has room for. */
  readonly #slots: number;
  readonly #bitmapWords: number;
  readonly #firstJoiner: number;

  /** `data`: what follows the tail. */
  constructor(data: Uint32Array, regionCount: number) {
    this.#data = data;
    this.#regionCount = regionCount;
    this.#slots = copyNodes(regionCount);
    this.#bitmapWords = bitmapBytes(regionCount) / 4;
    this.#firstJoiner = HEAD_WORDS + (STATE_BITMAPS + this.#slots) * this.#bitmapWords;
  }

  /** Whether the stored digest matches the data. */
  isWhole(): boolean {
    const data = this.#data;
    let digest = 0;
    for (let i = AT.digest + 1; i < HEAD_WORDS; i++) digest ^= digestChange(i, 0, data[i] as number);
    for (let i = this.#firstJoiner; i < data.length; i++) digest ^= digestChange(i, 0, data[i] as number);
    for (let index = 0; index < STATE_BITMAPS + this.#slots; index++) {
      if (this.#countOf(index) === 0) continue;
      const base = HEAD_WORDS + index * this.#bitmapWords;
      for (let i = base; i < base + this.#bitmapWords; i++) digest ^= digestChange(i, 0, data[i] as number);
    }
    return digest >>> 0 === data[AT.digest];
  }

  #countOf(index: number): number {
    if (index < STATE_BITMAPS) return this.#data[AT.inSync + index] as number;
    const at = FIRST_NODE + (index - STATE_BITMAPS) * NODE_WORDS;
    return this.#data[at + NODE.id] === 0 ? 0 : (this.#data[at + NODE.marks] as number);
  }

  /** Throws an Error where the parts contradict each other. */
  decode(): History {
    const data = this.#data;
    const state = new ReplicatedState(this.#regionCount);
    state.position = this.#get64(AT.position);
    state.hash.high = data[AT.hash] as number;
    state.hash.low = data[AT.hash + 1] as number;
    state.searchFrom = this.#get64(AT.searchFrom);
    for (let slot = 0; slot < this.#slots; slot++) this.#decodeNode(slot, state);
    state.writer = data[AT.writer] as number;
    state.epoch = data[AT.epoch] as number;
    for (let at = FIRST_EPOCH; at < FIRST_NODE; at += EPOCH_WORDS) {
      const epoch = data[at] as number;
      if (epoch !== 0) state.lineage.push({ epoch, end: this.#get64(at + 1) });
    }
    const bitmaps = [0, 1, 2, 3].map((index) => {
      const bitmap = new TrackedBitmap(this.#regionCount);
      this.#load(index, bitmap);
      return bitmap;
    }) as [TrackedBitmap, TrackedBitmap, TrackedBitmap, TrackedBitmap];
    state.restore(...bitmaps);
    const joiners: Joiner[] = [];
    for (let at = this.#firstJoiner; at < data.length; at += JOINER_WORDS) {
      const nodeId = data[at] as number;
      if (nodeId !== 0) joiners.push({ nodeId, nonce: data[at + 1] as number });
    }
    const agreedRing = { nodeId: data[AT.agreedRing] as number, seq: this.#get64(AT.agreedRing + 1) };
    return { state, agreedRing, joiners };
  }

  #decodeNode(slot: number, state: ReplicatedState): void {
    const at = FIRST_NODE + slot * NODE_WORDS;
    const nodeId = this.#data[at + NODE.id] as number;
    if (nodeId === 0) return;
    const node = state.meet(nodeId, bootIdText(this.#data.subarray(at + NODE.bootId, at + NODE.bootId + 4)));
    restoreNodeFlags(state, node, this.#data[at + NODE.flags] as number);
    const runs = this.#data[at + NODE.runs] as number;
    for (let i = 0; i < runs && node.leases.length <= LEASE_MAX; i++) {
      const first = this.#data[at + NODE.firstRun + 2 * i] as number;
      const length = Math.min(this.#data[at + NODE.firstRun + 2 * i + 1] as number, LEASE_MAX + 1);
      for (let j = 0; j < length; j++) node.leases.push(first + j);
    }
    if (node.leases.length > LEASE_MAX) throw new Error(`node ${nodeId} has more than ${LEASE_MAX} leases`);
    this.#load(STATE_BITMAPS + slot, node.marks);
  }

  #load(index: number, bitmap: TrackedBitmap): void {
    const count = this.#countOf(index);
    if (count === 0) return;
    const from = HEAD_WORDS + index * this.#bitmapWords;
    const words = this.#data.subarray(from, from + this.#bitmapWords);
    bitmap.load(new Uint8Array(words.buffer, words.byteOffset, words.byteLength));
    if (bitmap.count !== count) throw new Error('a bitmap has another count than was written');
  }

  #get64(index: number): number {
    return (this.#data[index] as number) + (this.#data[index + 1] as number) * U32;
  }
}
