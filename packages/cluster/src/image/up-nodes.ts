import { Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ImageBuffer } from './image-buffer.js';

/** The image's second sector, which older programs preserve: node ids of 4 bytes each, up to the first 0. */
const LIST_AT = 512;
const LIST_NODES_MAX = 128;

const listIn = (image: Uint8Array): DataView =>
  new DataView(image.buffer, image.byteOffset + LIST_AT, 4 * LIST_NODES_MAX);

/** The nodes whose kernels may be using a mirror, as its image lists them. */
export function readUpNodes(image: Uint8Array): number[] {
  const list = listIn(image);
  const nodeIds = Array.from({ length: LIST_NODES_MAX }, (_, at) => list.getUint32(4 * at, true));
  return nodeIds.filter((nodeId) => nodeId !== 0);
}

/**
 * Keeps that list equal to the state's nodes that are not suspended (rule: a founder knows every kernel). The list
 * counts as a mark, so no FLUSH of a node is answered before it is listed.
 */
export class UpNodes {
  /** Whether a founder could ask this node about its tables. Null: the image has no list. */
  canBeAsked: ((nodeId: number) => boolean) | null = null;
  /** Listed nodes that the state does not know yet. They stay listed. */
  awaited: readonly number[] = [];
  #buffer: ImageBuffer | null = null;
  #listed: readonly number[] = [];

  /** Call it before `buffer` advances its positions, or begins a write. */
  step(buffer: ImageBuffer, state: ReplicatedState): void {
    if (this.canBeAsked === null) return;
    if (buffer !== this.#buffer) this.#listed = readUpNodes(buffer.image);
    this.#buffer = buffer;
    if (this.#isCurrent(state)) return;
    buffer.mustWriteAt(LIST_AT);
    if (buffer.writing) return;
    const nodeIds = new Set([...this.#listed, ...state.nodes.keys()]);
    this.#listed = [...nodeIds].filter((nodeId) => this.#isUp(state, nodeId));
    const list = listIn(buffer.image);
    for (let at = 0; at < LIST_NODES_MAX; at++) list.setUint32(4 * at, this.#listed[at] ?? 0, true);
  }

  #isCurrent(state: ReplicatedState): boolean {
    for (const nodeId of this.#listed) if (!this.#isUp(state, nodeId)) return false;
    for (const nodeId of state.nodes.keys())
      if (!this.#listed.includes(nodeId) && this.#isUp(state, nodeId)) return false;
    return true;
  }

  #isUp({ nodes }: ReplicatedState, nodeId: number): boolean {
    const isInUse = (nodes.get(nodeId)?.presence ?? Presence.SUSPENDED) !== Presence.SUSPENDED;
    if (this.#listed.includes(nodeId)) return isInUse || this.awaited.includes(nodeId);
    return isInUse && this.canBeAsked?.(nodeId) === true;
  }
}
