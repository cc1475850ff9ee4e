import { type NodeState, Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import { type GroupMember, LeaveReason, RING_SEQ_STEP, type RingId } from '../group/contract.js';
import type { Geometry, Hello, StateIdentity } from './messages.js';

/** A hello and its sender. Kept in the order of delivery. */
export interface ReceivedHello {
  readonly hello: Hello;
  readonly nonce: number;
  readonly pid: number;
}

export type Hellos = ReadonlyMap<number, ReceivedHello>;

/**
 * The result of a round of hellos: some members continue with their state, or one founds the log. A state is
 * `doubtful` if its members were out of touch, and a node that took part before has not returned with its
 * state. That node may have continued alone, and let its kernel write.
 */
export type Decision =
  | {
      readonly kind: 'continue';
      readonly doubtful: boolean;
      /**
       * A node that this state presumes dead may meanwhile have continued from an earlier state, without
       * trusting it.
       */
      readonly overtaken: boolean;
      readonly chosen: ReadonlySet<number>;
      readonly state: StateIdentity;
      readonly geometry: Geometry;
    }
  | { readonly kind: 'found'; readonly founder: number; readonly geometry: Geometry };

/**
 * Whether every member on a node of the ring has sent its hello. The member list can name nodes that are
 * gone. The ring's list of nodes does not.
 */
export function isComplete(
  members: readonly GroupMember[],
  ringNodes: readonly number[],
  hellos: Hellos,
): boolean {
  return members.every(({ nodeId }) => hellos.has(nodeId) || !ringNodes.includes(nodeId));
}

/** One of the members has stopped waiting for missing ones. */
export function anyHasTimedOut(hellos: Hellos): boolean {
  for (const { hello } of hellos.values()) if (hello.timedOut) return true;
  return false;
}

/**
 * Gives the same result on every node that received the same hellos. It chooses the state that a ring with
 * quorum agreed on last, and of several such states the longest. If there is none, the member whose hello
 * came first founds the log. Null: there are no hellos, or nodes are missing that may have continued with the
 * state.
 */
export function decide(hellos: Hellos, ring: RingId, ringNodes: readonly number[]): Decision | null {
  let best: StateIdentity | null = null;
  let geometry: Geometry | null = null;
  for (const { hello } of hellos.values()) {
    if (hello.state === null || (best !== null && compare(hello.state, best) <= 0)) continue;
    best = hello.state;
    geometry = hello.geometry;
  }
  if (best === null || geometry === null) {
    for (const [founder, { hello }] of hellos) return { kind: 'found', founder, geometry: hello.geometry };
    return null;
  }
  const chosen = new Set<number>();
  for (const [nodeId, { hello }] of hellos) {
    if (hello.state !== null && compare(hello.state, best) === 0) chosen.add(nodeId);
  }
  const overtaken = !isNewestState(hellos, chosen, best, ring, ringNodes);
  const verdict = overtaken ? judgeOvertaken(hellos, chosen, best.agreedRing) : 'good';
  return verdict === 'wait'
    ? null
    : { kind: 'continue', chosen, state: best, geometry, doubtful: verdict === 'doubtful', overtaken };
}

/**
 * Whether no ring with quorum can have continued with this state unknown to the members in `chosen`. Such a
 * ring would have a node in common with the current ring. If that node was in no other ring, the ring numbers
 * show it. If all nodes here are in `chosen`, each knows the rings that it was in.
 */
function isNewestState(
  hellos: Hellos,
  chosen: ReadonlySet<number>,
  { agreedRing }: StateIdentity,
  ring: RingId,
  ringNodes: readonly number[],
): boolean {
  if (stayedOf(hellos, chosen).length === 0) return false;
  return ring.seq === agreedRing.seq + RING_SEQ_STEP || knowAllRings(hellos, chosen, ringNodes);
}

const stayedOf = (hellos: Hellos, chosen: ReadonlySet<number>): Hello[] =>
  [...chosen].flatMap((nodeId) => {
    const hello = hellos.get(nodeId)?.hello;
    return hello === undefined || hello.wasOut ? [] : [hello];
  });

/** Whether the members in `chosen` are all nodes of a ring with quorum, and have missed nothing before it. */
export function knowAllRings(
  hellos: Hellos,
  chosen: ReadonlySet<number>,
  ringNodes: readonly number[],
): boolean {
  const stayed = stayedOf(hellos, chosen);
  const here = (nodeId: number) => (hellos.get(nodeId)?.hello.state ?? null) !== null;
  return (
    stayed.length === chosen.size &&
    ringNodes.every((nodeId) => chosen.has(nodeId)) &&
    stayed.every(({ undecided }) => undecided.every(here))
  );
}

/**
 * Nothing was missed if every node that took part with `chosen`, or was sent their state, is here and still
 * has its state. A node that still waits for a state cannot have continued.
 */
function judgeOvertaken(
  hellos: Hellos,
  chosen: ReadonlySet<number>,
  agreedRing: RingId,
): 'good' | 'wait' | 'doubtful' {
  let waits = false;
  let timedOut = false;
  let lost = false;
  for (const nodeId of chosen) {
    const hello = hellos.get(nodeId)?.hello;
    if (hello === undefined) continue;
    timedOut ||= hello.timedOut;
    for (const needed of hello.needs) {
      const other = hellos.get(needed);
      if (other === undefined) waits = true;
      else if (other.hello.state === null && !stillJoins(other, hello.joiners.get(needed), agreedRing))
        lost = true;
    }
  }
  if (lost || (waits && timedOut)) return 'doubtful';
  return waits ? 'wait' : 'good';
}

/**
 * Whether the member is still the incarnation to which the state was to be sent in `ring`, and has taken part
 * in no ring since.
 */
function stillJoins({ hello, nonce }: ReceivedHello, asked: number | undefined, ring: RingId): boolean {
  return nonce === asked && hello.lastRing < ring.seq;
}

function compare(a: StateIdentity, b: StateIdentity): number {
  return (
    a.agreedRing.seq - b.agreedRing.seq ||
    a.agreedRing.nodeId - b.agreedRing.nodeId ||
    a.position - b.position ||
    a.hashHigh - b.hashHigh ||
    a.hashLow - b.hashLow
  );
}

/** Null when a node may take part, else why not. */
export function geometryProblem(theirs: Geometry, ours: Geometry): string | null {
  if (theirs.kind !== ours.kind) return `its log type is ${theirs.kind}, the others' is ${ours.kind}`;
  if (theirs.targetSectors !== ours.targetSectors) {
    return `its mirror has ${theirs.targetSectors} sectors, the others' have ${ours.targetSectors}`;
  }
  if (theirs.regionSizeSectors !== ours.regionSizeSectors) {
    return `its region size is ${theirs.regionSizeSectors} sectors, the others' is ${ours.regionSizeSectors}`;
  }
  return theirs.regionCount === ours.regionCount
    ? null
    : `it counts ${theirs.regionCount} regions, the others ${ours.regionCount}`;
}

/**
 * Records in the state what became of its nodes: those in `chosen` stay, the others are absent or dead
 * (rule: a dead daemon's kernel still writes). The result depends on the hellos and the ring alone, so that it
 * is the same on all members. Returns the nodes that are presumed dead without proof.
 */
export function enterRing(
  state: ReplicatedState,
  ring: RingId,
  ringNodes: readonly number[],
  hellos: Hellos,
  chosen: ReadonlySet<number>,
): number[] {
  const lost: number[] = [];
  state.begins([...chosen].sort((a, b) => a - b).map((nodeId) => hellos.get(nodeId)?.nonce ?? 0));
  state.position++;
  state.hash.mix(ring.nodeId);
  state.hash.mix(ring.seq >>> 0);
  const gone = goneNodes(hellos, chosen);
  for (const nodeId of [...state.nodes.keys()].sort((a, b) => a - b)) {
    const present = hellos.get(nodeId);
    if (present !== undefined) {
      if (present.hello.bootId !== state.nodes.get(nodeId)?.bootId) state.nodeDown(nodeId);
      else if (!chosen.has(nodeId)) state.daemonDown(nodeId);
      else (state.nodes.get(nodeId) as NodeState).pid = present.pid;
      continue;
    }
    const reason = ringNodes.includes(nodeId) ? gone.get(nodeId) : LeaveReason.NODEDOWN;
    leaveState(state, nodeId, reason ?? LeaveReason.PROCDOWN);
    if (reason === LeaveReason.NODEDOWN) lost.push(nodeId);
  }
  return lost;
}

/** Records in the state that a node left for `reason`. */
export function leaveState(state: ReplicatedState, nodeId: number, reason: number): void {
  // If the node's daemon had died before, a later LEAVE of a process changes nothing: the kernel may still be
  // writing.
  if (reason === LeaveReason.NODEDOWN) state.nodeDown(nodeId);
  else if (reason === LeaveReason.PROCDOWN) state.daemonDown(nodeId);
  else if (state.nodes.get(nodeId)?.presence !== Presence.ABSENT) state.nodeLeft(nodeId);
}

/** Why nodes have left, as the chosen members saw it. The worst reason counts. */
function goneNodes(hellos: Hellos, chosen: ReadonlySet<number>): Map<number, number> {
  const gone = new Map<number, number>();
  for (const [nodeId, { hello }] of hellos) {
    if (!chosen.has(nodeId)) continue;
    for (const [left, reason] of hello.gone) {
      if (gone.get(left) !== LeaveReason.NODEDOWN) gone.set(left, reason);
    }
  }
  return gone;
}
