import type { Bio } from '../kernel/bio.js';
import type { Kernel } from '../kernel/kernel.js';
import { type Body, Thread, ThreadState } from '../kernel/thread.js';
import type { DiskPath } from './disk.js';
import { DmsetupError, type Done } from './dmsetup.js';
import type { Site } from './site.js';
import type { Transfer } from './table.js';

/** A command whose daemon is dead may stand still for so long, and go on at the worst moment. */
const ORPHAN_MS_MAX = 10_000;

/** What an inner device stands on. */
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

/** A device whose tables ask no daemon, with `dmsetup` on it: dm.c and dm-ioctl.c. */
export abstract class InnerDevice<Table extends { readonly line: string }> {
  readonly name: string;
  /** Null: there is no such device. */
  live: Table | null = null;
  /** False until a suspend has ended. */
  isSuspended = false;
  events = 0;
  protected readonly below: Below;
  /** `suspend_lock` */
  protected isSuspending = false;
  protected readonly queued: Bio[] = [];
  protected readonly underWay = new Set<Bio>();
  #inactive: Table | null = null;
  /** Tables that a resume has taken, and not yet made live. */
  readonly #coming = new Set<Table>();
  #deaths = 0;
  /** Each is a process of its own. It goes on whatever becomes of the one that has started it. */
  #commands: Thread[] = [];

  constructor(name: string, below: Below) {
    this.name = name;
    this.below = below;
  }

  get isBusy(): boolean {
    return this.#commands.length > 0;
  }

  get hasInactive(): boolean {
    return this.#inactive !== null;
  }

  /** When a command goes on by itself. */
  get nextMs(): number {
    return Math.min(
      ...this.#commands.flatMap(({ state, wakeAtMs }) => (state === ThreadState.SLEEPS ? wakeAtMs : [])),
    );
  }

  submit(bio: Bio): void {
    if (this.isSuspended || this.isSuspending) {
      if (!bio.isWrite) this.below.site.coverage.saw('read waited for the read path');
      this.queued.push(bio);
      return;
    }
    this.underWay.add(bio);
    this.map(this.live as Table, bio);
  }

  /** This bio has ended. */
  left(bio: Bio): void {
    this.underWay.delete(bio);
  }

  /** One command goes on. False: none can. */
  step(): boolean {
    const { random, nowMs } = this.below.site;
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

  /** What `dmsetup status` prints now. */
  get status(): string {
    return this.live?.line ?? '';
  }

  protected get tables(): Table[] {
    return [this.live, this.#inactive, ...this.#coming].filter((table) => table !== null);
  }

  /** Null: a device of the table is not there. */
  protected abstract parse(line: string): Table | null;
  protected abstract map(table: Table, bio: Bio): void;
  /** A suspend has begun, and is about to wait for what is under way. */
  protected abstract onSuspend(table: Table): void;
  protected onLive(_table: Table): void {}

  *#process(verb: string, body: () => Body<string | Error>, done: Done): Body {
    const { site, nodeId, kernel } = this.below;
    const [deaths, table] = [this.#deaths, kernel.live];
    const { commandMsMax } = site.parameters;
    yield site.random.below(site.random.chance(0.2) ? commandMsMax : commandMsMax / 20);
    const untilMs = site.nowMs + ORPHAN_MS_MAX;
    if (this.#deaths > deaths && site.random.chance(0.5))
      yield () => site.nowMs > untilMs || this.isWorstMoment(kernel.live !== table);
    // The kernel gives a name to one device only.
    while (verb === 'create' && this.#isBeingMade) yield () => !this.#isBeingMade;
    const isRefused = (this.live === null) !== (verb === 'create');
    const result = isRefused ? new DmsetupError(`cannot ${verb} ${this.name}`) : yield* body();
    const state = `${this.isSuspended ? 'suspended, ' : ''}${this.live?.line ?? 'gone'}`;
    site.story?.(`node ${nodeId}: ${verb} of ${this.name} ends (${state}) ${result}`);
    done(result);
  }

  /** For a command whose daemon is dead. */
  protected abstract isWorstMoment(hasMirrorChanged: boolean): boolean;

  get #isBeingMade(): boolean {
    return this.live === null && this.#inactive !== null;
  }

  *#create(line: string): Body<string | Error> {
    const result = yield* this.#load(line);
    [this.live, this.#inactive] = [this.#inactive, null];
    return result;
  }

  *#load(line: string): Body<string | Error> {
    const table = this.parse(line);
    if (table === null) return new DmsetupError('a device of the table is not there');
    this.#inactive = table;
    yield 0;
    return '';
  }

  /** Waits for I/O under way, wherever it waits. */
  *#suspend(): Body<string> {
    yield () => !this.isSuspending;
    if (this.isSuspended || this.live === null) return '';
    this.isSuspending = true;
    this.onSuspend(this.live);
    yield () => this.underWay.size === 0;
    this.isSuspending = false;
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
      if (!this.isSuspended) return new DmsetupError(`${this.name} was resumed or removed meanwhile`);
      this.live = next;
      this.onLive(next);
    }
    if (!this.isSuspended) return '';
    this.isSuspended = false;
    for (const bio of this.queued.splice(0)) this.submit(bio);
    return '';
  }

  *#status(): Body<string> {
    const { status } = this;
    yield 0;
    return status;
  }

  *#remove(): Body<string> {
    [this.live, this.#inactive, this.isSuspended, this.events] = [null, null, false, 0];
    yield 0;
    return '';
  }
}
