import { legsIn, type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { anchorName, innerName, innerUuid, logArguments } from '@dmlog/device-mapper/internal';
import { Errno } from '@dmlog/protocol';
import { SimulationFailure } from '../failure.js';
import type { Bio } from '../kernel/bio.js';
import type { Kernel } from '../kernel/kernel.js';
import type { Mirror } from '../kernel/mirror.js';
import type { Body } from '../kernel/thread.js';
import { REGION_SECTORS } from '../parameters.js';
import { LOG_NUMBER, MIRROR_NUMBER, NO_ENTRY } from '../system/system.js';
import { type Disk, DiskPath } from './disk.js';
import { DmsetupError, type Done, LOG_UUID, MIRROR_NAME } from './dmsetup.js';
import { READS_NAME, ReadDevice } from './read-device.js';
import { ROUTES_NAME, RoutesDevice } from './routes-device.js';
import type { Site } from './site.js';
import { Table, type Transfer } from './table.js';

const EBUSY = 16;

/** Options of dmsetup that take a value. */
const VALUED = ['-o', '--separator', '--uuid', '--table', '--major', '--minor'];

const tableOf = (mirror: Mirror | null): Table | null => (mirror?.legs ?? null) as Table | null;

/** The block devices of one boot, and `dmsetup` on them: one mirror, its read path, and `error` devices. */
export class Mapper {
  readonly site: Site;
  readonly nodeId: number;
  readonly kernel: Kernel;
  /** Of the device that has the log. */
  readonly name: string;
  /** Of the same. Empty: it has none. */
  readonly uuid: string;
  /** Null: the mirror has no direct reads. */
  readonly reads: ReadDevice | null;
  /** Null: it has no direct writes. */
  readonly routes: RoutesDevice | null;
  /** With direct reads, the table of the device that users open. Null: there is none. */
  outer: string | null = null;
  readonly devices = new Map<string, DiskPath>();
  readonly transfers: Transfer[] = [];
  /** The mirror has its name: it was created, and no removal has begun. */
  exists = false;
  /** The file system has the mirror open. */
  isOpen = false;
  /** The first leg of the table that was given to dmsetup last. */
  nextSource: DiskPath | undefined;
  /** Commands that change the mirror wait for each other. */
  readonly #commands: { readonly body: Body<number>; readonly done: Done }[] = [];
  /** `remove --deferred` */
  readonly #doomed = new Set<DiskPath>();
  /** Descriptors of commands. Those of the daemon keep no number here, which is harsher than Linux. */
  readonly #opened = new Set<{ readonly number: string; readonly process: { readonly dead: boolean } }>();
  #loading: Table | null = null;
  #nextOuter: string | null = null;
  #sequence = 0;

  /** `readEnded`: for I/O that went to legs directly. */
  constructor(site: Site, nodeId: number, kernel: Kernel, readEnded: (bio: Bio, ok: boolean) => void) {
    this.site = site;
    this.nodeId = nodeId;
    this.kernel = kernel;
    const isDirect = site.parameters.directNodeIds.includes(nodeId);
    this.name = isDirect ? innerName(MIRROR_NAME, 'writes') : MIRROR_NAME;
    this.uuid = isDirect ? innerUuid(LOG_UUID, 'writes') : '';
    this.reads = isDirect ? new ReadDevice(this, readEnded) : null;
    this.routes = site.parameters.hotNodeIds.includes(nodeId)
      ? new RoutesDevice(this, this.reads as ReadDevice)
      : null;
  }

  get table(): Table | null {
    return tableOf(this.kernel.live);
  }

  /** Of the device that users open. */
  get regionCount(): number {
    return Number((this.outer ?? this.table?.line)?.split(' ', 2)[1] ?? 0) / REGION_SECTORS;
  }

  get held(): readonly string[] {
    const paths = [this.table, tableOf(this.kernel.inactive), this.#loading].flatMap(
      (one) => one?.paths ?? [],
    );
    return [...paths.map(({ number }) => number), ...(this.kernel.holdsLogDevice ? [LOG_NUMBER] : [])];
  }

  /** The mirror is there, and a device that belongs above it is not. */
  get lacksOuter(): boolean {
    return this.exists && this.reads !== null && this.outer === null;
  }

  get isBusy(): boolean {
    return this.kernel.isOperated || this.#commands.length > 0;
  }

  pathTo(disk: Disk): DiskPath | undefined {
    return [...this.devices.values()].find((path) => path.disk === disk);
  }

  /** The kernel finds the disk, unless it has it already. */
  plug(disk: Disk): void {
    const identity = this.site.parameters.haveIdentities ? { wwid: `naa.${disk.name}` } : {};
    const attributes = disk.attributes ?? { 'dm/name': disk.name, ...identity };
    const size = {
      size: `${this.site.parameters.regionCount * REGION_SECTORS}`,
      'queue/logical_block_size': '512',
    };
    if (this.pathTo(disk) === undefined) this.#add(8, { ...size, ...attributes }, disk);
  }

  unplug(disk: Disk): void {
    const path = this.pathTo(disk);
    if (path === undefined) return;
    path.disk = null;
    this.devices.delete(path.number);
  }

  /** Keeps the device's number taken until the returned function is called, or the process dies. */
  hold(number: string, process: { readonly dead: boolean }): () => Promise<void> {
    if (!this.devices.has(number)) throw NO_ENTRY;
    const descriptor = { number, process };
    this.#opened.add(descriptor);
    return async () => void this.#opened.delete(descriptor);
  }

  /** A device gets the lowest number that is free, whichever disk had that before. */
  #add(major: number, attributes: Record<string, string>, disk: Disk | null): void {
    const opened = [...this.#opened].flatMap(({ number, process }) => (process.dead ? [] : number));
    const taken = [...this.devices.keys(), ...opened, ...this.held, ...(this.reads?.held ?? [])];
    let minor = 1;
    while (taken.includes(`${major}:${minor}`)) minor++;
    const number = attributes['dm/name'] === anchorName(MIRROR_NAME) ? LOG_NUMBER : `${major}:${minor}`;
    this.devices.set(
      number,
      new DiskPath(this.nodeId, number, { ...attributes, diskseq: `${++this.#sequence}` }, disk),
    );
    this.site.story?.(`node ${this.nodeId}: ${disk?.name ?? attributes['dm/name']} is ${number}`);
  }

  /** Begins the next command that waits. False: none can. */
  step(): boolean {
    const next = this.kernel.isOperated ? undefined : this.#commands.shift();
    if (next === undefined) return false;
    return this.kernel.operate(next.body, (result) => {
      this.#reap();
      const why = result === -EBUSY ? 'Device or resource busy' : result;
      next.done(result === 0 ? '' : new DmsetupError(`dmsetup failed: ${why}`));
    });
  }

  #reap(): void {
    for (const path of this.#doomed) {
      if (this.held.includes(path.number)) continue;
      this.#doomed.delete(path);
      this.devices.delete(path.number);
    }
  }

  readonly dmsetup = (args: readonly string[], input = ''): Promise<string> =>
    new Promise((resolve, reject) => {
      const done: Done = (result) => (typeof result === 'string' ? resolve(result) : reject(result));
      const [verb = '', name = null] = args.filter(
        (word, i) => word[0] !== '-' && !VALUED.includes(args[i - 1] ?? ''),
      );
      this.site.story?.(`node ${this.nodeId}: dmsetup ${args.join(' ')} ${input.trim()}`);
      if (name === this.name || args.includes('--major')) this.#onMirror(verb, args, input.trim(), done);
      else if (name === MIRROR_NAME) done(this.#onOuter(verb, args, input.trim()));
      else if (name === READS_NAME)
        this.reads?.command(verb, input.trim(), done) || done(this.#unknown(args));
      else if (name === ROUTES_NAME)
        this.routes?.command(verb, input.trim(), done) || done(this.#unknown(args));
      else if (name !== null) done(this.#onStandIn(verb, name, args));
      else if (verb !== 'table') done(this.#unknown(args));
      else done(this.#listing);
    });

  get #listing(): string {
    return [
      ...(this.outer === null ? [] : [`${MIRROR_NAME}: ${this.outer}`]),
      ...(this.reads?.live == null ? [] : [`${READS_NAME}: ${this.reads.live.line}`]),
      ...(this.routes?.live?.line.split('\n') ?? []).map((line) => `${ROUTES_NAME}: ${line}`),
      ...(this.exists ? [`${this.name}: ${this.table?.line ?? ''}`] : []),
    ].join('\n');
  }

  #onOuter(verb: string, args: readonly string[], line: string): string | Error {
    if (!['create', 'remove', 'load', 'resume'].includes(verb)) return this.#unknown(args);
    if (verb === 'load' || verb === 'resume') {
      if (this.outer === null) return new DmsetupError(`${MIRROR_NAME}: no such device`);
      if (verb === 'resume') this.outer = this.#nextOuter ?? this.outer;
      this.#nextOuter = verb === 'load' ? line : null;
      return '';
    }
    if (!this.exists) return new DmsetupError(`${this.name}: no such device`);
    this.outer = verb === 'create' ? line : null;
    return '';
  }

  #onStandIn(verb: string, name: string, args: readonly string[]): string | Error {
    const path = [...this.devices.values()].find((one) => one.name === name);
    const option = (flag: string): string => args[args.indexOf(flag) + 1] as string;
    if (verb === 'create') {
      if (path !== undefined) return new DmsetupError(`${name} exists`);
      this.#add(253, { 'dm/name': name, 'dm/uuid': option('--uuid'), table: option('--table') }, null);
      return '';
    }
    if (path === undefined) return new DmsetupError(`${name}: no such device`);
    if (verb === 'table') return path.attributes['table'] as string;
    if (verb === 'info') return path.number;
    if (verb !== 'remove') return this.#unknown(args);
    // A removed table holds its anchor until its threads have ended.
    if (path.number === LOG_NUMBER && this.kernel.isStalled) return new DmsetupError(`${name} is busy`);
    this.#doomed.add(path);
    this.#reap();
    return '';
  }

  #onMirror(verb: string, args: readonly string[], input: string, done: Done): void {
    const { kernel } = this;
    const queue = (body: Body<number>): void => void this.#commands.push({ body, done });
    if (this.exists === (verb === 'create'))
      return done(new DmsetupError(this.exists ? 'it exists' : 'Device does not exist.'));
    if (input !== '') this.nextSource = this.devices.get(legsIn(input)[0]?.device ?? '');
    switch (verb) {
      case 'table':
        if (!args.includes('--inactive')) return done(this.table?.line ?? '');
        return done((kernel.showsInactive && tableOf(kernel.inactive)?.line) || '');
      case 'info':
        return done(
          args.includes('attr')
            ? `${kernel.live ? 'L' : '-'}${kernel.showsInactive ? 'I' : '-'}${kernel.suspended ? 's' : '-'}w`
            : args.includes('uuid')
              ? this.uuid
              : '',
        );
      case 'status':
        return kernel.live === null ? done('') : kernel.inquire(this.#status(kernel.live, done));
      case 'create':
        this.exists = true;
        return args.includes('--notable') ? done('') : queue(this.#create(input));
      case 'load':
        return queue(this.#load(input));
      case 'clear':
        return queue(kernel.clear());
      case 'suspend':
        return queue(kernel.suspend(args.includes('--noflush')));
      case 'resume':
        return queue(this.#resume(args.includes('--noflush')));
      case 'remove':
        if (
          this.isOpen ||
          this.outer !== null ||
          this.routes?.live != null ||
          this.reads?.held.includes(MIRROR_NUMBER)
        )
          return done(new DmsetupError('the device is busy'));
        this.exists = false;
        return queue(kernel.remove());
      default:
        return done(this.#unknown(args));
    }
  }

  /** Fails the run: a daemon would take the error for the kernel's, and hide the gap in the model. */
  #unknown(args: readonly string[]): Error {
    const error = new SimulationFailure('crash', `the model has no "dmsetup ${args.join(' ')}"`);
    this.site.fail(error);
    return error;
  }

  /** mirror_status(): the letters are read before the log is asked. */
  *#status(mirror: Mirror, done: Done): Body {
    const { letters, log } = mirror;
    const { line, paths } = tableOf(mirror) as Table;
    const inSync = yield* log.getSyncCount();
    const health = (yield* log.status()).replace('\0', '');
    const legs = `${paths.length} ${paths.map(({ number }) => number).join(' ')}`;
    this.site.story?.(`node ${this.nodeId}: the status is ${inSync}/${log.regionCount} ${letters}`);
    done(`${line.split(' ', 3).join(' ')} ${legs} ${inSync}/${log.regionCount} 1 ${letters} ${health}`);
  }

  *#create(line: string): Body<number> {
    const error = yield* this.#load(line);
    if (error === 0) return yield* this.#resume();
    this.exists = false;
    return error;
  }

  *#resume(noflush?: boolean): Body<number> {
    const error = yield* this.kernel.resume(noflush);
    this.table?.resumed();
    return error;
  }

  *#load(line: string): Body<number> {
    const mirror = parseMirrorLine(line) as MirrorLine;
    // A pulled disk is still open for the live table, and the next one shares that (dm_get_table_device).
    const open = (device: string) => this.table?.paths.find(({ number }) => number === device);
    const paths = legsIn(line).map(({ device }) => this.devices.get(device) ?? open(device));
    if (!paths.every((path) => path !== undefined)) return -Errno.EINVAL;
    if (paths.some(({ claimedBy }) => claimedBy?.dead === false)) return -EBUSY;
    this.#loading = new Table(line, paths, this);
    const error = yield* this.kernel.load({
      uuid: mirror.log.uuid as string,
      logArguments: logArguments(mirror),
      regionCount: Number(mirror.lengthSectors) / REGION_SECTORS,
      integratedFlush: mirror.log.integratedFlush === true,
      handlesErrors: mirror.rest.includes('handle_errors'),
      keepsLog: mirror.rest.includes('keep_log'),
      legs: this.#loading,
    });
    this.#loading = null;
    return error;
  }
}
