import type { GroupMember, RingId } from './contract.js';
import type { MemberEvent } from './member.js';

/**
 * A process as the engines know it: a member of one group. Compared by value, as corosync does: pids recur.
 */
export interface Process extends GroupMember {
  readonly group: string;
}

export const EntryKind = {
  MESSAGE: 1,
  JOIN: 2,
  LEAVE: 3,
  PROCDOWN: 4,
  /**
   * The place in a ring's order at which its nodes end their synchronisation and announce it: confchg (left),
   * confchg (joined), ring.
   */
  ACTIVATE: 5,
} as const;
export type EntryKind = (typeof EntryKind)[keyof typeof EntryKind];

/** One place in the order of a ring. */
export interface Entry {
  readonly kind: EntryKind;
  /** The entry's process. ACTIVATE has none (node 0). */
  readonly process: Process;
  /** The payload of a MESSAGE. */
  readonly bytes: Uint8Array;
  /** The ring that the sender's node last announced when the message was accepted. */
  readonly acceptedIn: Ring | null;
  /** A message cut by a merge: only these nodes can put it together again. Null: all can. */
  onlyNodes: ReadonlySet<number> | null;
  /** What a MESSAGE is to members: one for all of them. */
  readonly event: MemberEvent | null;
}

/** How far one node is in a ring's order: it has received, and delivered, every entry below these places. */
export interface Progress {
  got: number;
  delivered: number;
}

/** Entries that every node of a ring has behind it are thrown away in portions of this many. */
const TRIM_ENTRIES = 1024;

/**
 * Nodes that can reach each other, and the one order of what they send.
 *
 * Invariants: for every node, `delivered <= got <= length`; a node that sends has `got = length`; entries
 * never change their place.
 */
export class Ring {
  readonly id: RingId;
  /** Ascending. */
  readonly nodes: readonly number[];
  /**
   * For each node those that came with it from the same ring, itself included: totem's transitional
   * configuration.
   */
  readonly companions: ReadonlyMap<number, ReadonlySet<number>>;
  /**
   * What the nodes exchanged while they synchronised: the processes of each, in no particular order of nodes.
   */
  readonly processes: readonly Process[];
  /**
   * Undefined: the ring is whole, the token goes round. Else it is broken, and the node that held the token
   * at that moment may still send once. Null: that node has sent, or the token was lost on its way.
   */
  lastSender: number | null | undefined = undefined;

  /** The token was lost, though all nodes can reach each other. The ring forms anew. */
  tokenLost = false;

  #entries: Entry[] = [];
  /** Place of the first entry that is still kept. */
  #base = 0;
  readonly #progress = new Map<number, Progress>();

  constructor(
    id: RingId,
    nodes: readonly number[],
    companions: ReadonlyMap<number, ReadonlySet<number>>,
    processes: readonly Process[],
  ) {
    this.id = id;
    this.nodes = nodes;
    this.companions = companions;
    this.processes = processes;
  }

  /** Places given so far. */
  get length(): number {
    return this.#base + this.#entries.length;
  }

  /** The token goes round. The network updates this after each fault. */
  get isWhole(): boolean {
    return this.lastSender === undefined;
  }

  /** The node's progress. The node changes the returned object in place. */
  progress(nodeId: number): Progress {
    let progress = this.#progress.get(nodeId);
    if (progress === undefined) {
      progress = { got: 0, delivered: 0 };
      this.#progress.set(nodeId, progress);
    }
    return progress;
  }

  /** The node has received every entry below this place. */
  got(nodeId: number): number {
    return this.#progress.get(nodeId)?.got ?? 0;
  }

  /** The node has delivered every entry below this place. */
  delivered(nodeId: number): number {
    return this.#progress.get(nodeId)?.delivered ?? 0;
  }

  entry(place: number): Entry {
    return this.#entries[place - this.#base]!;
  }

  /**
   * Gives `entry` its place. Its node holds the token, which it passes on only with everything that was sent
   * before.
   */
  append(nodeId: number, entry: Entry): void {
    this.#entries.push(entry);
    this.progress(nodeId).got = this.length;
  }

  /** The node takes the next entry, to deliver it. */
  take(nodeId: number): Entry {
    const progress = this.progress(nodeId);
    const place = progress.delivered++;
    if (progress.got <= place) progress.got = place + 1;
    return this.entry(place);
  }

  /** What one node has received reaches another, which need not deliver it at once. */
  giveAll(nodeId: number): void {
    this.progress(nodeId).got = this.length;
  }

  /** Forgets what all of `nodeIds`, the nodes that are still in this ring, have delivered. */
  trim(nodeIds: readonly number[]): void {
    if (this.#entries.length < TRIM_ENTRIES) return;
    let least = this.length;
    for (const nodeId of nodeIds) least = Math.min(least, this.delivered(nodeId));
    if (least - this.#base < TRIM_ENTRIES) return;
    this.#entries = this.#entries.slice(least - this.#base);
    this.#base = least;
  }
}

export function sameProcess(a: Process, b: Process): boolean {
  return a.pid === b.pid && a.nodeId === b.nodeId && a.group === b.group;
}

/** Order of member lists: by node id, then pid. */
export function compareMembers(a: GroupMember, b: GroupMember): number {
  return a.nodeId - b.nodeId || a.pid - b.pid;
}
