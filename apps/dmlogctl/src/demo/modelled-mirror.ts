import { serialQueue } from '@dmlog/base';
import { legsIn, type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { acknowledgesWithout, logArguments } from '@dmlog/device-mapper/internal';
import { Errno } from '@dmlog/protocol';
import { type KernelLog, type ModelledKernel, RequestError } from '@dmlog/testing';
import type { ModelledDisk } from './modelled-disk.js';

/** A leg of a table. Without a disk it is the stand-in for a missing leg, which fails all I/O. */
interface Leg {
  readonly device: string;
  readonly disk: ModelledDisk | undefined;
  letter: 'A' | 'D' | 'S';
}

interface Table {
  readonly line: string;
  readonly log: KernelLog;
  readonly legs: readonly Leg[];
  /** `handle_errors`: a write that a leg fails waits for the next table. */
  readonly holdsWrites: boolean;
  /** Regions that the kernel treats as out of sync: it writes them to the first leg alone. */
  readonly outOfSync: Set<number>;
}

/** Whether the FLUSH that ends this call has succeeded. It fails beside a leg that has missed a first mark. */
const isFlushed = (call: Promise<void>): Promise<boolean> =>
  call.then(
    () => true,
    (error: unknown) =>
      error instanceof RequestError && error.errno === Errno.EIO ? false : Promise.reject(error),
  );

/** A device with the kernel's mirror target (dm-raid1.c), as far as writes, resync and failed legs go. */
export class ModelledMirror {
  readonly name: string;
  readonly #kernel: ModelledKernel;
  readonly #findDisk: (deviceNumber: string) => ModelledDisk | undefined;
  #live: Table | null = null;
  #inactive: Table | null = null;
  #isSuspended = false;
  /** Writes that wait for the next table. */
  #held: number[] = [];
  #writes = 0;
  /** A reload waits for the I/O under way, and I/O waits for the reload. */
  readonly #enqueue = serialQueue();

  constructor(
    name: string,
    kernel: ModelledKernel,
    findDisk: (deviceNumber: string) => ModelledDisk | undefined,
  ) {
    this.name = name;
    this.#kernel = kernel;
    this.#findDisk = findDisk;
  }

  /** As `dmsetup table` prints it; empty if there is no such table. */
  line(which: 'live' | 'inactive' = 'live'): string {
    return (which === 'live' ? this.#live : this.#inactive)?.line ?? '';
  }

  /** As `dmsetup info -o attr` prints them. */
  get attributes(): string {
    return `L${this.#inactive === null ? '-' : 'I'}${this.#isSuspended ? 's' : '-'}w`;
  }

  async status(): Promise<string> {
    const { line, log, legs } = this.#live as Table;
    const {
      lengthSectors,
      log: { args },
    } = parseMirrorLine(line) as MirrorLine;
    const [inSync, text] = await Promise.all([log.syncCount(), log.statusText()]);
    const counts = `${inSync}/${Number(lengthSectors) / Number(args[1])}`;
    const devices = legs.map(({ device }) => device).join(' ');
    const letters = legs.map(({ letter }) => letter).join('');
    return `0 ${lengthSectors} mirror ${legs.length} ${devices} ${counts} 1 ${letters} ${text}`;
  }

  async load(line: string): Promise<void> {
    const mirror = parseMirrorLine(line) as MirrorLine;
    const log = await this.#kernel.load(mirror.log.uuid as string, logArguments(mirror));
    const legs = legsIn(line).map(
      ({ device }): Leg => ({ device, disk: this.#findDisk(device), letter: 'A' }),
    );
    await this.#inactive?.log.destroy();
    this.#inactive = { line, log, legs, holdsWrites: !acknowledgesWithout(mirror), outOfSync: new Set() };
  }

  /** Makes the loaded table the live one, as `dmsetup resume --noflush` does. */
  resume(): Promise<void> {
    return this.#enqueue(async () => {
      const [old, next] = [this.#live, this.#inactive];
      if (next === null) return;
      this.#isSuspended = true;
      await old?.log.suspend();
      [this.#live, this.#inactive] = [next, null];
      await next.log.resume();
      this.#isSuspended = false;
      await old?.log.destroy();
      await this.#write(next, this.#held.splice(0));
    });
  }

  /** One round of the mirror's worker: it asks for resync work, then writes to these regions. */
  work(regions: readonly number[]): Promise<void> {
    return this.#enqueue(async () => {
      const table = this.#live as Table;
      // The writer waits with its writes.
      if (this.#held.length > 0) return;
      await this.#recover(table);
      await this.#write(table, regions);
    });
  }

  /** The kernel's own resync, for a table in which the daemon does not copy. */
  async #recover({ log, legs, holdsWrites, outOfSync }: Table): Promise<void> {
    const region = await log.resyncWork();
    if (region === null) return;
    const [first, ...others] = legs as [Leg, ...Leg[]];
    const content = first.disk?.works === true ? first.disk.regions[region] : undefined;
    const failed =
      content === undefined ? [first] : others.filter(({ disk }) => !disk?.write(region, content));
    for (const leg of failed) leg.letter = 'S';
    // Without handle_errors the kernel reports a failed copy as done.
    await log.setInSync(region, failed.length === 0 || !holdsWrites);
    if (failed.length > 0) return;
    outOfSync.delete(region);
    await isFlushed(log.clear(region));
  }

  async #write({ log, legs, holdsWrites, outOfSync }: Table, regions: readonly number[]): Promise<void> {
    for (const region of regions)
      if (!outOfSync.has(region) && !(await log.isInSync(region))) outOfSync.add(region);
    const marked = regions.filter((region) => !outOfSync.has(region));
    if (!(await isFlushed(log.mark(...marked))) && holdsWrites) return void this.#held.push(...regions);
    for (const region of regions) {
      const content = ++this.#writes;
      const targets = marked.includes(region) ? legs : legs.slice(0, 1);
      const failed = targets.filter(({ disk }) => !disk?.write(region, content));
      if (failed.length === 0) continue;
      for (const leg of failed) leg.letter = 'D';
      outOfSync.add(region);
      if (holdsWrites) this.#held.push(region);
      await log.setInSync(region, false);
    }
    await isFlushed(log.clear(...marked.filter((region) => !outOfSync.has(region))));
  }
}
