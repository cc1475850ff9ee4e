/**
 * Plays the life of one labelled mirror on the product's labels, copies and decision of a start. The log, the
 * kernel and failover are a few lines each here: the other families play those.
 *
 * Faults: legs and the witness die at any write and come back, the power fails at any write, the daemon is
 * killed, and a boot finds only some disks. Nobody gives `--force`.
 */

import {
  COPY_BLOCK_BYTES,
  firstContent,
  type Label,
  LogCopies,
  labelOn,
  layoutFor,
  planLabelledStart,
  regionCountOf,
  sortLabels,
  whyNotBehind,
  writeFirstLabel,
} from '@dmlog/legs/internal';
import { type ImageRecord, isCleanIn, type RecordedLeg, readImageRecord, writeImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { Random } from '../random.js';
import { Life, ModelDisk, Stopped } from './disks.js';

/** The image has two blocks. */
const LAYOUT = layoutFor(16 * 2 ** 30);
const REGIONS = [0, 1, 5000, 24_575, 24_576, regionCountOf(LAYOUT) - 1];
const BOOTS = 8;
const STEPS = 12;
const [MIRROR, MACHINE, WITNESS] = ['1', '2', '3'].map((digit) => digit.repeat(32)) as [
  string,
  string,
  string,
];

const allocate = (bytes: number): Uint8Array => new Uint8Array(bytes);

/** A promise is broken. */
class Broken extends Error {}

export interface LabelsOutcome {
  /** Null: all promises were kept. */
  readonly failure: string | null;
  readonly starts: number;
  /** Starts without a member, which the witness allowed. */
  readonly provenStarts: number;
  readonly refusals: number;
}

export async function playLabels(seed: number): Promise<LabelsOutcome> {
  const play = new Play(new Random(seed, 0));
  const failure = await play.run().then(
    () => null,
    (error: unknown) => (error instanceof Broken ? error.message : Promise.reject(error)),
  );
  return { failure, ...play.counts };
}

class Play {
  readonly counts = { starts: 0, provenStarts: 0, refusals: 0 };
  readonly #random: Random;
  /** By the id of the leg, former ones too. */
  readonly #legs = new Map<string, ModelDisk>();
  readonly #device = new ModelDisk('witness');
  readonly #file = new ModelDisk('file');
  /** The last acknowledged write of each region. */
  readonly #acknowledged = new Map<number, number>();
  #label!: Label;
  #life = new Life();
  #copies!: LogCopies;
  #image = allocate(0);
  #failed: string[] = [];
  #serial = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  async run(): Promise<void> {
    await this.#create();
    for (let boot = 0; boot <= BOOTS; boot++) {
      const isCalm = boot === BOOTS;
      this.#life = new Life();
      if (!isCalm) this.#life.endsAt = 1 + this.#random.below(this.#random.chance(0.3) ? 10 : 80);
      for (const disk of [...this.#legs.values(), this.#device, this.#file]) {
        disk.isDead = !isCalm && this.#random.chance(0.2);
        disk.diesIn =
          isCalm || this.#random.chance(0.7) ? Number.POSITIVE_INFINITY : 1 + this.#random.below(20);
      }
      await this.#boot(isCalm).catch((error: Error) => {
        if (error instanceof Broken || (isCalm && !(error instanceof Stopped)))
          throw new Broken(error.message);
        if (error instanceof TypeError || error instanceof RangeError) throw error;
      });
      this.#life.isOver = true;
    }
  }

  #newId(): string {
    return (++this.#serial).toString(16).padStart(32, 'a');
  }

  #open = (disk: ModelDisk) => disk.open(this.#life, this.#random);

  async #create(): Promise<void> {
    const ids = Array.from({ length: 2 + this.#random.below(2) }, () => this.#newId());
    const witnessDevice = this.#random.chance(0.5) ? WITNESS : null;
    this.#label = {
      ...{
        ...LAYOUT,
        mirror: MIRROR,
        leg: WITNESS,
        name: 'm',
        isClustered: false,
        hasOldData: false,
        sequence: 0,
      },
      ...{
        epoch: 1,
        settled: 1,
        tags: ['0'.repeat(16)],
        legs: ids.map((id) => ({ id, state: 'member', epoch: 1 })),
      },
      ...{ witness: witnessDevice, witnessSince: 1, witnessDevice, owner: null },
    };
    await writeFirstLabel(this.#open(this.#device), this.#label, allocate);
    const named = ids.map((identity) => ({ identity, name: '' }));
    const content = firstContent(LAYOUT, named, { state: 'empty', now: 1 }, allocate);
    for (const leg of ids) {
      const disk = this.#open(this.#addDisk(leg));
      for (const { bytes, position } of content.pieces) await disk.write(bytes, position);
      await writeFirstLabel(disk, { ...this.#label, leg }, allocate);
    }
  }

  #addDisk(leg: string): ModelDisk {
    const disk = new ModelDisk(leg.replace(/^a+/, 'leg '));
    this.#legs.set(leg, disk);
    return disk;
  }

  #newCopies(legs: () => readonly ModelDisk[], isDaemon: boolean): LogCopies {
    return new LogCopies({
      ...{ mirror: MIRROR, machine: MACHINE, allocate },
      openLegs: async () => legs().map(this.#open),
      open: async (id) => {
        const disk = id === WITNESS ? this.#device : this.#legs.get(id);
        return disk !== undefined && (id === WITNESS || isDaemon || legs().includes(disk))
          ? this.#open(disk)
          : null;
      },
      openFile: async () => this.#open(this.#file),
      newTag: () => (++this.#serial).toString(16).padStart(16, '0'),
      ...(isDaemon ? { onFailed: (leg: string) => void this.#failed.push(leg) } : {}),
    });
  }

  async #labelOf(disk: ModelDisk): Promise<Label | null> {
    const reading = await labelOn(this.#open(disk), allocate).catch(() => null);
    if (reading !== null && reading.kind !== 'label') throw new Broken(`the label of ${disk.name} is torn`);
    return reading?.kind === 'label' ? reading.label : null;
  }

  /** `up`. Returns the legs of the table, or null if it refuses. */
  async #start(): Promise<string[] | null> {
    const plugged = [...this.#legs.values()];
    const labels = await Promise.all(plugged.map((disk) => this.#labelOf(disk)));
    const { newest, usable } = sortLabels(
      plugged.flatMap((disk, i) => (labels[i] ? { disk, label: labels[i] } : [])),
    );
    if (newest === null) return null;
    const copies = this.#newCopies(() => usable.map(({ disk }) => disk), false);
    const { label, record } = await copies.read();
    const present = usable.map((disk) => disk.label.leg);
    const facts = { label, record, present, witness: await copies.witnessOf(label), isServed: false };
    const plan = planLabelledStart(facts, { isForced: false, machine: MACHINE });
    if (plan.kind !== 'start') return null;
    if (label.legs.some(({ id, state }) => state !== 'out' && !present.includes(id)))
      this.counts.provenStarts++;
    this.#label = await copies.beginEpoch({ owner: { id: MACHINE, name: 'here' } });
    return [...plan.legs];
  }

  async #boot(isCalm: boolean): Promise<void> {
    const table = await this.#start();
    if (table === null && isCalm) throw new Broken('the mirror does not start with all its disks');
    if (table === null) return void this.counts.refusals++;
    this.counts.starts++;
    await this.#startDaemon(table);
    await this.#exchange(table);
    await this.#resync();
    for (let step = 0; step < STEPS && !isCalm; step++) {
      const region = REGIONS[this.#random.below(REGIONS.length)] as number;
      const kind = this.#random.below(10);
      if (kind < 4) await this.#write(region);
      else if (kind < 6) await this.#setClean([region], this.#record.devices.every(isComplete));
      else if (kind < 7) await this.#startDaemon(this.#table);
      else if (kind < 9) await this.#takeBack();
      else if (this.#legs.size < 5) await this.#replace();
    }
  }

  async #startDaemon(table: readonly string[]): Promise<void> {
    this.#failed = [];
    this.#copies = this.#newCopies(() => table.map((id) => this.#disk(id)), true);
    const { image, isSteady } = await this.#copies.read();
    this.#image = image.slice();
    if (!isSteady) await this.#writeBlocks([0]);
  }

  #disk(id: string | null): ModelDisk {
    return this.#legs.get(id ?? '') as ModelDisk;
  }

  get #record(): ImageRecord {
    return readImageRecord(this.#image) as ImageRecord;
  }

  get #table(): string[] {
    const { legs, inTable } = this.#record;
    return legs.slice(0, inTable) as string[];
  }

  async #writeBlocks(blocks: readonly number[]): Promise<void> {
    const runs = blocks.flatMap((block) => [block * COPY_BLOCK_BYTES, COPY_BLOCK_BYTES]);
    await this.#copies.write(this.#image, runs, blocks.length);
    if (this.#life.isOver) throw new Stopped();
  }

  async #setRecord(devices: readonly RecordedLeg[], inTable: number): Promise<void> {
    writeImageRecord(this.#image, { ...this.#record, devices, inTable });
    await this.#writeBlocks([0]);
  }

  /** A block is written only if it changes, as the log does it. */
  async #setClean(regions: readonly number[], isClean: boolean): Promise<void> {
    const changed = regions.filter((region) => isCleanIn(this.#image, region) !== isClean);
    const places = changed.map((region) => BITMAP_OFFSET + (region >>> 3));
    for (const [i, at] of places.entries()) (this.#image[at] as number) ^= 1 << ((changed[i] as number) & 7);
    const blocks = new Set(places.map((at) => Math.floor(at / COPY_BLOCK_BYTES)));
    if (blocks.size > 0) await this.#writeBlocks([...blocks].sort());
  }

  /** Another table. The legs that it lacks are stale from now on. */
  async #exchange(table: readonly string[]): Promise<void> {
    const { devices } = this.#record;
    const inTable = table.flatMap((id) => devices.find(({ identity }) => identity === id) ?? []);
    const missing = devices.filter((leg) => !inTable.includes(leg)).map((leg) => ({ ...leg, staleSince: 1 }));
    await this.#setRecord([...inTable, ...missing], inTable.length);
  }

  async #dropFailed(): Promise<void> {
    const { devices, inTable } = this.#record;
    const works = ({ identity }: RecordedLeg) =>
      !this.#disk(identity).isDead && !this.#failed.includes(identity ?? '');
    const alive = devices.slice(0, inTable).filter(works);
    this.#failed = [];
    if (alive.length === inTable) return;
    const first = alive.find(isComplete);
    if (first === undefined) throw new Stopped();
    await this.#exchange(
      [first, ...alive.filter((leg) => leg !== first)].map(({ identity }) => identity as string),
    );
    await this.#dropFailed();
  }

  async #write(region: number): Promise<void> {
    await this.#setClean([region], false);
    const value = ++this.#serial;
    const isCut = this.#random.chance(0.1);
    for (const disk of this.#table.map((id) => this.#disk(id)))
      if (!disk.isDead && (!isCut || this.#random.chance(0.5))) disk.data.set(region, value);
    if (isCut) throw new Stopped();
    await this.#dropFailed();
    this.#acknowledged.set(region, value);
  }

  /** Copies the dirty regions from the first leg, and checks all that a mirror promises. */
  async #resync(): Promise<void> {
    await this.#dropFailed();
    const [first, ...others] = this.#table.map((id) => this.#disk(id)) as [ModelDisk, ...ModelDisk[]];
    for (const region of REGIONS) {
      const value = first.data.get(region) ?? 0;
      if (value < (this.#acknowledged.get(region) ?? 0))
        throw new Broken(`${first.name} is read, and lacks an acknowledged write`);
      for (const other of others) {
        if (!isCleanIn(this.#image, region)) other.data.set(region, value);
        if ((other.data.get(region) ?? 0) !== value) throw new Broken('the legs differ in a clean region');
      }
    }
    const { devices, inTable } = this.#record;
    await this.#setRecord(
      devices.map((leg, i) => (i < inTable ? { ...leg, staleSince: null } : leg)),
      inTable,
    );
  }

  async #takeBack(): Promise<void> {
    const { legs, inTable } = this.#record;
    const [id] = legs.slice(inTable);
    if (id == null) return;
    this.#disk(id).isDead = false;
    const [own, other] = await Promise.all([legs[0] ?? '', id].map((leg) => this.#labelOf(this.#disk(leg))));
    if (own == null || other == null) return;
    const why = whyNotBehind(own, other);
    if (why !== null) throw new Broken(`a leg is not taken back: ${why}`);
    await this.#exchange([...this.#table, id]);
    await this.#resync();
  }

  /** A new disk takes the place of the last leg, and gets the regions that were ever written. */
  async #replace(): Promise<void> {
    const leg = this.#newId();
    const fresh = new ModelDisk(`new ${this.#serial}`);
    const label = { ...this.#label, leg, epoch: 0, settled: 0, tags: [], legs: [] };
    await writeFirstLabel(this.#open(fresh), label, allocate);
    this.#legs.set(leg, fresh);
    const { written } = this.#copies;
    await this.#setClean(
      REGIONS.filter((region) => written?.get(region) !== false),
      false,
    );
    const { devices, inTable } = this.#record;
    const kept = devices.slice(0, Math.max(1, Math.min(inTable, devices.length - 1)));
    await this.#setRecord(
      [...kept, { ...(kept[0] as RecordedLeg), identity: leg, staleSince: 1 }],
      kept.length + 1,
    );
    await this.#resync();
  }
}

const isComplete = ({ staleSince }: RecordedLeg): boolean => staleSince === null;
