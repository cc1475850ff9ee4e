import { type NodeState, Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import { type GroupMember, LeaveReason, RING_SEQ_STEP, type RingId } from '../group/contract.js';
import type { Geometry, Hello, StateIdentity } from './messages.js';

/** A hello and its sender. Kept in the order of delivery. */
export interface Introduced {
  readonly hello: Hello;
  readonly nonce: number;
  readonly pid: number;
}

export type Introductions = ReadonlyMap<number, Introduced>;

/**
 * What follows from a round of hellos: some members go on with the state that they have, or one founds the
 * log. A state is `doubtful` if the members that have it were out of touch, and a node that took part then is
 * not back with its memory. That node may have gone on alone, and let its kernel write.
 */
export type Decision =
  | {
      readonly kind: 'continue';
      readonly doubtful: boolean;
      /**
       * A node that this state takes for dead may have gone on with an earlier state meanwhile, without
       * believing it.
       */
      readonly overtaken: boolean;
      readonly chosen: ReadonlySet<number>;
      readonly state: StateIdentity;
      readonly geometry: Geometry;
    }
  | { readonly kind: 'found'; readonly founder: number; readonly geometry: Geometry };

/**
 * Whether every member that the ring can hear has said hello. The member list can name nodes that are gone.
 * The ring's list of nodes does not.
 */
export function isComplete(
  members: readonly GroupMember[],
  ringNodes: readonly number[],
  hellos: Introductions,
): boolean {
  return members.every(({ nodeId }) => hellos.has(nodeId) || !ringNodes.includes(nodeId));
}

/** One of the members has stopped waiting for missing ones. */
export function someoneIsImpatient(hellos: Introductions): boolean {
  for (const { hello } of hellos.values()) if (hello.impatient) return true;
  return false;
}

/**
 * Decides alike on every node that saw the same hellos. The state goes on that a ring with quorum agreed on
 * last, and of several such the longest. If there is none, the member whose hello came first founds the log.
 * Null: there are no hellos, or nodes are missing that may have gone on with the state.
 */
export function decide(hellos: Introductions, ring: RingId, ringNodes: readonly number[]): Decision | null {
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
  const verdict = overtaken ? verdictOf(hellos, chosen, best.agreedRing) : 'good';
  return verdict === 'wait'
    ? null
    : { kind: 'continue', chosen, state: best, geometry, doubtful: verdict === 'doubtful', overtaken };
}

/**
 * Whether no ring with quorum can have gone on with this state unknown to the members in `chosen`. Such a
 * ring would have a node in common with the current ring. If that node was in no other ring, the ring numbers
 * tell. If all nodes here are in `chosen`, each knows the rings that it was in.
 */
function isNewestState(
  hellos: Introductions,
  chosen: ReadonlySet<number>,
  { agreedRing }: StateIdentity,
  ring: RingId,
  ringNodes: readonly number[],
): boolean {
  const stayed = [...chosen].flatMap((nodeId) => {
    const hello = hellos.get(nodeId)?.hello;
    return hello === undefined || hello.wasOut ? [] : [hello];
  });
  if (stayed.length === 0) return false;
  if (ring.seq === agreedRing.seq + RING_SEQ_STEP) return true;
  const here = (nodeId: number) => (hellos.get(nodeId)?.hello.state ?? null) !== null;
  return (
    stayed.length === chosen.size &&
    ringNodes.every((nodeId) => chosen.has(nodeId)) &&
    stayed.every(({ suspects }) => suspects.every(here))
  );
}

/**
 * Nothing was missed if all nodes are here that took part with `chosen`, or were sent its state, and have
 * kept what they know. A node that still waits for a state has gone on with nothing.
 */
function verdictOf(
  hellos: Introductions,
  chosen: ReadonlySet<number>,
  agreedRing: RingId,
): 'good' | 'wait' | 'doubtful' {
  let waits = false;
  let impatient = false;
  let lost = false;
  for (const nodeId of chosen) {
    const hello = hellos.get(nodeId)?.hello;
    if (hello === undefined) continue;
    impatient ||= hello.impatient;
    for (const needed of hello.needs) {
      const other = hellos.get(needed);
      if (other === undefined) waits = true;
      else if (other.hello.state === null && !stillJoins(other, hello.joiners.get(needed), agreedRing))
        lost = true;
    }
  }
  if (lost || (waits && impatient)) return 'doubtful';
  return waits ? 'wait' : 'good';
}

/**
 * Whether the member is in the same life in which it was to be sent the state in `ring`, and has taken part
 * in no ring since.
 */
function stillJoins({ hello, nonce }: Introduced, asked: number | undefined, ring: RingId): boolean {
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
 * Tells the state what became of its nodes: those in `chosen` stay, the others are absent or dead (rule: a
 * daemon's death is not a kernel's). The result depends on the hellos and the ring alone, so that it is the
 * same on all members. Returns the nodes that are taken for dead without proof.
 */
export function enterRing(
  state: ReplicatedState,
  ring: RingId,
  ringNodes: readonly number[],
  hellos: Introductions,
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

/** What the state makes of a node that left for `reason`. */
export function leaveState(state: ReplicatedState, nodeId: number, reason: number): void {
  // For a node whose daemon had died before, the later "left" of a process says nothing: its kernel may still
  // be at work.
  if (reason === LeaveReason.NODEDOWN) state.nodeDown(nodeId);
  else if (reason === LeaveReason.PROCDOWN) state.daemonDown(nodeId);
  else if (state.nodes.get(nodeId)?.presence !== Presence.ABSENT) state.nodeLeft(nodeId);
}

/** Why nodes have left, as the members that go on saw it. The worst reason counts. */
function goneNodes(hellos: Introductions, chosen: ReadonlySet<number>): Map<number, number> {
  const gone = new Map<number, number>();
  for (const [nodeId, { hello }] of hellos) {
    if (!chosen.has(nodeId)) continue;
    for (const [left, reason] of hello.gone) {
      if (gone.get(left) !== LeaveReason.NODEDOWN) gone.set(left, reason);
    }
  }
  return gone;
}
