import { innerUuid } from '@dmlog/device-mapper/internal';
import { type RecordedLeg, type RecordedLegs, readImageRecord } from '@dmlog/log';
import type { SavedLegs } from '@dmlog/log/internal';
import type { Coverage } from '../coverage.js';
import { DaemonProcess } from '../daemon-process.js';
import { excuse, playsLaterSeries } from '../excuses.js';
import { SimulationFailure } from '../failure.js';
import type { Ground } from '../ground.js';
import { type Bio, FLUSH } from '../kernel/bio.js';
import { Kernel } from '../kernel/kernel.js';
import type { Mirror, MirrorIo } from '../kernel/mirror.js';
import { RegionState } from '../kernel/region-hash.js';
import { bootKernel } from '../kernel/shared.js';
import type { Thread } from '../kernel/thread.js';
import type { BlockWrite, LogDisk } from '../log-disk.js';
import { memoryFiles } from '../memory-fs.js';
import { REGION_SECTORS } from '../parameters.js';
import type { Random } from '../random.js';
import { type BlockDevice, MIRROR_NUMBER, READS_NUMBER, type System } from '../system/system.js';
import { describeRequest } from '../text.js';
import type { Disk, DiskPath } from './disk.js';
import { LOG_UUID, MIRROR_NAME } from './dmsetup.js';
import { Mapper } from './mapper.js';
import { READS_NAME } from './read-device.js';
import { ReadSites } from './read-site.js';
import { ROUTES_NAME } from './routes-device.js';
import type { Site } from './site.js';
import { mayFailIo, mayLoseBlock, risksStaleRead } from './sound-legs.js';
import { Turns } from './turns.js';

const OUTDATED = /\/cluster\/.*\.json$/;
const LOST_BLOCKS = /\/lost\/.*\.json$/;

/** A machine in one boot: its kernel with one mirror, the file system on that, and its daemon. */
export class Host implements System, MirrorIo {
  readonly nodeId: number;
  readonly bootId: string;
  readonly files: Map<string, string>;
  readonly random: Random;
  readonly coverage: Coverage;
  readonly logDisk: LogDisk;
  readonly kernel: Kernel;
  readonly mapper: Mapper;
  readonly turns: Turns;
  daemon: DaemonProcess | null = null;
  /** The other nodes do not hear this one. It runs on until it is fenced. */
  isCutOff = false;
  /** This boot has not met the node that is cut off. */
  hasBootedApart: boolean;
  /** What the connector loses of the next exchange. */
  losesNext: 'request' | 'reply' | null = null;
  /** The other one of two while a daemon hands over its place. */
  #other: DaemonProcess | null = null;
  /** Reads and writes that have not ended. */
  readonly bios = new Set<Bio>();
  #withoutState: readonly Mirror[] = [];
  readonly #site: Site;
  readonly #readSites: ReadSites | null;
  /** What the daemon has failed to read, and so may rewrite. As `<device> <region>`. */
  readonly #unreadable = new Set<string>();

  /** `files`: what earlier boots have left. */
  constructor(site: Site, nodeId: number, boot: number, files: Map<string, string>) {
    const { random } = site;
    this.#site = site;
    this.nodeId = nodeId;
    this.bootId = boot.toString(16).padStart(32, '0');
    this.files = files;
    this.hasBootedApart = site.hosts.some((host) => host.isCutOff && host.nodeId !== nodeId);
    this.random = random;
    this.coverage = site.coverage;
    this.logDisk = site.logDisk;
    const shared = bootKernel({
      firstLuid: 0x6600_0000,
      send: (thread, frame, length) => this.#send(thread, frame, length),
    });
    this.kernel = new Kernel({ io: this, random, shared });
    this.mapper = new Mapper(site, nodeId, this.kernel, (bio, ok) => this.#end(bio, ok));
    this.turns = new Turns(this.mapper);
    const { reads, routes } = this.mapper;
    this.#readSites = reads && new ReadSites(this.mapper, reads, this.turns);
    if (reads !== null) this.#moves.push(() => reads.step());
    if (routes !== null) this.#moves.push(() => routes.step());
    for (const disk of random.shuffled([...site.disks, ...(site.otherDisks ?? [])]))
      if (disk.state === 'plugged' && !disk.cutFor.has(nodeId)) this.mapper.plug(disk);
  }

  get nowMs(): number {
    return this.#site.nowMs;
  }

  get eventLagMsMax(): number | undefined {
    return this.#site.parameters.eventLagMsMax;
  }

  get logWriteMsMax(): number {
    return this.#site.parameters.logWriteMsMax;
  }

  get legWriteMsMax(): number {
    return this.#site.parameters.legWriteMsMax;
  }

  get readErrorChance(): number {
    return this.#site.parameters.readErrorChance;
  }

  get hasStackedLegs(): boolean {
    return this.#site.parameters.hasStackedLegs;
  }

  get devices(): System['devices'] {
    return this.mapper.devices;
  }

  get mapperUuids(): Map<string, string> {
    const { devices, exists, name, uuid, reads, routes, outer } = this.mapper;
    const found = new Map<string, string>();
    for (const { attributes, name } of devices.values())
      if (attributes['dm/uuid'] !== undefined) found.set(name, attributes['dm/uuid']);
    if (exists || this.kernel.live !== null) found.set(name, uuid);
    if (reads?.live != null) found.set(READS_NAME, innerUuid(LOG_UUID, 'reads'));
    if (routes?.live != null) found.set(ROUTES_NAME, innerUuid(LOG_UUID, 'routes'));
    if (outer !== null) found.set(MIRROR_NAME, '');
    return found;
  }

  get held(): readonly string[] {
    return this.mapper.held;
  }

  writesInFlight(deviceNumber: string): number {
    if (deviceNumber === MIRROR_NUMBER) return this.kernel.writesInFlight;
    if (deviceNumber === READS_NUMBER) return this.hotWrites.length;
    return this.mapper.transfers.filter(({ writesTo }) => writesTo === deviceNumber).length;
  }

  readsInFlight(deviceNumber: string): number {
    if (deviceNumber === MIRROR_NUMBER) return this.kernel.readsInFlight;
    return this.mapper.transfers.filter(({ readsFrom }) => readsFrom === deviceNumber).length;
  }

  get readDevice(): System['readDevice'] {
    const { reads } = this.mapper;
    return reads?.live == null ? null : { line: reads.live.line, held: reads.held };
  }

  get mirror(): System['mirror'] {
    const { exists, table, name, uuid } = this.mapper;
    return exists && table !== null ? { name, uuid, events: this.kernel.events, line: table.line } : null;
  }

  /** What stable media say of the legs: the state file, or else the log device. Null: nothing. */
  get record(): RecordedLegs | null {
    return this.savedLegs ?? readImageRecord(this.logDisk.media);
  }

  /** The state file of a local mirror, unless it leaves the legs to the log device. */
  get savedLegs(): SavedLegs | null {
    for (const [path, text] of this.files) {
      if (!path.endsWith('.json') || OUTDATED.test(path) || LOST_BLOCKS.test(path)) continue;
      const saved = JSON.parse(text) as SavedLegs;
      return saved.stamp === undefined ? saved : null;
    }
    return null;
  }

  /** A file says that the image is outdated. */
  get distrustsLog(): boolean {
    return (
      this.savedLegs?.failedLog !== undefined || [...this.files.keys()].some((path) => OUTDATED.test(path))
    );
  }

  #checkRecord(): void {
    const { ledger, disks, parameters } = this.#site;
    if (parameters.kind === 'disk') ledger.checkRecord(this.record, disks);
  }

  onLogWritten({ offset }: BlockWrite): void {
    const { story } = this.#site;
    const record = story === null || offset > 0 ? null : readImageRecord(this.logDisk.media);
    const flags = (['tracksLegs', 'hasSurvivors'] as const).map((flag) =>
      record?.[flag] ? `, ${flag}` : '',
    );
    story?.(
      `node ${this.nodeId}  daemon writes the log device at byte ${offset}${describeLegs(record)}${flags.join('')}`,
    );
    if (offset === 0) this.#checkRecord();
  }

  /** Data may be lost only in a bad sector, and only once the operator is told. */
  onSaved(path: string): void {
    const { ledger, fail, story } = this.#site;
    story?.(`node ${this.nodeId}  daemon saves a state file${describeLegs(this.savedLegs)}`);
    try {
      if (this.savedLegs !== null) this.#checkRecord();
    } catch (error) {
      // The daemon would take an exception for an error of the disk.
      fail(error);
    }
    if (!LOST_BLOCKS.test(path)) return;
    const { blocks } = JSON.parse(this.files.get(path) as string) as { blocks: { sector: number }[] };
    for (const region of blocks.map(({ sector }) => sector / REGION_SECTORS)) {
      if (ledger.badRegions.has(region) && mayLoseBlock(this.#site, region) && excuse('lost-block'))
        ledger.lose(region);
      else
        fail(
          new SimulationFailure('I6', 'a copy skips a block that a complete leg can read', {
            node: this.nodeId,
            region,
          }),
        );
    }
  }

  onUnreadable({ number }: BlockDevice, region: number): void {
    this.#unreadable.add(`${number} ${region}`);
  }

  beginCopy(device: BlockDevice): (region: number) => void {
    const { story, ledger, fail, hosts } = this.#site;
    const { nodeId: node, kernel } = this;
    const table = kernel.live;
    return (region) => {
      const { name, disk } = device as DiskPath;
      story?.(`node ${node}  daemon writes region ${region} of ${name}`);
      const isRepair = this.#unreadable.delete(`${device.number} ${region}`);
      this.coverage.saw(
        disk?.bad.has(region) ? 'bad sector rewritten by the daemon' : 'region copied by the daemon',
      );
      // The daemon holds a write back by its mark, which the kernel asks for when it has counted the write.
      const isWritten = hosts.some(({ bios }) =>
        [...bios].some((bio) => bio.region === region && bio.left > 0),
      );
      // The daemon would take an exception for an error of the disk.
      try {
        if (table === null || table.isAtRest || isWritten) {
          const when = table?.isAtRest === false ? 'under a write' : 'for a table that is not in use';
          throw new SimulationFailure('I7', `the daemon copies to ${name} ${when}`, { node, region });
        }
        if (!isRepair) ledger.checkCopy(node, region, disk as Disk);
      } catch (error) {
        fail(error);
      }
    };
  }

  /** Writes that legs have got past the log, and that have not ended. */
  get hotWrites(): Bio[] {
    return [...(this.mapper.reads?.hotWrites ?? [])];
  }

  /** The regions of those, and the regions in which a write that begins now would be one. */
  get unloggedRegions(): number[] {
    const { routes, reads } = this.mapper;
    const routed = routes?.live != null && reads?.readable.length ? routes.live.hot : [];
    return [...routed, ...this.hotWrites.map(({ region }) => region)];
  }

  /** With `two_node` a machine that boots gets no quorum before it has met the other one. */
  get awaitsFencing(): boolean {
    const { hosts } = this.#site;
    if (!hosts.some(({ isCutOff }) => isCutOff)) return false;
    return (hosts.length === 2 && this.hasBootedApart) || excuse('start-before-fence');
  }

  // The file system

  /** `dmsetup status` would show all regions in sync. */
  get hasFullCount(): boolean {
    const logs = [...(this.daemon?.logs?.entries() ?? [])].map(([, { log }]) => log);
    return logs.some(
      (log) => log.state === 'live' && log.summary().inSyncCount === log.parameters.regionCount,
    );
  }

  /** Wakes the kernel. With direct reads this device is hidden, and no program gets the data. */
  readMirror(region: number): void {
    if (!this.mapper.isOpen) return;
    const bio = this.#begin(region, false);
    this.kernel.submit(this.mapper.reads === null ? bio : Object.assign(bio, { floor: [] }));
  }

  submit(region: number, isWrite: boolean): void {
    const { reads, routes, regionCount } = this.mapper;
    if (region >= regionCount) return;
    ((region === FLUSH ? null : isWrite ? routes : reads) ?? this.kernel).submit(
      this.#begin(region, isWrite),
    );
  }

  #begin(region: number, isWrite: boolean): Bio {
    const bio = this.#site.ledger.begin(region, isWrite);
    this.#site.story?.(`node ${this.nodeId} begins ${describeBio(bio)}`);
    this.bios.add(bio);
    return bio;
  }

  ended(bio: Bio, ok: boolean): void {
    this.kernel.bioLeft(bio);
    this.mapper.reads?.left(bio);
    const { table } = this.mapper;
    if (table !== null && ok && bio.isWrite && bio.region !== FLUSH) table.hasAcknowledgedWrite = true;
    this.#end(bio, ok && !this.#isFalseFsync(bio));
  }

  /** Only a stand-in has completed this fsync. If that is excused, the fsync promises nothing. */
  #isFalseFsync({ region, errors }: Bio): boolean {
    const { table } = this.mapper;
    if (region !== FLUSH || errors !== 1 || table?.paths[1]?.isStandIn !== true) return false;
    if (!table.hasAcknowledgedWrite && excuse('last-leg-fsync')) return true;
    throw new SimulationFailure('I6', 'an fsync that the last leg has failed is acknowledged', {
      node: this.nodeId,
    });
  }

  #end(bio: Bio, ok: boolean): void {
    const { ledger, story, parameters } = this.#site;
    story?.(`node ${this.nodeId} ${ok ? 'ends' : 'gets an error for'} ${describeBio(bio)}`);
    this.bios.delete(bio);
    this.mapper.routes?.left(bio);
    ledger.end(bio, ok);
    if (ok) {
      this.coverage.saw(bio.isWrite ? 'write acknowledged' : 'read checked');
      if (bio.isWrite) this.#checkRecord();
      // No log shows where such a write went.
      const isUnlogged = bio.isWrite && !parameters.handlesErrors && this.kernel.live?.logFailure === true;
      if (isUnlogged && excuse('no-handle-errors')) ledger.copyAll();
    } else if (
      (parameters.handlesErrors || !excuse('no-handle-errors')) &&
      !(this.#readsFailedDefault(bio) && excuse('default-leg-read')) &&
      !(risksStaleRead(this.#site, bio, this.mapper.table) && excuse('dead-stale-read')) &&
      (ledger.faultCount - ledger.survivedCount <= 1 ||
        (this.#site.harm.sound.length > 0 && !mayFailIo(this.#site, bio, this.mapper.table?.paths ?? [])))
    )
      throw new SimulationFailure(
        'I/O',
        `${describeBio(bio)} ended with an error, and a complete leg works`,
        {
          node: this.nodeId,
        },
      );
  }

  /**
   * After a failed write the kernel reads that region from its default leg, and does not ask the log. During a
   * resync that leg stays the default, even if it is dead.
   */
  #readsFailedDefault({ region, isWrite }: Bio): boolean {
    const { live } = this.kernel;
    if (isWrite || live === null || live.letters[live.defaultLeg] === 'A') return false;
    return live.hash.lookup(region)?.state === RegionState.NOSYNC;
  }

  /** An fsync that fails now would hang the mirror for ever. That is too rare to wait for. */
  recovers(region: number): void {
    if (this.mapper.transfers.some(({ writes }) => writes === region))
      throw new SimulationFailure('I7', 'the kernel is to copy a region under a write', {
        node: this.nodeId,
        region,
      });
  }

  /**
   * The log hears of neither a copy nor an fsync that has failed. It hears of a write in time, but cannot go on
   * without all complete legs.
   */
  hidesFailure(bio: Bio | null): void {
    const { ledger, coverage, parameters } = this.#site;
    const failed = this.mapper.table?.paths.filter((_, leg) => ((bio?.errors ?? 0) >> leg) & 1) ?? [];
    if (parameters.handlesErrors || (bio !== null && failed.every(({ isStandIn }) => isStandIn))) return;
    const isSpared = ({ name, staleSince }: RecordedLeg): boolean =>
      staleSince === null && !failed.some((path) => path.name === name);
    if (bio !== null && bio.region !== FLUSH && this.record?.devices.some(isSpared) === true) return;
    coverage.saw('failure hidden for want of handle_errors');
    ledger.isPastLimit = excuse('no-handle-errors');
  }

  requeued(bio: Bio): void {
    this.kernel.bioLeft(bio, true);
  }

  // Steps

  readonly #moves: (() => boolean)[] = [
    () => this.mapper.step() || this.kernel.step(this.nowMs),
    () => {
      if (this.delaysTransfers()) return false;
      const { transfers } = this.mapper;
      const [one] = transfers.splice(this.random.below(transfers.length), 1);
      one?.run();
      return one !== undefined;
    },
    () => this.daemon?.runJob() === true || this.#other?.runJob() === true,
    () => this.daemon?.runTimer() === true || this.#other?.runTimer() === true,
  ];

  /** True: no I/O of the mirror reaches a leg in this step. */
  protected delaysTransfers(): boolean {
    return this.isCutOff && this.#site.parameters.meetsFounders === true;
  }

  /** Something happens here, if anything can. False: nothing could. */
  step(): boolean {
    return this.random.shuffled(this.#moves).some((move) => move());
  }

  /** When something happens here by itself. */
  get nextMs(): number {
    return Math.min(
      // A lost request takes 15 s, which are too many steps.
      this.#site.parameters.hasLinkFaults ? this.kernel.nextMsAfter(this.nowMs) : this.kernel.nextMs,
      ...[this.mapper.reads, this.mapper.routes, this.daemon, this.#other].flatMap(
        (one) => one?.nextMs ?? [],
      ),
    );
  }

  // The daemon

  async startDaemon(): Promise<void> {
    this.daemon = new DaemonProcess(this.ground());
    await this.daemon.start();
  }

  async handOver(): Promise<void> {
    const { daemon } = this;
    if (daemon?.ready !== true || this.#other?.dead === false) return;
    const next = new DaemonProcess(this.ground());
    this.#other = next;
    await next.succeed(daemon, (taken) => {
      if (taken) [this.daemon, this.#other] = [next, daemon];
    });
  }

  get mayLoseDaemon(): boolean {
    return this.daemon !== null && (this.kernel.wide.reconnecting === 0 || !excuse('reconnect-death'));
  }

  killDaemon(withMachine: boolean): void {
    this.daemon?.kill(withMachine);
    this.#other?.kill(withMachine);
    this.daemon = null;
    if (!withMachine && this.mapper.routes?.isHot === true)
      this.coverage.saw('daemon died while an extent was hot');
    this.mapper.reads?.daemonDied();
    this.mapper.routes?.daemonDied();
    this.turns.daemonDied();
  }

  /** The end of this boot: data on its way gets there in part. */
  crash(): void {
    if (this.hotWrites.length > 0) this.coverage.saw('power cut under a hot write');
    for (const { tear } of this.mapper.transfers) tear();
    for (const bio of this.bios) this.#site.ledger.end(bio, false);
    this.killDaemon(true);
    this.loseState();
    // No program is left that could still fsync what the disks have in their caches.
    const { hosts, ledger } = this.#site;
    const isLast = hosts.length > 1 && hosts.every((one) => one.mapper.isOpen === (one === this));
    if (isLast && playsLaterSeries()) ledger.powerCut();
  }

  /** The live table was there when the runtime state was lost. */
  get hasLostState(): boolean {
    return this.kernel.live !== null && this.#withoutState.includes(this.kernel.live);
  }

  loseState(): void {
    this.#withoutState = this.kernel.tables;
    for (const path of memoryFiles.list(`/run/${this.nodeId}`)) memoryFiles.remove(path);
  }

  #send(thread: Thread, frame: Uint8Array, length: number): boolean {
    this.#site.story?.(`node ${this.nodeId} asks ${describeRequest(thread)} (seq ${thread.seq})`);
    const { daemon, losesNext } = this;
    if (daemon === null) return false;
    this.losesNext = null;
    if (losesNext !== null) this.coverage.saw(`${losesNext} lost`);
    return losesNext === 'request' || daemon.deliver(frame, length, losesNext === 'reply');
  }

  protected ground(): Ground {
    const { network, story, parameters, fail } = this.#site;
    const { nodeId, random, coverage, bootId } = this;
    const { proxy } = this.kernel;
    return {
      nodeId,
      clusterNetwork: network,
      storage: { system: this },
      random,
      coverage,
      bootId,
      runtimeDir: `/run/${nodeId}`,
      lazyClear: parameters.lazyClear,
      markAheadBytes: 0,
      hotBytesMax: parameters.hotBytesMax,
      resyncRateMax: parameters.resyncRateMax,
      reload: 'dmsetup',
      nowMs: () => this.nowMs,
      toKernel: (bytes) => {
        const answered = story === null ? null : proxy.describe(bytes);
        if (answered !== null) story?.(`node ${nodeId}   is answered ${answered}`);
        proxy.receive(bytes);
      },
      dmsetup: this.turns.dmsetup,
      lockTables: this.turns.lock,
      ...(this.#readSites === null ? {} : { readSiteOf: this.#readSites.of }),
      askFence: this.#site.askFence,
      ...(parameters.logFaultRate > 0 || parameters.listsNodes ? { nodeIds: parameters.nodeIds } : {}),
      onJoin: () => {},
      story: story === null ? null : (line) => story(`node ${nodeId}${line}`),
      fail,
      stir: () => {},
    };
  }
}

const describeLegs = (record: RecordedLegs | null): string =>
  record?.devices
    .map(({ name, staleSince }) => `, ${name} ${staleSince === null ? 'complete' : 'stale'}`)
    .join('') ?? '';

function describeBio({ region, isWrite, value }: Bio): string {
  if (region === FLUSH) return `fsync ${value}`;
  return isWrite ? `write ${value} to region ${region}` : `a read of region ${region}`;
}
