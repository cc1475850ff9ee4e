import type { Coverage } from './coverage.js';
import type { DaemonView, DeviceHost } from './device-host.js';
import { SimulationFailure } from './failure.js';
import { type Bio, FLUSH } from './kernel/bio.js';
import { Kernel, type MirrorTable } from './kernel/kernel.js';
import type { MirrorIo } from './kernel/mirror.js';
import type { LegIo } from './kernel/table-legs.js';
import { BLOCKS, LEG_COUNT } from './legs.js';
import { REGION_SECTORS } from './parameters.js';
import type { Random } from './random.js';
import type { Volume } from './volume.js';

/** A step of data on its way to or from a leg. */
interface Landing {
  readonly run: () => void;
  /** The machine dies meanwhile: what becomes of it. */
  readonly torn: () => void;
  /** Nothing is changed by it, on the legs or anywhere else. */
  readonly isRead: boolean;
}

const NOTHING = () => {};
/** Of each look at a slow machine's data. */
const SLOW_CHANCE = 0.01;

/**
 * A mirror on one machine: its kernel's end of it, data on its way to the legs, and what an operator does
 * with it.
 */
export class Device implements MirrorIo, LegIo {
  readonly machine: DeviceHost<Device>;
  readonly volume: Volume<Device>;
  readonly nodeId: number;
  kernel: Kernel;
  /** The region that was read to be copied, and has not been written: −1 for none. */
  copying = -1;
  /** Writes and flushes that have ended on a leg. */
  writesEnded = 0;
  #landings: Landing[] = [];
  /** Bios that have not ended. */
  readonly #bios = new Set<Bio>();
  /** Its place among the devices of its machine. */
  readonly #index: number;

  constructor(machine: DeviceHost<Device>, volume: Volume<Device>, index: number) {
    this.machine = machine;
    this.volume = volume;
    this.nodeId = machine.nodeId;
    this.#index = index;
    this.kernel = this.#newKernel();
  }

  // What is true of the machine

  get daemon(): DaemonView<Device> | null {
    return this.machine.daemon;
  }

  get paused(): boolean {
    return this.machine.paused;
  }

  get off(): boolean {
    return this.machine.off;
  }

  get bootId(): string {
    return this.machine.bootId;
  }

  /** Nothing is under way here, and nothing of it in the daemon. */
  get isQuiet(): boolean {
    return this.isAtRest && this.machine.isDaemonQuiet;
  }

  get writesInFlight(): number {
    return this.#landings.filter(({ isRead }) => !isRead).length;
  }

  get isAtRest(): boolean {
    return this.kernel.isQuiet && this.#landings.length === 0;
  }

  // What the mirror asks of its machine

  get nowMs(): number {
    return this.machine.around.nowMs();
  }

  get random(): Random {
    return this.machine.around.random;
  }

  get coverage(): Coverage {
    return this.machine.around.coverage;
  }

  write(leg: number, bio: Bio, done: (ok: boolean) => void): void {
    if (bio.region === FLUSH) return this.#flush(leg, done);
    const { volume, random } = this;
    const partings = volume.partingsOf(this);
    const put = (block: number) => {
      const ok = volume.legs.write(leg, block, bio.value);
      volume.onWritten(this, bio.region, partings);
      return ok;
    };
    this.#landings.push({
      run: () => {
        let ok = true;
        for (let block = bio.from; block < bio.to; block++) ok = put(block) && ok;
        done(ok);
      },
      torn: () => {
        for (let block = bio.from; block < bio.to; block++) if (random.chance(0.5)) put(block);
      },
      isRead: false,
    });
  }

  #flush(leg: number, done: (ok: boolean) => void): void {
    const { legs } = this.volume;
    this.#landings.push({
      run: () => {
        const losesCache = legs.failsFlush[leg] === true && !this.volume.isOut(this);
        this.machine.isWitness ||= losesCache;
        if (losesCache)
          this.machine.around.story?.(`*** node ${this.nodeId}${this.label}: leg ${leg} fails an fsync`);
        done(legs.flushLeg(leg, losesCache));
      },
      torn: NOTHING,
      isRead: false,
    });
  }

  read(leg: number, bio: Bio, done: (ok: boolean) => void): void {
    const { legs, readsAnything } = this.volume;
    // The excuse may end while the read is under way.
    const isOld = (least: number, at: number): boolean => legs.read(leg, bio.from + at) < least;
    const wasExcused = bio.floor.some(isOld) && readsAnything(this, bio.region);
    this.#landings.push({
      run: () => {
        if (legs.failed[leg] === true) return done(false);
        for (let block = bio.from; block < bio.to; block++) {
          const value = legs.read(leg, block);
          const floor = bio.floor[block - bio.from] as number;
          if (value >= floor || wasExcused || readsAnything(this, bio.region)) continue;
          const what = `read block ${block} from leg ${leg}: write ${value}, but ${floor} had been acknowledged before it was read`;
          this.machine.around.fail(
            new SimulationFailure('I4', what, { node: this.nodeId, region: bio.region }),
          );
        }
        done(true);
      },
      torn: NOTHING,
      isRead: true,
    });
  }

  copy(from: number, to: number, region: number, done: (readOk: boolean, writeOk: boolean) => void): void {
    const { volume, random } = this;
    const { legs } = volume;
    const partings = volume.partingsOf(this);
    const blocks = Array.from({ length: BLOCKS }, (_, i) => region * BLOCKS + i);
    this.#landings.push({
      run: () => {
        if (legs.failed[from] === true) return done(false, true);
        const values = blocks.map((block) => legs.read(from, block));
        this.copying = region;
        const put = (block: number, i: number) => {
          const ok = legs.write(to, block, values[i] as number);
          volume.onWritten(this, region, partings);
          return ok;
        };
        this.#landings.push({
          run: () => {
            this.copying = -1;
            done(
              true,
              blocks.map(put).every((ok) => ok),
            );
          },
          torn: () => {
            for (const [i, block] of blocks.entries()) if (random.chance(0.5)) put(block, i);
          },
          isRead: false,
        });
      },
      torn: NOTHING,
      isRead: false,
    });
  }

  ended(bio: Bio, ok: boolean): void {
    this.kernel.bioLeft(bio);
    this.#bios.delete(bio);
    const { legs } = this.volume;
    // Leg 0 always works here: whatever else fails, there is no reason for an error.
    if (!ok && !this.kernel.isBeingRemoved) {
      const what = `a ${bio.isWrite ? 'write' : 'read'} ended with an error`;
      this.machine.around.fail(new SimulationFailure('I/O', what, { node: this.nodeId, region: bio.region }));
    }
    if (!bio.isWrite) {
      if (ok) this.coverage.saw('read checked');
      return;
    }
    if (bio.region === FLUSH) return;
    legs.busy.delete(bio.region);
    if (!ok) return;
    this.coverage.saw('write acknowledged');
    for (let block = bio.from; block < bio.to; block++) legs.acknowledged[block] = bio.value;
  }

  requeued(bio: Bio): void {
    this.kernel.bioLeft(bio, true);
  }

  // What the filesystem above does

  /** A write or a read of part of a region, or of all of it. */
  submit(region: number, isWrite: boolean): void {
    const { random } = this;
    const { legs } = this.volume;
    const from = region * BLOCKS + random.below(BLOCKS);
    const to = random.chance(0.5) ? (region + 1) * BLOCKS : from + 1;
    const value = isWrite ? legs.newValue() : 0;
    const floor: number[] = [];
    if (!isWrite) for (let block = from; block < to; block++) floor.push(legs.acknowledged[block] as number);
    const bio: Bio = { region, isWrite, from, to, value, left: 0, errors: 0, floor };
    if (isWrite) legs.busy.add(region);
    this.#bios.add(bio);
    this.machine.around.story?.(
      `node ${this.nodeId}${this.label} ${isWrite ? `writes ${value} to` : 'reads'} region ${region}`,
    );
    this.kernel.submit(bio);
  }

  /** An fsync of the file system, whose data has been written. */
  flush(): void {
    const bio: Bio = {
      region: FLUSH,
      isWrite: true,
      from: 0,
      to: 0,
      value: 0,
      left: 0,
      errors: 0,
      floor: [],
    };
    this.#bios.add(bio);
    this.machine.around.story?.(`node ${this.nodeId}${this.label} flushes`);
    this.kernel.submit(bio);
  }

  /** Reads and writes that have not ended. */
  get underWay(): number {
    return this.#bios.size;
  }

  /** Something is read or written behind so many regions, or waits to be. */
  isUsedBehind(regions: number): boolean {
    for (const { region } of this.#bios) if (region >= regions) return true;
    return false;
  }

  /** Which of several mirrors: for stories. */
  get label(): string {
    return this.#index === 0 ? '' : ` (mirror ${this.#index})`;
  }

  // Steps

  /**
   * Some data gets where it goes. False: none is on its way, or luck is needed. In haste several reads end at
   * once, until something is changed.
   */
  land(): boolean {
    const landings = this.#landings;
    const { random } = this;
    if (landings.length === 0 || (this.machine.slow && !random.chance(SLOW_CHANCE))) return false;
    while (this.#landOne() && this.#haste > 0 && landings.length > 0 && random.chance(this.#haste));
    return true;
  }

  /** True: that was a read. */
  #landOne(): boolean {
    const landings = this.#landings;
    const index = this.random.below(landings.length);
    const landing = landings[index] as Landing;
    const last = landings.pop() as Landing;
    if (last !== landing) landings[index] = last;
    if (!landing.isRead) this.writesEnded++;
    landing.run();
    return landing.isRead;
  }

  get #haste(): number {
    return this.machine.around.parameters.rush?.haste ?? 0;
  }

  /** All data that is on its way gets there now: a machine that stands still has let go of it. */
  landAll(): void {
    this.machine.stir();
    for (let left = this.#landings.length; left > 0; left--) this.#landings.shift()?.run();
  }

  /** Data is on its way to or from the legs. */
  get writesLegs(): boolean {
    return this.#landings.length > 0;
  }

  // Faults

  /** The machine dies: data on its way gets there in part. */
  tear(): void {
    for (const landing of this.#landings.splice(0)) landing.torn();
    this.copying = -1;
  }

  /** After {@link tear}: a machine that was turned on has a kernel without tables. */
  boot(): void {
    for (const { isWrite, region } of this.#bios) if (isWrite) this.volume.legs.busy.delete(region);
    this.#bios.clear();
    this.kernel = this.#newKernel();
  }

  // The operator

  /** What the operator calls it. */
  get name(): string {
    return `m${this.#index}`;
  }

  /** Of so many regions. */
  tableOf(regionCount: number): MirrorTable {
    const { uuid, handlesErrors, integratedFlush, logType } = this.volume.parameters;
    return {
      uuid,
      logArguments: `${regionCount * REGION_SECTORS} ${logType}`,
      regionCount,
      integratedFlush: integratedFlush.includes(this.nodeId),
      handlesErrors,
      legs: { count: LEG_COUNT, io: this, readsAny: true },
    };
  }

  get table(): MirrorTable {
    return this.tableOf(this.volume.regionCount);
  }

  /** What `dmsetup table` says of the live one, as far as a daemon reads it. */
  get tableText(): string {
    return this.#textOf(this.kernel.live);
  }

  get inactiveText(): string {
    return this.kernel.inactive === null ? '' : this.#textOf(this.kernel.inactive);
  }

  #textOf(table: Kernel['live']): string {
    const sectors = (table?.log.regionCount ?? 0) * REGION_SECTORS;
    return `0 ${sectors} mirror userspace 4 ${this.volume.parameters.uuid} `;
  }

  /** `dmsetup load` of what {@link tableText} said. */
  loadText(text: string) {
    return this.kernel.load(this.tableOf(Number(text.split(' ')[1]) / REGION_SECTORS));
  }

  /** `dmsetup create` */
  *create() {
    const error = yield* this.kernel.load(this.table);
    return error !== 0 ? error : yield* this.kernel.resume();
  }

  /** `dmsetup load` and `resume` */
  reload() {
    return loadAndResume(this);
  }

  #newKernel(): Kernel {
    const { kernelShared: shared, stir: onStir } = this.machine;
    return new Kernel({ io: this, random: this.random, haste: this.#haste, onStir, shared });
  }
}

/** Kernel and table are those of the moment of the call, not of the first step. */
function* loadAndResume({ kernel, table }: Device) {
  const error = yield* kernel.load(table);
  return error !== 0 ? error : yield* kernel.resume();
}
