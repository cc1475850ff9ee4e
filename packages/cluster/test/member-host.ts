import { RegionBitmap } from '@dmlog/bitmap';
import { type Entry, EntryType, entry, regionEntries } from '../src/agreed/entries.js';
import type { ReplicatedState } from '../src/agreed/state.js';
import type { GroupHandlers } from '../src/group/contract.js';
import type { SimulatedMember } from '../src/group/member.js';
import type { SimulatedNetwork } from '../src/group/network.js';
import type { History } from '../src/membership/history.js';
import { Member } from '../src/membership/member.js';
import { mergeHistories } from '../src/membership/merge-histories.js';
import type { Geometry } from '../src/membership/messages.js';
import { Notes } from '../src/membership/notes.js';

export const REGIONS = 48;

/** Above those that the network gives. */
const PID_MIN = 10_000;

export const GEOMETRY: Geometry = {
  kind: 'core',
  regionCount: REGIONS,
  regionSizeSectors: 8,
  targetSectors: REGIONS * 8,
};

/**
 * A kernel and its daemon on one node, as far as a member is concerned: marks regions, waits for the commit,
 * writes, unmarks.
 */
export class MemberHost {
  readonly nodeId: number;
  readonly bootId: string;
  readonly network: SimulatedNetwork;
  readonly world: { foundings: number };
  member: Member;
  group: SimulatedMember | null = null;
  /** Regions that this kernel has marked, and that its daemon has not unmarked. */
  readonly held: RegionBitmap;
  /** Of them: those whose mark was committed; the kernel writes them. */
  readonly writing = new Set<number>();
  /** Of them: those that a group of one committed. A core log's state is gone with its only member. */
  readonly alone = new Set<number>();
  /** Marks on their way: number of the message, position once applied. */
  pending: { regions: number[]; number: number; position: number }[] = [];
  refusedBecause: string | null = null;
  /** As the founder: the message in which it said what its kernel does. */
  toldIn = 0;
  live = false;
  readonly notes = new Notes();
  joinRefusal: (nodeId: number) => string | null = () => null;
  /** Undefined: it cannot compare, like an older daemon. */
  compare: (() => void) | undefined;
  mustCompare = false;
  readonly #geometry: Geometry;
  readonly #pid: number;
  #queue: Uint8Array[] = [];
  #groupSize = 0;

  constructor(
    network: SimulatedNetwork,
    world: { foundings: number },
    nodeId: number,
    boot: number,
    nonce: number,
    geometry = GEOMETRY,
    /** What an earlier daemon of this node left. */
    former: History | null = null,
  ) {
    this.network = network;
    this.world = world;
    this.nodeId = nodeId;
    this.#geometry = geometry;
    this.held = new RegionBitmap(geometry.regionCount);
    this.#pid = PID_MIN + nonce;
    this.bootId = boot.toString(16).padStart(32, '0');
    this.member = this.#newMember(nonce, former);
  }

  get state(): ReplicatedState {
    if (this.member.state === null) throw new Error(`node ${this.nodeId} has no state`);
    return this.member.state;
  }

  #newMember(nonce: number, former: History | null): Member {
    const host = this;
    return new Member({
      former,
      self: { nodeId: this.nodeId, pid: this.#pid },
      nonce,
      bootId: this.bootId,
      geometry: this.#geometry,
      notes: this.notes,
      listener: {
        joinRefusal: (nodeId) => this.joinRefusal(nodeId),
        get compare() {
          return host.compare;
        },
        get mustCompare() {
          return host.mustCompare;
        },
        found: () => {
          // All in sync the first time; whoever founds it again knows nothing.
          const inSync = new RegionBitmap(this.#geometry.regionCount);
          inSync.fill(this.world.foundings === 0);
          this.world.foundings++;
          this.member.found(inSync);
        },
        presence: (state) => this.#presence(state),
        entered: () => {},
        pendingClears: () => null,
        told: (number) => {
          this.toldIn = number;
        },
        activated: () => {
          for (const one of this.pending) if (one.position > 0) one.position = this.state.position;
        },
        applied: (number) => this.#applied(number),
        bringAlong: (state) => mergeHistories(state, this, this.held, [], null, 0),
        refused: (reason) => {
          this.refusedBecause = reason;
        },
      },
    });
  }

  #presence(state: ReplicatedState): Entry[] {
    const fresh = !this.live;
    this.live = true;
    const known = state.nodes.get(this.nodeId)?.marks;
    if (fresh && known !== undefined) {
      for (let r = known.nextOne(0); r >= 0; r = known.nextOne(r + 1)) this.held.set(r);
    }
    const unknown: number[] = [];
    for (let r = this.held.nextOne(0); r >= 0; r = this.held.nextOne(r + 1))
      if (known?.get(r) !== true) unknown.push(r);
    const how = fresh ? entry(EntryType.RESUMED) : entry(EntryType.RECONNECTED, [0]);
    return [how, ...regionEntries(EntryType.MARK, unknown)];
  }

  #applied(number: number): void {
    for (const one of this.pending)
      if (one.number === number && number !== 0) one.position = this.state.position;
    this.settle();
  }

  /** Marks that are committed become writes. */
  settle(): void {
    if (!this.member.operational) return;
    const committed = this.member.committed;
    this.pending = this.pending.filter((one) => {
      if (one.position === 0 || one.position > committed) return true;
      for (const region of one.regions) {
        if (!this.held.get(region)) continue;
        this.writing.add(region);
        if (this.#groupSize <= 1) this.alone.add(region);
      }
      return false;
    });
  }

  join(): void {
    const handlers: GroupHandlers = {
      deliver: (sender, bytes) => this.#after(() => this.member.deliver(sender, bytes)),
      confchg: (members, left, joined) => {
        this.#groupSize = members.length;
        this.#after(() => this.member.confchg(members, left, joined));
      },
      ring: (ring, nodes, quorate) => this.#after(() => this.member.ringChanged(ring, nodes, quorate)),
      drain: () => this.flush(),
      died: () => {
        this.group = null;
      },
    };
    this.group = this.network.join(this.nodeId, 'log', handlers, { pid: this.#pid });
  }

  #after(event: () => void): void {
    event();
    this.settle();
    this.flush();
  }

  flush(): void {
    this.#queue.push(...this.member.takeOutbox());
    while (this.group !== null && this.#queue.length > 0 && this.group.send(this.#queue[0] as Uint8Array))
      this.#queue.shift();
  }

  /**
   * An operator has the table loaded anew: no write is under way, and the kernel asks about every region
   * again.
   */
  reload(): void {
    const done: number[] = [];
    for (let r = this.held.nextOne(0); r >= 0; r = this.held.nextOne(r + 1)) done.push(r);
    for (const region of done) this.held.clear(region);
    this.writing.clear();
    this.member.submit([
      ...regionEntries(EntryType.UNMARK, done),
      entry(EntryType.SUSPENDED, [0]),
      entry(EntryType.RESUMED),
    ]);
    this.flush();
  }

  mark(regions: number[]): void {
    const { state } = this.member;
    const fresh = regions.filter((region) => state?.inSync.get(region) === true && this.held.set(region));
    if (fresh.length === 0) return;
    const number = this.member.submit(regionEntries(EntryType.MARK, fresh));
    this.pending.push({ regions: fresh, number, position: 0 });
    this.flush();
  }

  /** The kernel has finished some writes. */
  unmark(regions: number[]): void {
    const done = regions.filter(
      (region) =>
        this.writing.delete(region) && this.held.clear(region) && (this.alone.delete(region) || true),
    );
    if (done.length > 0) this.member.submit(regionEntries(EntryType.UNMARK, done));
    this.flush();
  }
}
