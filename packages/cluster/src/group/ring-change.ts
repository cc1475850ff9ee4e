import type { SimulationChances } from './chances.js';
import { RING_SEQ_STEP } from './contract.js';
import type { SimulationCounters } from './counters.js';
import type { SimulatedNode } from './node.js';
import { type Entry, EntryKind, type Process, Ring } from './ring.js';

const ACTIVATE: Entry = {
  kind: EntryKind.ACTIVATE,
  process: { nodeId: 0, pid: 0, group: '' },
  bytes: new Uint8Array(0),
  acceptedIn: null,
  onlyNodes: null,
  event: null,
};

/** The ring's token goes round: all its nodes are in it, running, and can reach each other. */
export function wholeRing(ring: Ring, all: readonly SimulatedNode[]): boolean {
  if (ring.tokenLost) return false;
  const nodes = all.filter((node) => ring.nodes.includes(node.nodeId));
  return nodes.every((node) => node.ring === ring && node.active && node.side === nodes[0]!.side);
}

/**
 * Forms a ring of `nodes`. Nodes from the same old ring first exchange what they received in it. Then the new
 * ring's order begins. It has, by chance, entries accepted earlier, and the place at which the ring is
 * announced.
 */
export function formRing(
  nodes: readonly SimulatedNode[],
  all: readonly SimulatedNode[],
  chances: SimulationChances,
  random: () => number,
  counters: SimulationCounters,
): void {
  counters.rings++;
  const peerGroups = groupByOldRing(nodes);
  for (const peers of peerGroups) recover(peers, all, chances, random, counters);
  const companions = new Map<number, ReadonlySet<number>>();
  for (const peers of peerGroups) {
    for (const node of peers)
      companions.set(node.nodeId, companionsOf(node, peers, random() < chances.detour, counters));
  }
  const seq = Math.max(...nodes.map((node) => node.ringSeq)) + RING_SEQ_STEP;
  const ring = new Ring(
    { nodeId: nodes[0]!.nodeId, seq },
    nodes.map((node) => node.nodeId),
    companions,
    processLists(nodes, random),
  );
  for (const node of nodes) {
    const peers = peerGroups.find((one) => one.includes(node))!.map((one) => one.nodeId);
    const merged = node.ring !== null && peers.length < nodes.length;
    if (node.announced !== node.ring) node.detour += ` ${node.ring!.id.nodeId}.${node.ring!.id.seq}`;
    node.ring = ring;
    node.ringSeq = seq;
    if (node.outbox[0]?.kind !== EntryKind.MESSAGE) continue;
    // Totem continues with the rest of a message that it had begun to send. A node that missed the beginning
    // drops the message.
    if (merged && random() < chances.straddle) node.outbox[0].onlyNodes ??= new Set(peers);
    if (random() < chances.early) sendEarly(node, ring, random, counters);
  }
  ring.append(nodes[0]!.nodeId, ACTIVATE);
}

/** Groups the nodes into peers, which come from the same ring. A node without a ring has no peers. */
function groupByOldRing(nodes: readonly SimulatedNode[]): SimulatedNode[][] {
  const byRing = new Map<Ring | SimulatedNode, SimulatedNode[]>();
  for (const node of nodes) {
    const key = node.ring ?? node;
    const peers = byRing.get(key);
    if (peers === undefined) byRing.set(key, [node]);
    else peers.push(node);
  }
  return [...byRing.values()];
}

function companionsOf(
  node: SimulatedNode,
  peers: readonly SimulatedNode[],
  missesDetour: boolean,
  counters: SimulationCounters,
): ReadonlySet<number> {
  const apart = peers.filter((one) => one.announced !== node.announced || one.detour !== node.detour);
  if (missesDetour)
    counters.detoursUnnoticed += apart.filter((one) => node.announced?.nodes.includes(one.nodeId)).length;
  const together = missesDetour ? peers : peers.filter((one) => !apart.includes(one));
  return new Set(together.map((one) => one.nodeId));
}

/**
 * Each of the peers delivers all that any of them received in their ring, unless it never announced that
 * ring.
 */
function recover(
  peers: readonly SimulatedNode[],
  all: readonly SimulatedNode[],
  chances: SimulationChances,
  random: () => number,
  counters: SimulationCounters,
): void {
  const { ring } = peers[0]!;
  if (ring === null) return;
  const reach = Math.max(...peers.map((node) => ring.got(node.nodeId)));
  countLost(ring, reach, peers, counters);
  for (const node of peers) {
    if (node.announced !== ring && random() < chances.abort) abort(node, ring, reach, random, counters);
    while (ring.delivered(node.nodeId) < reach) {
      if (ring.entry(ring.delivered(node.nodeId)).kind === EntryKind.MESSAGE) counters.recovered++;
      node.deliverNext();
    }
    if (node.announced === ring) continue;
    if (random() < chances.ghost) node.ghostProcesses = ring.processes;
    counters.ringsNeverSeen++;
    if (all.some((other) => other.announced === ring)) counters.ringsSeenByOthersOnly++;
  }
}

/**
 * The ring broke while the node was synchronising, and the node abandons that. It takes the ring's remaining
 * entries without announcing the ring, or loses all but its own.
 */
function abort(
  node: SimulatedNode,
  ring: Ring,
  reach: number,
  random: () => number,
  counters: SimulationCounters,
): void {
  const lost = random() < 0.5;
  while (ring.delivered(node.nodeId) < reach) {
    const { kind, process } = ring.entry(ring.delivered(node.nodeId));
    if (kind === EntryKind.ACTIVATE || (lost && process.nodeId !== node.nodeId)) node.skipNext();
    else {
      if (kind === EntryKind.MESSAGE) counters.deliveredWithoutRing++;
      node.deliverNext();
    }
  }
}

/** Entries beyond `reach` are not for these peers: other nodes delivered them, or none did. */
function countLost(
  ring: Ring,
  reach: number,
  peers: readonly SimulatedNode[],
  counters: SimulationCounters,
): void {
  for (let place = reach; place < ring.length; place++) {
    const entry = ring.entry(place);
    if (entry.kind !== EntryKind.MESSAGE) continue;
    const delivered = ring.nodes.filter(
      (nodeId) => ring.delivered(nodeId) > place && !peers.some((node) => node.nodeId === nodeId),
    );
    if (delivered.length === 0) counters.lostUndelivered++;
    else if (delivered.length === 1 && delivered[0] === entry.process.nodeId)
      counters.deliveredBySenderOnly++;
  }
}

/** The processes that every node reports to the others, node by node in the order of arrival. */
function processLists(nodes: readonly SimulatedNode[], random: () => number): Process[] {
  const left = [...nodes];
  const lists: Process[] = [];
  while (left.length > 0) {
    const [node] = left.splice(Math.floor(random() * left.length), 1);
    lists.push(...node!.processes.filter((one) => one.nodeId === node!.nodeId));
  }
  return lists;
}

/** Messages from before the change get their places before the ring is announced. */
function sendEarly(
  node: SimulatedNode,
  ring: Ring,
  random: () => number,
  counters: SimulationCounters,
): void {
  do {
    counters.messages++;
    ring.append(node.nodeId, node.outbox.shift()!);
  } while (node.outbox[0]?.kind === EntryKind.MESSAGE && random() < 0.5);
}
