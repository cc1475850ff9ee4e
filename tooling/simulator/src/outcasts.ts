import type { Member } from '@dmlog/cluster';
import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import { excuse } from './excuses.js';
import { SimulationFailure } from './failure.js';
import type { Legs } from './legs.js';
import { LetThrough } from './let-through.js';
import type { LogDisk } from './log-disk.js';
import { MissedWrites } from './missed-writes.js';

/** A new writer of the image looks at it once more after `LATE_WRITE_MS`, and then reads and writes it. */
const SEEN_AFTER_MS = 10_000;

/** Regions, `to` exclusive. */
interface Range {
  readonly from: number;
  readonly to: number;
}

/** A machine has written a region, or its bit on the image, after the others had taken it for dead. */
interface LateWriter {
  readonly machine: Device;
  bootId: string;
  /** The others' position when they knew of it again; −1 before. */
  backAt: number;
  /** It has written the image, which the new writer reads again when the machine is back. */
  onImage: boolean;
}

/**
 * Machines that the group has taken for dead and that live: cut off, without corosync, or standing still for
 * too long. Their kernel may go on with writes that it was allowed before, and nothing
 * keeps it from reading. The others cannot know of that before the machine is back. This is promised, and
 * checked:
 *
 * - What it may still be writing was dirty for the others when they went on without it. If its daemon was the
 *   only one, there was only the image to ask, and others may have read that just before its mark got there.
 * - The machine itself knows. So it does not die before it is back (the faults see to that), nor with data
 *   under way.
 * - As soon as it is back, what it has written is dirty for all, and on the image when that was written once.
 *   Until it is recovered, the legs may return older data.
 * - What is on the first leg is never lost. In the end the legs are equal and hold nothing old.
 *
 * With fencing no late write is excused, and none spares the machine. What is left is what no fence prevents:
 * the machine's own reads.
 */
export class Outcasts {
  readonly #membersOf: (machine: Device) => readonly Member[];
  readonly #machines: () => readonly Device[];
  readonly #legs: Legs;
  readonly #image: LogDisk | null;
  readonly #coverage: Coverage;
  readonly #late = new Map<number, LateWriter[]>();
  /** What the others knew as clean when they went on without the machine. */
  readonly #cleanAtParting = new Map<Device, ReadonlySet<number>>();
  readonly #partings = new Map<Device, number>();
  /**
   * Regions whose bits on the image were overwritten by a daemon that had died, or was out of the group. The
   * value says until when the new writer of the image need not have seen that.
   */
  readonly #overwritten = new Map<number, number>();
  /**
   * What a machine has marked on the image since, if its daemon was the only one and had not heard of the
   * others.
   */
  readonly #markedLate = new Map<Device, Set<number>>();
  /** Machines that are back, and where, until that is on the image. */
  readonly #backAt = new Map<Device, number>();
  #lastRing: Ring | null = null;
  /** Of all rings that were agreed on. Its members may have left since. */
  #newestEver: Ring = { nodeId: 0, seq: 0 };
  readonly letThrough: LetThrough;
  readonly missed: MissedWrites;

  constructor(
    legs: Legs,
    image: LogDisk | null,
    coverage: Coverage,
    machines: () => readonly Device[],
    membersOf: (machine: Device) => readonly Member[],
  ) {
    this.#legs = legs;
    this.#image = image;
    this.#coverage = coverage;
    this.#machines = machines;
    this.#membersOf = membersOf;
    this.letThrough = new LetThrough(legs, coverage, () => this.#newest());
    this.missed = new MissedWrites({ legs, coverage, machines, membersOf, newest: () => this.#newest() });
  }

  get #isFenced(): boolean {
    return this.#machines()[0]?.machine.around.parameters.fencing !== undefined;
  }

  /** Somebody was left behind and is not back for good: members' positions on the image count, too. */
  get isWaiting(): boolean {
    return this.#cleanAtParting.size > 0;
  }

  /** The others go on without this machine, or some of them still do. */
  isOut(machine: Device): boolean {
    const newest = this.#newestRing();
    if (newest === null) return false;
    for (const one of this.#machines()) {
      for (const { self, state, phase, agreedRing } of this.#membersOf(one)) {
        if (state === null || phase === 'joining' || compare(agreedRing, newest) !== 0) continue;
        if (self.nodeId === machine.nodeId) continue;
        const known = state.nodes.get(machine.nodeId);
        if (known === undefined || known.bootId !== machine.bootId || known.returning) return true;
      }
    }
    return false;
  }

  /** Others went on without this machine, and it has not heard of that: true also when they have all left. */
  isBehind(machine: Device): boolean {
    return this.#membersOf(machine).some(
      ({ state, phase, agreedRing }) =>
        state !== null && phase !== 'joining' && compare(agreedRing, this.#newestEver) < 0,
    );
  }

  /**
   * Others have gone on without it, and it was not back since: also when they have all left, or it has no
   * daemon that could tell.
   */
  isAway(machine: Device): boolean {
    return this.#cleanAtParting.has(machine) && !this.#backAt.has(machine);
  }

  /** The others have lost the machine, and do not know yet what it has done since. */
  isUnheard(machine: Device): boolean {
    return this.isOut(machine) || this.isBehind(machine) || this.isAway(machine);
  }

  #hasCaughtUp(machine: Device): boolean {
    return this.#membersOf(machine).some(
      ({ state, phase, agreedRing }) =>
        state !== null && phase !== 'joining' && compare(agreedRing, this.#newestEver) >= 0,
    );
  }

  /** To be called after every step: notes which machines were left behind. */
  afterStep(): void {
    if (this.isWaiting) this.#forgetThoseWhoAreBack();
    const ring = this.#newestRing();
    if (ring === null) {
      this.#lastRing = null;
      return;
    }
    if (this.#lastRing !== null && compare(ring, this.#lastRing) === 0) return;
    this.#lastRing = ring;
    if (compare(ring, this.#newestEver) > 0) this.#newestEver = ring;
    const newest = this.#newest()[0] as Member;
    for (const machine of this.#machines()) {
      if (!this.isOut(machine)) continue;
      if (this.#cleanAtParting.has(machine)) continue;
      this.#cleanAtParting.set(machine, cleanOf(newest));
      this.#partings.set(machine, this.partingsOf(machine) + 1);
    }
  }

  /** Who is back may write as before until what it brought along is on the image. */
  #forgetThoseWhoAreBack(): void {
    for (const machine of this.#cleanAtParting.keys()) {
      if (this.isOut(machine) || !this.#hasCaughtUp(machine)) {
        this.#backAt.delete(machine);
        continue;
      }
      if (!this.#backAt.has(machine)) this.missed.cameBack(machine);
      const backAt = this.#backAt.get(machine) ?? this.#position();
      this.#backAt.set(machine, backAt);
      if (!this.#areHeeded([{ backAt }])) continue;
      this.#backAt.delete(machine);
      this.#cleanAtParting.delete(machine);
      this.#markedLate.delete(machine);
    }
  }

  #position(): number {
    return this.#greatest(positionOf);
  }

  /** How often the others have gone on without the machine. */
  partingsOf(machine: Device): number {
    return this.#partings.get(machine) ?? 0;
  }

  /** Data of the machine has reached a leg. `partings`: as they were when it set out. */
  wrote(machine: Device, region: number, partings: number): void {
    this.letThrough.note(machine, region);
    if (!this.isOut(machine)) {
      const isLate = this.#cleanAtParting.has(machine) || this.isBehind(machine);
      if (isLate || partings !== this.partingsOf(machine)) this.#note(machine, region);
      return;
    }
    if (
      this.#cleanAtParting.get(machine)?.has(region) === true &&
      !this.#othersKnow(machine, region) &&
      !this.#wasMarkedLate(machine, region)
    ) {
      const what = `region ${region} is written by a node that the others have taken for dead, and they did not know that it might be`;
      throw new SimulationFailure('I1', what, { node: machine.nodeId, region });
    }
    this.#coverage.saw('data of a node taken for dead reached a leg');
    this.#note(machine, region);
  }

  /**
   * Some have heard of what the machine brought along, and have let go a write that it had not marked before;
   * others have not. Or the image tells them.
   */
  #othersKnow(machine: Device, region: number): boolean {
    if (this.#image?.isClean(region) === false) return true;
    return this.#newest().some(
      ({ self, state }) =>
        self.nodeId !== machine.nodeId &&
        state !== null &&
        !(region < state.regionCount && state.clean.get(region)),
    );
  }

  /** Its mark is on the image, and came there after the others had read it. */
  #wasMarkedLate(machine: Device, region: number): boolean {
    if (this.#markedLate.get(machine)?.has(region) !== true) return false;
    this.#coverage.saw('write let go by an image that was written too late');
    return true;
  }

  /** The machine has written this block of `image`. */
  wroteImage(machine: Device, { from, to }: Range, image: LogDisk): void {
    if (!this.isOut(machine) && !this.isAway(machine)) {
      const isKeptByAnother = this.#newest().some(({ writer }) => writer !== 0 && writer !== machine.nodeId);
      if (isKeptByAnother)
        for (let region = from; region < to; region++)
          this.#overwritten.set(region, machine.nowMs + SEEN_AFTER_MS);
      return;
    }
    this.#coverage.saw('image written by a node taken for dead');
    const marked = this.#markedLate.get(machine) ?? new Set();
    this.#markedLate.set(machine, marked);
    for (let region = from; region < to; region++) {
      this.#note(machine, region, true);
      if (!image.isClean(region)) marked.add(region);
    }
  }

  #note(machine: Device, region: number, onImage = false): void {
    if (this.#isFenced && !onImage) return this.#coverage.saw('late write while recovery waits for fencing');
    const writers = this.#late.get(region) ?? [];
    this.#late.set(region, writers);
    const known = writers.find((one) => one.machine === machine);
    if (known === undefined) writers.push({ machine, bootId: machine.bootId, backAt: -1, onImage });
    else {
      known.backAt = -1;
      known.bootId = machine.bootId;
      known.onImage ||= onImage;
    }
  }

  /** The legs may differ in the region, and the others need not know that yet. */
  mayBeUnknown(region: number): boolean {
    const late = this.#lateIn(region);
    const until = this.#overwritten.get(region);
    const isUnseen = until !== undefined && (this.#machines()[0] as Device).nowMs < until;
    return (isUnseen || (late.length > 0 && !this.#areHeeded(late))) && this.#excusesLateWrite();
  }

  #excusesLateWrite(): boolean {
    return !this.#isFenced && excuse('unfenced-write');
  }

  /** Late writers are back, and what they did is on the image. */
  #areHeeded(late: readonly Pick<LateWriter, 'backAt'>[]): boolean {
    const written = this.#image !== null ? this.#greatest(marksOnDiskOf) : Number.POSITIVE_INFINITY;
    return late.every(({ backAt }) => backAt >= 0 && written >= backAt);
  }

  /** Old data may be read from a leg of the region. */
  mayBeOld(region: number): boolean {
    return !this.#isFenced && this.#lateIn(region).length > 0 && this.#legs.differ(region);
  }

  /** What the machine alone knows would be lost with it. */
  mayDie(machine: Device): boolean {
    const writes = (machine.writesLegs && !this.#isFenced) || machine.daemon?.writesImage(machine) === true;
    if (writes && this.isOut(machine)) return !this.#excusesLateWrite();
    for (const region of this.#late.keys())
      if (this.#lateIn(region).some((one) => one.machine === machine)) return !this.#excusesLateWrite();
    return true;
  }

  /** Late writers of a region whose data the others have not replaced yet. */
  #lateIn(region: number): readonly LateWriter[] {
    const writers = this.#late.get(region);
    if (writers === undefined) return [];
    for (const one of writers) {
      const isGone = this.#isFenced && one.bootId !== one.machine.bootId;
      const isAway = this.isUnheard(one.machine);
      if (one.backAt >= 0 || (isAway && !isGone)) continue;
      one.backAt = this.#position();
      if (one.onImage) this.#overwritten.set(region, one.machine.nowMs + SEEN_AFTER_MS);
    }
    if (!this.#legs.suspects.has(region) && this.#areHeeded(writers)) {
      this.#late.delete(region);
      return [];
    }
    return writers;
  }

  /** The ring that was agreed on last, by a member that has a state. */
  #newestRing(): Ring | null {
    let newest: Ring | null = null;
    for (const machine of this.#machines()) {
      for (const { state, phase, agreedRing } of this.#membersOf(machine)) {
        if (state === null || phase === 'joining') continue;
        if (newest === null || compare(agreedRing, newest) > 0) newest = agreedRing;
      }
    }
    return newest;
  }

  /** The greatest that members of that ring have of something, and 0 at least. */
  #greatest(of: (member: Member) => number): number {
    const ring = this.#newestRing();
    let greatest = 0;
    if (ring === null) return greatest;
    for (const machine of this.#machines()) {
      for (const member of this.#membersOf(machine)) {
        if (member.state === null || member.phase === 'joining') continue;
        if (compare(member.agreedRing, ring) === 0) greatest = Math.max(greatest, of(member));
      }
    }
    return greatest;
  }

  /** Members of that ring. */
  #newest(): readonly Member[] {
    let newest: Member[] = [];
    for (const machine of this.#machines()) {
      for (const member of this.#membersOf(machine)) {
        if (member.state === null || member.phase === 'joining') continue;
        const [one] = newest;
        const newer = one === undefined ? 1 : compare(member.agreedRing, one.agreedRing);
        if (newer > 0) newest = [member];
        else if (newer === 0) newest.push(member);
      }
    }
    return newest;
  }
}

type Ring = Member['agreedRing'];

function positionOf({ state }: Member): number {
  return state?.position ?? 0;
}

function marksOnDiskOf({ disk }: Member): number {
  return disk.marks;
}

function compare(a: Ring, b: Ring): number {
  return a.seq - b.seq || a.nodeId - b.nodeId;
}

function cleanOf({ state }: Member): ReadonlySet<number> {
  const clean = new Set<number>();
  for (let region = 0; region < (state?.regionCount ?? 0); region++)
    if (state?.clean.get(region) === true) clean.add(region);
  return clean;
}
