import { legsIn } from '@dmlog/device-mapper';
import { innerName } from '@dmlog/device-mapper/internal';
import type { Bio } from '../kernel/bio.js';
import type { Kernel } from '../kernel/kernel.js';
import { type Body, Thread, ThreadState } from '../kernel/thread.js';
import { MIRROR_NUMBER } from '../system/system.js';
import type { DiskPath } from './disk.js';
import { DmsetupError, type Done, MIRROR_NAME } from './dmsetup.js';
import type { Site } from './site.js';
import { Table, type Transfer } from './table.js';

export const READS_NAME = innerName(MIRROR_NAME, 'reads');

/** A command whose daemon is dead may stand still for so long, and go on at the worst moment. */
const ORPHAN_MS_MAX = 10_000;

/** What the device for reads stands on. */
export interface Below {
  readonly site: Site;
  readonly nodeId: number;
  /** Of the mirror with the userspace log. */
  readonly kernel: Kernel;
  /** That mirror can be opened. */
  readonly exists: boolean;
  readonly devices: ReadonlyMap<string, DiskPath>;
  readonly transfers: Transfer[];
}

/** `linear` on the mirror has no paths. `linear` on a leg has one, and a mirror with a core log has more. */
class ReadTable extends Table {
  /** The places of the legs that have failed a read. Only another table forgets them. */
  readonly failed = new Set<number>();
}

/** The device that takes all reads of a mirror with direct reads: dm.c, dm-ioctl.c and dm-raid1.c. */
export class ReadDevice {
  /** Null: there is no such device. */
  live: ReadTable | null = null;
  /** False until a suspend has ended. */
  isSuspended = false;
  events = 0;
  readonly #below: Below;
  readonly #ended: (bio: Bio, ok: boolean) => void;
  #inactive: ReadTable | null = null;
  /** Tables that a resume has taken, and not yet made live. */
  readonly #coming = new Set<ReadTable>();
  /** `suspend_lock` */
  #isSuspending = false;
  readonly #queued: Bio[] = [];
  readonly #underWay = new Set<Bio>();
  #deaths = 0;
  /** Each is a process of its own. It goes on whatever becomes of the one that has started it. */
  #commands: Thread[] = [];

  /** `ended`: for reads that did not go through the mirror. */
  constructor(below: Below, ended: (bio: Bio, ok: boolean) => void) {
    this.#below = below;
    this.#ended = ended;
  }

  /** Numbers of the devices that its tables hold open. */
  get held(): string[] {
    return this.#tables.flatMap(({ paths }) =>
      paths.length === 0 ? MIRROR_NUMBER : paths.map(({ number }) => number),
    );
  }

  get isBusy(): boolean {
    return this.#commands.length > 0;
  }

  /** When a command goes on by itself. */
  get nextMs(): number {
    return Math.min(
      ...this.#commands.flatMap(({ state, wakeAtMs }) => (state === ThreadState.SLEEPS ? wakeAtMs : [])),
    );
  }

  /** The legs at which a read that begins now may end, if those before them fail. */
  get readable(): DiskPath[] {
    const { live } = this;
    if (live === null || this.isSuspended || this.#isSuspending) return [];
    return live.paths.filter((_, place) => !live.failed.has(place));
  }

  get #tables(): ReadTable[] {
    return [this.live, this.#inactive, ...this.#coming].filter((table) => table !== null);
  }

  submit(bio: Bio): void {
    const { site, kernel } = this.#below;
    const table = this.live as ReadTable;
    if (this.isSuspended || this.#isSuspending) {
      site.coverage.saw('read waited for the read path');
      this.#queued.push(bio);
      return;
    }
    this.#underWay.add(bio);
    if (table.count > 0) return this.#read(table, bio);
    site.coverage.saw('read took the indirect path');
    kernel.submit(bio);
  }

  /** The mirror has ended this bio. */
  left(bio: Bio): void {
    this.#underWay.delete(bio);
  }

  #read(table: ReadTable, bio: Bio): void {
    const { coverage, disks, ledger } = this.#below.site;
    const end = (ok: boolean): void => {
      this.left(bio);
      this.#ended(bio, ok);
    };
    const leg = table.paths.findIndex((_, place) => !table.failed.has(place));
    if (leg < 0) return end(false);
    table.read(leg, bio, (ok) => {
      if (ok) coverage.saw(leg === 0 ? 'read went to a leg directly' : 'direct read went to the next leg');
      if (ok && disks.some((disk) => disk.worksForAll && !ledger.hasAllData(disk)))
        coverage.saw('direct read beside a stale leg that works');
      if (ok || table.count === 1) return end(ok);
      if (!table.failed.has(leg)) this.events++;
      table.failed.add(leg);
      this.#read(table, bio);
    });
  }

  /** One command goes on. False: none can. */
  step(): boolean {
    const { random, nowMs } = this.#below.site;
    const ready = this.#commands.filter((thread) => thread.isReady(nowMs));
    if (ready.length === 0) return false;
    random.pick(ready).run(nowMs);
    this.#commands = this.#commands.filter(({ state }) => state !== ThreadState.ENDED);
    return true;
  }

  daemonDied(): void {
    this.#deaths++;
  }

  /** Starts `dmsetup`. False: the model has no such verb. */
  command(verb: string, line: string, done: Done): boolean {
    const bodies: Record<string, () => Body<string | Error>> = {
      create: () => this.#create(line),
      load: () => this.#load(line),
      suspend: () => this.#suspend(),
      resume: () => this.#resume(),
      status: () => this.#status(),
      remove: () => this.#remove(),
    };
    const body = bodies[verb];
    if (body !== undefined) this.#commands.push(new Thread(verb, this.#process(verb, body, done)));
    return body !== undefined;
  }

  *#process(verb: string, body: () => Body<string | Error>, done: Done): Body {
    const { site, nodeId, kernel } = this.#below;
    const [deaths, table] = [this.#deaths, kernel.live];
    const { commandMsMax } = site.parameters;
    yield site.random.below(site.random.chance(0.2) ? commandMsMax : commandMsMax / 20);
    const untilMs = site.nowMs + ORPHAN_MS_MAX;
    if (this.#deaths > deaths && site.random.chance(0.5))
      yield () => site.nowMs > untilMs || (this.isSuspended && kernel.live !== table);
    const isRefused = (this.live === null) !== (verb === 'create');
    const result = isRefused ? new DmsetupError(`cannot ${verb} ${READS_NAME}`) : yield* body();
    const state = `${this.isSuspended ? 'suspended, ' : ''}${this.live?.line ?? 'gone'}`;
    site.story?.(`node ${nodeId}: ${verb} of ${READS_NAME} ends (${state}) ${result}`);
    done(result);
  }

  *#create(line: string): Body<string | Error> {
    const result = yield* this.#load(line);
    [this.live, this.#inactive] = [this.#inactive, null];
    return result;
  }

  *#load(line: string): Body<string | Error> {
    const { devices, exists } = this.#below;
    const [, , target, device = ''] = line.split(' ');
    const numbers = target === 'linear' ? [device] : legsIn(line).map((leg) => leg.device);
    // A pulled disk can be named only while a table of the same device has it open (dm_get_table_device).
    const open = this.#tables.flatMap(({ paths }) => paths);
    const paths = numbers
      .filter((number) => number !== MIRROR_NUMBER)
      .map((number) => devices.get(number) ?? open.find((path) => path.number === number));
    if (!paths.every((path) => path !== undefined) || (paths.length === 0 && !exists))
      return new DmsetupError('a device of the table is not there');
    this.#inactive = new ReadTable(line, paths, this.#below);
    yield 0;
    return '';
  }

  /** Waits for reads under way, wherever they wait. */
  *#suspend(): Body<string> {
    yield () => !this.#isSuspending;
    if (this.isSuspended || this.live === null) return '';
    this.#isSuspending = true;
    if (this.live.count === 0 && this.#underWay.size > 0)
      this.#below.site.coverage.saw('suspend of the read path waited for the mirror');
    yield () => this.#underWay.size === 0;
    this.#isSuspending = false;
    this.isSuspended = true;
    return '';
  }

  /** do_resume() takes the inactive table first. Other commands can come between its steps. */
  *#resume(): Body<string | Error> {
    const next = this.#inactive;
    if (next !== null) {
      this.#inactive = null;
      this.#coming.add(next);
      yield* this.#suspend();
      yield 0;
      this.#coming.delete(next);
      if (!this.isSuspended) return new DmsetupError(`${READS_NAME} was resumed or removed meanwhile`);
      this.live = next;
      // A new mirror tells that it is in sync.
      if (next.count > 1) this.events++;
    }
    if (!this.isSuspended) return '';
    this.isSuspended = false;
    for (const bio of this.#queued.splice(0)) this.submit(bio);
    return '';
  }

  *#status(): Body<string> {
    const { line, paths, failed } = this.live as ReadTable;
    const target = line.split(' ', 3).join(' ');
    const letters = paths.map((_, place) => (failed.has(place) ? 'R' : 'A')).join('');
    const legs = `${paths.length} ${paths.map(({ number }) => number).join(' ')}`;
    yield 0;
    return paths.length < 2 ? target : `${target} ${legs} 1/1 1 ${letters} 1 core`;
  }

  *#remove(): Body<string> {
    [this.live, this.#inactive, this.isSuspended, this.events] = [null, null, false, 0];
    yield 0;
    return '';
  }
}
