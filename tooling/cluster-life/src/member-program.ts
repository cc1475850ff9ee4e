/**
 * A member of a replicated log on the real corosync, without daemon or kernel. It changes the state all the
 * time, in small messages and in large ones, which corosync cuts into packets. It tells what the state was
 * after each event, and which messages of other rings came.
 */

import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import { RegionBitmap } from '@dmlog/bitmap';
import {
  corosyncGroup,
  type GroupMember,
  Member,
  type OrderedGroup,
  type ReplicatedState,
  type RingId,
} from '@dmlog/cluster';
import {
  decodeMessage,
  type Entry,
  EntryType,
  entry,
  type Geometry,
  mergeHistories,
  regionEntries,
  sameRing,
} from '@dmlog/cluster/internal';
import { serveLines } from '@dmlog/corosync-lab';
import { loadBinding } from 'corosync-cpg-napi';
import type { Stated } from './daemon-types.js';
import { digestOf } from './state-digest.js';

const REGIONS = 8192;
const GEOMETRY: Geometry = {
  kind: 'core',
  regionCount: REGIONS,
  regionSizeSectors: 8,
  targetSectors: 8 * REGIONS,
};
/** Of 20 kB: some fifteen packets. */
const LARGE_REGIONS = 5000;
/** Changes on their way at most: so many that corosync always has some to send. */
const UNDER_WAY_MAX = 40;

/** How a member stands. */
export interface MemberView {
  readonly operational: boolean;
  readonly position: number;
  readonly digest: string;
  /** Numbers of its last change, and of its last change that was applied. */
  readonly submitted: number;
  readonly applied: number;
  readonly otherRing: number;
}

/**
 * A ring that a member was in, and the messages that came in it and had been sent in another one: their
 * senders, rings, kinds, numbers and lengths.
 */
export interface RingStory {
  readonly ring: string;
  readonly strays: string[];
}

let member: Member;
let group: OrderedGroup;
let isBusy = true;
let submitted = 0;
let applied = 0;
let round = 0;
let live = false;
let stated: Stated[] = [];
let lastState: ReplicatedState | null = null;
const rings: RingStory[] = [];
/** Regions that are marked. */
const held = new RegionBitmap(REGIONS);
const outbox: Uint8Array[] = [];

function presence(state: ReplicatedState): Entry[] {
  const known = state.nodes.get(member.self.nodeId)?.marks;
  const unknown: number[] = [];
  for (let r = held.nextOne(0); r >= 0; r = held.nextOne(r + 1)) if (known?.get(r) !== true) unknown.push(r);
  const how = live ? entry(EntryType.RECONNECTED, [0]) : entry(EntryType.RESUMED);
  live = true;
  return [how, ...regionEntries(EntryType.MARK, unknown)];
}

/** Marks a region and unmarks it, then very many of them, and so on. */
function change(): void {
  while (isBusy && member.operational && submitted - applied < UNDER_WAY_MAX) {
    const isMark = round % 2 === 0;
    const length = round % 8 < 2 ? 1 : LARGE_REGIONS;
    round++;
    const regions = Array.from({ length }, (_, i) => i);
    for (const region of regions)
      if (isMark) held.set(region);
      else held.clear(region);
    submitted = member.submit(regionEntries(isMark ? EntryType.MARK : EntryType.UNMARK, regions));
  }
}

function flush(): void {
  outbox.push(...member.takeOutbox());
  let sent = 0;
  while (sent < outbox.length && group.send(outbox[sent] as Uint8Array)) sent++;
  outbox.splice(0, sent);
}

function after(event: () => void): void {
  event();
  change();
  flush();
  const { state, agreedRing, phase } = member;
  if (phase !== 'active' || state === null) return;
  stated.push({
    uuid: 'log',
    ring: `${nameOf(agreedRing)} epoch ${state.epoch}`,
    position: state.position,
    digest: `${state.hash.high}.${state.hash.low}`,
    isContinued: state === lastState,
  });
  lastState = state;
}

const nameOf = ({ nodeId, seq }: RingId): string => `${nodeId}.${seq}`;

function noteStray(sender: GroupMember, bytes: Uint8Array): void {
  const message = decodeMessage(bytes, sender);
  if (typeof message === 'string' || sameRing(message.ring, member.ring)) return;
  const { ring, kind, number } = message;
  rings.at(-1)?.strays.push(`${sender.nodeId} ${nameOf(ring)} ${kind} ${number} ${bytes.byteLength}`);
}

const methods = {
  async start(bootId: string): Promise<void> {
    // This program is bundled, and the addon is not.
    const root = dirname(createRequire(import.meta.url).resolve('corosync-cpg-napi/package.json'));
    group = await corosyncGroup({ binding: loadBinding(root) })('dmlog:merges', {
      deliver: (sender, bytes) => {
        noteStray(sender, bytes);
        after(() => member.deliver(sender, bytes));
      },
      confchg: (...all) => after(() => member.confchg(...all)),
      ring: (ring, nodes, quorate) => {
        if (rings.at(-1)?.ring !== nameOf(ring)) rings.push({ ring: nameOf(ring), strays: [] });
        after(() => member.ringChanged(ring, nodes, quorate));
      },
      drain: () => flush(),
      died: (error) => {
        throw error;
      },
    });
    const inSync = new RegionBitmap(REGIONS);
    inSync.fill(true);
    member = new Member({
      self: group.self,
      nonce: group.self.pid,
      bootId,
      geometry: GEOMETRY,
      listener: {
        found: () => member.found(inSync),
        presence,
        activated: () => {},
        told: () => {},
        entered: () => {},
        pendingClears: () => null,
        applied: (number) => {
          if (number !== 0) applied = number;
        },
        bringAlong: (state) =>
          mergeHistories(state, { nodeId: group.self.nodeId, bootId }, held, [], null, 0),
        refused: (reason) => {
          throw new Error(reason);
        },
      },
    });
  },

  view: (): MemberView => ({
    operational: member.operational,
    position: member.state?.position ?? 0,
    digest: member.state === null ? '' : digestOf(member.state),
    submitted,
    applied,
    otherRing: member.counters.otherRing,
  }),

  /** What was stated since the last call. */
  stated(): Stated[] {
    const all = stated;
    stated = [];
    return all;
  },

  rings: (): RingStory[] => rings,

  /** No more changes. */
  rest(): void {
    isBusy = false;
  },
};
export type MemberMethods = typeof methods;

serveLines(methods);
