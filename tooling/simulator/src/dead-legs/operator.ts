import { currentBoot, findLeg } from '@dmlog/block-device/internal';
import { ControlError } from '@dmlog/control';
import { operatorMethods } from '@dmlog/daemon/internal';
import {
  completeLegsFirst,
  formatMirrorLine,
  parseMirrorLine,
  parseMirrorStatus,
  readDevice,
  reloadDevice,
  reloadMirrors,
  withLegs,
} from '@dmlog/device-mapper';
import {
  dropStandIn,
  indirectLine,
  makeStandIn,
  outerLine,
  routedOuterLine,
  withDirectReads,
  withDirectWrites,
  withLogOn,
  withNeedsLog,
} from '@dmlog/device-mapper/internal';
import { withStaleSecond } from '@dmlog/legs/internal';
import { type ImageRecord, readImageRecord } from '@dmlog/log';
import { isComplete, orderLegs } from '@dmlog/log/internal';
import { withPluggedLegs } from '@dmlog/mirrors/internal';
import { SimulationFailure } from '../failure.js';
import { EMPTY } from '../legs.js';
import { REGION_SECTORS } from '../parameters.js';
import { LOG_NUMBER, MIRROR_NUMBER, READS_NUMBER, ROUTES_NUMBER } from '../system/system.js';
import { settleInNameOf } from '../virtual-time.js';
import { Disk, type DiskPath } from './disk.js';
import { DmsetupError, LOG_UUID, MIRROR_NAME } from './dmsetup.js';
import type { Host } from './host.js';
import type { Mapper } from './mapper.js';
import { ordersBareLegs } from './parameters.js';
import { READS_NAME } from './read-device.js';
import { ROUTES_NAME } from './routes-device.js';
import type { Site } from './site.js';
import { prepareStart, type Start, type Survey } from './start.js';

const hasCoreLog = ([line = '']: readonly string[]): boolean => parseMirrorLine(line)?.log.type === 'core';

/**
 * Starts the mirror, replaces legs and reloads tables, one command at a time on each machine. The steps are
 * those of dmlogctl; the product's own functions judge the legs and exchange the tables.
 */
export class LegOperator {
  readonly #site: Site;
  /** Disks that are being replaced, and by which. */
  readonly #successors = new Map<Disk, Disk>();
  /** Disks that a cluster may give up at any moment, as the operator has asked for that. */
  readonly leaving: Disk[] = [];
  /** Disks that were replaced. */
  readonly #former = new Map<Disk, Disk>();
  #bought = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  /** A new disk counts as declared once the mirror knows it: `dmlogctl up` would find it by the record. */
  noteNewLegs(hosts: readonly Host[]): void {
    const { disks, coverage } = this.#site;
    for (const [old, disk] of this.#successors) {
      const record = this.#site.parameters.kind === 'disk' ? hosts[0]?.record : null;
      const legs = record?.devices ?? hosts[0]?.mapper.table?.paths ?? [];
      if (!legs.some(({ name }) => name === disk.name)) continue;
      coverage.saw('leg replaced');
      disks.splice(disks.indexOf(old), 1);
      disks.push(disk);
      this.#successors.delete(old);
      this.#former.set(old, disk);
      if (this.#site.parameters.clustered) this.#site.harm.replaced(old);
      this.#site.ledger.copyAll();
      for (const { mapper } of hosts) mapper.plug(disk);
    }
    if (!this.#site.parameters.clustered) this.#keepSoleSource(hosts[0]);
  }

  /** A table by hand does not remove a missing leg. If that has come back and alone has all data, it stays plugged. */
  #keepSoleSource(host: Host | undefined): void {
    if (this.#former.size === 0) return;
    const [only, ...others] = host?.record?.devices.filter(({ staleSince }) => staleSince === null) ?? [];
    const old = [...this.#former.keys()].find(({ name }) => name === only?.name);
    const isUsed = host?.mapper.table?.paths.some(({ disk }) => disk === old) === true;
    if (old === undefined || others.length > 0 || !isUsed) return;
    this.#site.disks.push(old);
    this.#former.delete(old);
  }

  /** A table from before a replacement must not found the log, and bring the old disk back. */
  checkOldLegs(hosts: readonly Host[]): void {
    const record = hosts[0]?.record;
    for (const [old, disk] of this.#former)
      if (this.#site.disks.includes(disk) && record?.devices.some(({ name }) => name === old.name) === true)
        throw new SimulationFailure('I6', `the mirror has ${old.name} again`);
  }

  /** A clustered mirror that has never started needs all its disks. */
  declareNewDisks(hosts: readonly Host[]): void {
    const { disks } = this.#site;
    if (hosts.some(({ mapper }) => mapper.exists)) return;
    for (const [at, { state }] of disks.entries()) {
      if (state !== 'dead') continue;
      const disk = this.newDisk();
      disks[at] = disk;
      for (const { mapper } of hosts) mapper.plug(disk);
    }
  }

  newDisk(content = EMPTY): Disk {
    const { regionCount, haveCaches } = this.#site.parameters;
    return new Disk(`disk${++this.#bought}`, regionCount, content, haveCaches);
  }

  /** `dmlogctl up`, or a script's `dmsetup create`. The mirror may be refused. */
  start(host: Host): Promise<void> {
    return this.#command(host, async (survey) => {
      if (!host.mapper.lacksOuter) await this.#create(host, prepareStart(this.#site, survey));
      const isOutgrown = host.daemon?.running
        ?.status()
        .logs.at(-1)
        ?.cluster?.refusal?.includes("the others' have");
      if (isOutgrown === true) await host.mapper.dmsetup(['remove', host.mapper.name]);
      if (host.mapper.lacksOuter) await this.#buildOuter(host.mapper);
    });
  }

  /** `dmlogctl down`, once the file system is at rest. */
  stop(host: Host): Promise<void> {
    return this.#command(host, async () => {
      if (host.bios.size > 0 || !host.mapper.isOpen) return;
      host.mapper.isOpen = false;
      await host.mapper.dmsetup(['remove', MIRROR_NAME]);
      if (host.mapper.reads !== null) await this.#removeInner(host.mapper);
    });
  }

  async #buildOuter({ dmsetup, reads, routes, regionCount }: Mapper): Promise<void> {
    const sectors = (regionCount || this.#recordedRegions) * REGION_SECTORS;
    if (reads?.live === null) await dmsetup(['create', READS_NAME], indirectLine(sectors, MIRROR_NUMBER));
    if (routes?.live === null) await dmsetup(['create', ROUTES_NAME], indirectLine(sectors, MIRROR_NUMBER));
    const inner = { reads: READS_NUMBER, writes: MIRROR_NUMBER };
    const outer =
      routes === null
        ? outerLine(sectors, inner.reads, inner.writes)
        : routedOuterLine(sectors, inner, ROUTES_NUMBER);
    await dmsetup(['create', MIRROR_NAME], outer);
  }

  /** They go in any order, but the mirror not while the other one holds it. */
  async #removeInner(mapper: Mapper): Promise<void> {
    const { dmsetup, name, routes } = mapper;
    if (routes !== null) await dmsetup(['remove', ROUTES_NAME]);
    if (this.#site.random.chance(0.5)) await dmsetup(['remove', name]).catch(() => {});
    await dmsetup(['remove', READS_NAME]);
    if (mapper.exists) await dmsetup(['remove', name]);
  }

  /** `dmlogctl leg replace` in a cluster. */
  async replaceShared(host: Host, old: Disk, hosts: readonly Host[]): Promise<void> {
    const { logDisk, story } = this.#site;
    const remove = readImageRecord(logDisk.media)?.devices.find(({ name }) => name === old.name)?.identity;
    if (host.daemon?.running?.operable === undefined) return;
    const disk = this.#successors.get(old) ?? this.newDisk();
    story?.(`*** node ${host.nodeId}: the operator replaces ${old.name} by ${disk.name}`);
    this.#successors.set(old, disk);
    for (const { mapper } of hosts) mapper.plug(disk);
    this.leaving.push(old);
    await this.#addShared(host, disk, remove, () => this.leaving.splice(this.leaving.indexOf(old), 1));
  }

  /** The daemon does the work, and may refuse. `remove`: the identity of a leg that is to go. */
  async #addShared(
    { daemon, mapper }: Host,
    disk: Disk,
    remove?: string | null,
    ended = () => {},
  ): Promise<void> {
    const { ledger, story, fail } = this.#site;
    const running = daemon?.running;
    if (running?.operable === undefined) return;
    const { operable } = running;
    const change = async (): Promise<unknown> =>
      operatorMethods(operable, () => running.status())['legs']?.({
        log: LOG_UUID,
        add: mapper.pathTo(disk)?.number,
        remove,
      });
    ledger.copyAll();
    const failed = (error: unknown): void =>
      error instanceof ControlError ? story?.(error.message) : fail(error);
    await settleInNameOf(daemon, () => void change().catch(failed).finally(ended));
  }

  async #create({ mapper, savedLegs }: Host, { legs, copiesAll = false }: Start): Promise<void> {
    if (legs.length === 0) return;
    const { dmsetup, name, uuid } = mapper;
    const { regionCount, handlesErrors, startsByHand } = this.#site.parameters;
    const lacksLog = savedLegs !== null && this.#site.logDisk.cutFor.size > 0 && !startsByHand;
    const numbers = legs.map(({ deviceNumber }) => deviceNumber as string);
    const isAlone = legs.length === 1;
    if (isAlone) numbers.push(await makeStandIn(dmsetup, MIRROR_NAME, regionCount * REGION_SECTORS));
    const line = this.#line(mapper, numbers, copiesAll, handlesErrors && !isAlone);
    await dmsetup(
      ['create', name, ...(uuid === '' ? [] : ['--uuid', uuid])],
      lacksLog ? withLogOn(line, null) : line,
    );
    if (isAlone) await dropStandIn(dmsetup, MIRROR_NAME);
  }

  /**
   * `dmlogctl leg replace` for the `old` disks, or `dmlogctl adjust` without any. With `byHand` the table
   * lacks the word `sync`, and the daemon has to notice a new disk.
   */
  replace(host: Host, old: readonly Disk[], byHand: boolean): Promise<void> {
    const { disks, ledger, story } = this.#site;
    const { mapper } = host;
    return this.#command(host, async ({ legs, record, boot }) => {
      const device = await readDevice(mapper.dmsetup, mapper.name);
      const status = parseMirrorStatus(await mapper.dmsetup(['status', '--noflush', mapper.name]));
      if (status === null || device.state !== 'live') return;
      const sources = status.legs.slice(0, status.inSync < status.regions ? 1 : undefined);
      const kept = legs.filter(({ path }) => !old.includes(path.disk as Disk));
      const able = kept.filter(({ path }) =>
        sources.some((leg) => leg.device === path.number && leg.health === 'A'),
      );
      const first = able[orderLegs(record, able, boot).order?.[0] ?? -1];
      if (first === undefined || !first.path.works || kept.length + old.length < disks.length) return;
      const paths = [first, ...kept.filter((leg) => leg !== first)].map(({ path }) => path);
      for (const gone of old) {
        const disk = this.newDisk();
        story?.(`*** the operator replaces ${gone.name} by ${disk.name}`);
        this.#successors.set(gone, disk);
        mapper.plug(disk);
        paths.push(mapper.pathTo(disk) as DiskPath);
      }
      ledger.copyAll();
      const complete = record?.devices.filter(isComplete).map(({ name }) => name);
      const hasAllData = ({ disk }: DiskPath): boolean =>
        kept.some(({ path }) => path.disk === disk) && complete?.includes(disk?.name ?? '') !== false;
      const isOrdered = ordersBareLegs(this.#site.parameters) && !byHand;
      const numbers = (isOrdered ? withStaleSecond(paths, hasAllData) : paths).map(({ number }) => number);
      const line = this.#line(mapper, numbers, !byHand, true);
      await reloadDevice(mapper.dmsetup, device, (lines) => [
        hasCoreLog(lines) ? withLogOn(line, null) : line,
      ]);
    });
  }

  /** `dmlogctl mirror log`, with the device that had failed. */
  takeLogBack(host: Host): Promise<void> {
    const { dmsetup, name } = host.mapper;
    return this.#command(host, async () => {
      const device = await readDevice(dmsetup, name);
      if (!hasCoreLog(device.lines)) return;
      this.#site.story?.('*** the operator gives the mirror its log device');
      if (await reloadDevice(dmsetup, device, (lines) => lines.map((line) => withLogOn(line, LOG_NUMBER))))
        this.#site.coverage.saw('log device taken back');
    });
  }

  /** Does what no daemon can: replaces dead disks, adds unknown ones, and retries a leg that was repaired. */
  async mend(host: Host, hosts: readonly Host[]): Promise<void> {
    const { disks, parameters, random } = this.#site;
    const { kernel, mapper } = host;
    const dead = disks.filter(({ state }) => state === 'dead');
    if (kernel.live?.hash.flushFailure === true && random.chance(0.5)) return this.reload(host);
    // Kernels of a cluster look for work only when there is I/O.
    if (parameters.clustered) {
      const idle = hosts.find(
        (one) => one.mapper.isOpen && one.kernel.live?.inSync === false && one.bios.size === 0,
      );
      const names = host.record?.devices.map(({ name }) => name);
      const unknown = disks.find(({ name }) => names?.includes(name) === false);
      if (unknown?.worksForAll) return this.#addShared(host, unknown);
      return dead[0] ? this.replaceShared(host, dead[0], hosts) : this.#useMirror(idle ?? host);
    }
    const recorded = host.record?.devices ?? [];
    const known = parameters.haveIdentities ? recorded : [];
    const isUnknown = (disk: Disk): boolean =>
      !known.some(({ name }) => name === disk.name) &&
      !mapper.table?.paths.some((path) => path.disk === disk);
    const isGone = ({ name }: { name: string }): boolean => !disks.some((disk) => disk.name === name);
    if (kernel.hasInactive && (kernel.live?.letters[0] !== 'A' || dead.length > 0))
      return this.#command(host, async () => void (await mapper.dmsetup(['clear', mapper.name])));
    if (kernel.live?.letters[0] !== 'A' && random.chance(0.5)) return this.reload(host);
    if (dead.length > 0 || disks.some(isUnknown) || recorded.some(isGone) || recorded.length > disks.length)
      return this.replace(host, dead, false);
    return this.reload(host);
  }

  /** A direct read does not reach the mirror. */
  #useMirror(host: Host): void {
    const { parameters, ledger } = this.#site;
    const [region = 0] = parameters.hotRegions;
    if (host.mapper.reads === null) host.submit(0, false);
    else if (!ledger.busy.has(region)) host.submit(region, true);
  }

  /** `dmlogctl refresh` */
  reload(host: Host): Promise<void> {
    const { dmsetup } = host.mapper;
    return this.#command(host, async () => {
      this.#site.story?.(`*** node ${host.nodeId}: the operator reloads the table`);
      const known = host.daemon?.running?.status().logs.find(({ state }) => state === 'live')?.legs ?? [];
      await reloadMirrors(dmsetup, LOG_UUID, async (lines, name) => {
        const ordered = await completeLegsFirst(dmsetup, name, lines);
        return host.turns.whileDaemonLives(Promise.all(ordered.map((line) => withPluggedLegs(line, known))));
      });
    });
  }

  get #recordedRegions(): number {
    const { parameters, logDisk } = this.#site;
    return (
      readImageRecord(logDisk.media)?.regionCount ?? parameters.firstRegionCount ?? parameters.regionCount
    );
  }

  #line(
    { reads, routes }: Mapper,
    numbers: readonly string[],
    copiesAll: boolean,
    handlesErrors: boolean,
  ): string {
    const { kind, clustered, integratedFlush, needsLog = false } = this.#site.parameters;
    const args = [
      ...(kind === 'disk' ? [LOG_NUMBER] : []),
      `${REGION_SECTORS}`,
      ...(copiesAll ? ['sync'] : []),
    ];
    const log = {
      kind: 'userspace',
      uuid: LOG_UUID,
      integratedFlush,
      type: clustered ? `clustered-${kind}` : kind,
      args,
    };
    const line = formatMirrorLine({
      start: '0',
      lengthSectors: `${this.#recordedRegions * REGION_SECTORS}`,
      log,
      rest: [],
    });
    return withLegs(
      withDirectWrites(withDirectReads(withNeedsLog(line, needsLog), reads !== null), routes !== null),
      numbers.map((device) => ({ device, offsetSectors: 0 })),
      handlesErrors,
    );
  }

  /** Resolves when the command has begun. It goes on with the steps of the machine. */
  async #command(host: Host, act: (survey: Survey) => Promise<void>): Promise<void> {
    const { disks, logDisk, story, fail } = this.#site;
    if (host.daemon?.ready !== true || !host.turns.begin()) return;
    const run = async (): Promise<void> => {
      const paths = disks.flatMap((disk) => host.mapper.pathTo(disk) ?? []);
      const legs = await Promise.all(paths.map(async (path) => ({ ...(await findLeg(path.number)), path })));
      const image = readImageRecord(logDisk.media);
      const saved = host.distrustsLog ? host.savedLegs : null;
      const known =
        saved && ({ ...image, ...saved, legs: saved.devices.map(({ identity }) => identity) } as ImageRecord);
      const facts = { record: known ?? image, stateFile: host.savedLegs, isLogOutdated: saved !== null };
      await act({ legs, ...facts, boot: currentBoot() });
    };
    const failed = (error: unknown): void =>
      error instanceof DmsetupError ? story?.(`the operator's command fails: ${error.message}`) : fail(error);
    // The daemon lends its view of the system.
    await settleInNameOf(
      host.daemon,
      () =>
        void run()
          .catch(failed)
          .finally(() => host.turns.end()),
    );
  }
}
