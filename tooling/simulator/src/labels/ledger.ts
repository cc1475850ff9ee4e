import { absentOf, type Label, planLabelledStart } from '@dmlog/legs/internal';
import type { Disk } from '../dead-legs/disk.js';
import { Ledger } from '../dead-legs/ledger.js';
import { LARGE_HOT_BYTES } from '../dead-legs/parameters.js';
import { SimulationFailure } from '../failure.js';
import { type Bio, FLUSH } from '../kernel/bio.js';
import { BLOCKS, EMPTY } from '../legs.js';
import type { Random } from '../random.js';
import type { Pages } from '../system/pages.js';
import { type LabelledDisk, labelIn } from './disk.js';
import type { LabelParameters } from './parameters.js';

interface Subject {
  readonly parameters: LabelParameters;
  readonly random: Random;
  readonly disks: readonly LabelledDisk[];
  /** The slots of all witnesses, as a power cut would leave them. */
  readonly witnesses: () => readonly Pages[];
}

/** The promises of a labelled mirror. The checks read the disks, and ask no daemon. */
export class LabelLedger extends Ledger {
  /** There was a reason to take every region for written. */
  isAllWritten = false;
  /** Regions have become written without being made equal. Blocks that no write has reached may differ. */
  hasLeftovers = false;
  /** A daemon has lost its state. Until the next table the kernel writes dirty regions to one leg. */
  isStateLost = false;
  /** The length that a file system may have taken. */
  promisedRegions = 0;
  readonly #subject: Subject;
  /** Regions in which a write has begun. */
  readonly #touched = new Set<number>();
  /** Those, and the others of their extents, which may have been hot. See also {@link allowRepair}. */
  readonly #mayBeWritten = new Set<number>();
  /** What {@link #members} and {@link #loneStarters} were found for. */
  #version = -1;
  #members: readonly LabelledDisk[] = [];
  #loneStarters: readonly LabelledDisk[] = [];

  constructor(subject: Subject) {
    super(subject.parameters, EMPTY);
    this.#subject = subject;
  }

  /** Half of the writes fill only one block of their region. */
  override begin(region: number, isWrite: boolean): Bio {
    const bio = super.begin(region, isWrite);
    if (!isWrite || region === FLUSH) return bio;
    const { random, parameters } = this.#subject;
    const extent = parameters.hotBytesMax === LARGE_HOT_BYTES ? 4 : 1;
    this.#touched.add(region);
    for (let i = 0; i < extent; i++) this.#mayBeWritten.add(region - (region % extent) + i);
    const from = bio.from + random.below(BLOCKS);
    return random.chance(0.5) ? bio : { ...bio, from, to: from + 1 };
  }

  override end(bio: Bio, ok: boolean): void {
    super.end(bio, ok);
    if (ok && bio.isWrite && bio.region !== FLUSH)
      this.promisedRegions = Math.max(this.promisedRegions, bio.region + 1);
  }

  /** `up --from` gives up what only other disks have. That is old data from then on. */
  keepOnly(source: LabelledDisk): void {
    for (const region of this.#touched)
      if (!source.isWritten(region) && !hasData(this.acknowledged, region)) this.#touched.delete(region);
  }

  /** A cluster repairs a bad sector by a resync of its region, which then counts as written. */
  allowRepair(regions: Iterable<number>): void {
    if (this.#subject.parameters.clustered) for (const region of regions) this.#mayBeWritten.add(region);
  }

  /** The members of the last settled epoch that are not dead. */
  get members(): readonly LabelledDisk[] {
    this.#look();
    return this.#members.filter(({ state }) => state !== 'dead');
  }

  /** No disk that lives has the last settled epoch. */
  get isLastCopyDead(): boolean {
    return this.members.every((disk) => this.#wasLeftBehind(disk));
  }

  /** A leg has died before its leaving was settled. Only a witness could show that it has not gone on alone. */
  get isLeavingLegDead(): boolean {
    const present = this.#subject.disks.flatMap(({ state, label }) =>
      state === 'dead' ? [] : (label?.leg ?? []),
    );
    return this.members.some(({ label }) => label !== null && absentOf(label, present).length > 0);
  }

  /** All copies of the log call only dead legs complete. */
  get areSourcesDead(): boolean {
    const { members } = this;
    return members.every((copy) => !members.some((disk) => callsComplete(copy, disk)));
  }

  /** A witness has an epoch that only dead legs have got. A leg that was left behind may have reused its number. */
  get isWitnessAhead(): boolean {
    const labels = this.members.flatMap(({ label }) => label ?? []);
    const isAhead = (seen: Label | null): boolean =>
      seen !== null && labels.every(({ epoch, tags }) => seen.epoch >= epoch && seen.tags[0] !== tags[0]);
    return this.#subject.witnesses().map(labelIn).some(isAhead);
  }

  /** As {@link isWitnessAhead} for a cluster's daemons, which hear of a drop when a witness does. */
  get isGroupAhead(): boolean {
    const { disks, parameters } = this.#subject;
    const dropsAll = ({ label: later }: LabelledDisk): boolean =>
      this.members.every(
        ({ label }) =>
          (later?.epoch ?? 0) > (label?.epoch ?? 0) &&
          later?.legs.some(({ id, state }) => id === label?.leg && state !== 'member'),
      );
    return parameters.clustered && disks.some((disk) => disk.state === 'dead' && dropsAll(disk));
  }

  #look(): void {
    const { disks } = this.#subject;
    const witnesses = this.#subject.witnesses();
    const version = [...disks, ...witnesses].reduce((sum, one) => (sum * 31 + one.version) % 2 ** 40, 0);
    if (version === this.#version) return;
    this.#version = version;
    const [newest] = disks
      .flatMap(({ label, state }) => (state === 'dead' ? [] : (label ?? [])))
      .sort((a, b) => b.settled - a.settled || b.epoch - a.epoch);
    this.#members = disks.filter(({ label }) =>
      newest?.legs.some(({ id, state, epoch }) => id === label?.leg && state === 'member' && epoch > 0),
    );
    const said = [null, ...witnesses.map(labelIn)];
    this.#loneStarters = disks.filter((disk) => said.some((witness) => startsAlone(disk, witness)));
  }

  /** The world checks after each step. */
  override checkRecord(): void {}

  /** I6, I1 and I7, for every disk that a start could rely on. */
  checkDisks(): void {
    const { members, acknowledged } = this;
    const lacksData = (disk: Disk): boolean =>
      disk !== this.lostCache && !this.hasAllData({ visible: acknowledged, durable: disk.durable });
    for (const disk of this.#loneStarters)
      if (disk.state !== 'dead' && lacksData(disk))
        throw new SimulationFailure('I6', `${disk.name} lacks a write, and would start the mirror alone`);
    for (const disk of this.#loneStarters)
      if (disk.state !== 'dead' && disk.regionCount < this.promisedRegions)
        throw new SimulationFailure('I6', `${disk.name} would start the mirror with a former length`);
    for (const disk of members) {
      const isComplete = members.every((one) => callsComplete(one, disk));
      if (isComplete && lacksData(disk) && !this.#wasLeftBehind(disk))
        throw new SimulationFailure('I6', `${disk.name} lacks a write, and all copies call it complete`);
      const complete = members.filter((one) => callsComplete(disk, one));
      for (let region = 0; region < this.#subject.parameters.regionCount && !this.isAllWritten; region++)
        if (disk.isWritten(region) && !this.#mayBeWritten.has(region))
          throw new SimulationFailure('I7', `${disk.name} takes an unused region for written`, { region });
      for (const region of this.#wasLeftBehind(disk) ? [] : this.#touched) {
        if (!disk.isWritten(region) && hasData(acknowledged, region))
          throw new SimulationFailure('I1', `${disk.name} does not know a region as written`, { region });
        if (disk.isClean(region) && this.#differ(complete, region, true))
          throw new SimulationFailure('I1', `complete legs differ, and ${disk.name} says clean`, { region });
      }
    }
  }

  /** A leg that is dead now has gone on without this disk. Only a forced start uses it, and copies all regions. */
  #wasLeftBehind({ label }: LabelledDisk): boolean {
    return this.#subject.disks.some(
      ({ state, label: later }) =>
        state === 'dead' &&
        (later?.settled ?? 0) > (label?.epoch ?? 0) &&
        later?.legs.some(({ id, state }) => id === label?.leg && state === 'member') === false,
    );
  }

  override checkHotWrites(node: number, regions: readonly number[]): void {
    for (const disk of regions.length === 0 ? [] : this.members) {
      const region = regions.find((one) => disk.isClean(one));
      if (region === undefined) continue;
      throw new SimulationFailure('I1', `a write may bypass the log, and ${disk.name} says clean`, {
        node,
        region,
      });
    }
  }

  /** I1, also for a disk that was left behind: a forced start copies only what its log calls written. */
  override checkWrite(node: number, region: number, to: Disk): void {
    const disk = this.#subject.disks.find((one) => one === to);
    if (disk === undefined || disk.isWritten(region) || !callsComplete(disk, disk)) return;
    if (this.isAllWritten) return;
    throw new SimulationFailure('I1', `${disk.name} takes a first write that its log lacks`, {
      node,
      region,
    });
  }

  /** I1 as for a write, and I7. A new leg starts no mirror, and a leg that has missed a growth starts a shorter one. */
  override checkCopy(node: number, region: number, to: Disk): void {
    const disk = this.#subject.disks.find((one) => one === to);
    const couldStart = disk !== undefined && (disk.label?.epoch ?? 0) > 0 && region < disk.regionCount;
    if (couldStart && !disk.isWritten(region) && hasData(this.acknowledged, region))
      throw new SimulationFailure('I1', `${disk.name} takes a copy that its log lacks`, { node, region });
    if (this.#mayBeWritten.has(region) || this.isAllWritten) return;
    throw new SimulationFailure('I7', `a region that was never written is copied to ${to.name}`, {
      node,
      region,
    });
  }

  /** I1, for the legs of a mirror that is in sync. */
  checkEqual(legs: readonly Disk[], isCopyDue = (_region: number): boolean => false): void {
    const short = legs.find((leg) => !this.hasAllData(leg));
    if (short !== undefined)
      throw new SimulationFailure('I1', `the mirror is in sync, and ${short.name} lacks data`);
    const region = [...this.#touched].find(
      (one) => !this.busy.has(one) && !isCopyDue(one) && this.#differ(legs, one, false),
    );
    if (region !== undefined)
      throw new SimulationFailure('I1', 'the mirror is in sync, and its legs differ', { region });
  }

  /** A region that no write has reached may differ. `orCould`: also if they could after a power cut. */
  #differ(legs: readonly Disk[], region: number, orCould: boolean): boolean {
    if (this.lostRegions.has(region)) return false;
    const all = legs.flatMap(({ visible, durable }) => (orCould ? [visible, durable] : [visible]));
    const counts = (block: number): boolean =>
      all.some((blocks) => (this.hasLeftovers ? (blocks[block] as number) > 0 : hasData(blocks, region)));
    return blocksOf(region).some(
      (block) => all.some((one) => one[block] !== all[0]?.[block]) && counts(block),
    );
  }
}

/** Whether `up` would start with this disk and no other, if it found that label on a witness. */
function startsAlone({ label, record }: LabelledDisk, witness: Label | null): boolean {
  if (label === null || label.epoch === 0 || record === null) return false;
  if (witness !== null && witness.leg !== label.witness) return false;
  const facts = { label, record, present: [label.leg], witness, isServed: false };
  return planLabelledStart(facts, { isForced: false, machine: null }).kind === 'start';
}

const callsComplete = ({ record }: LabelledDisk, { label }: LabelledDisk): boolean =>
  record?.devices.some(({ identity, staleSince }) => identity === label?.leg && staleSince === null) === true;

const blocksOf = (region: number): number[] => Array.from({ length: BLOCKS }, (_, i) => region * BLOCKS + i);

const hasData = (blocks: readonly number[], region: number): boolean =>
  blocksOf(region).some((block) => (blocks[block] as number) > 0);
