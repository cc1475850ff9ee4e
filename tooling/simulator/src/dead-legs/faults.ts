import { excuse } from '../excuses.js';
import type { Disk } from './disk.js';
import { drawFounderFault } from './founder-faults.js';
import type { Host } from './host.js';
import { drawLoneLegFault, loneLegOf } from './lone-leg-faults.js';
import type { LegOperator } from './operator.js';
import { keepsAllLegs, type LegFault } from './parameters.js';
import type { Site } from './site.js';
import { drawTargetFault, rebuildTargetOf } from './target-faults.js';

/** The world as its faults see it. */
export interface FaultSite extends Site {
  nowMs: number;
  readonly hosts: readonly Host[];
  readonly operator: LegOperator;
  /** Puts the next boot in the place of a machine that has crashed. */
  boot(host: Host): void;
}

/** The world as the faults of its media see it. */
export interface MediaSite extends Site {
  readonly hosts: readonly Host[];
  /** Called for each disk that such a fault has hit. */
  readonly onMediaFault?: (disk: Disk) => void;
}

/** While a table is being exchanged, faults are so many times as likely. */
const EXCHANGE_FACTOR = 3;
const RESYNC_CHANCE = 0.05;
const RESYNC_FAULTS = [
  'cutPath',
  'cutPath',
  'unplug',
  'destroy',
  'killDaemon',
  'handOver',
  'reload',
] as const;
const READ_PATH_CHANCE = 0.01;
const READ_PATH_FAULTS = ['killDaemon', 'killDaemon', 'repair', 'repair', ...RESYNC_FAULTS] as const;
const GROWTH_FAULTS = ['killDaemon', 'killDaemon', 'handOver', 'crash', 'cutOff', 'leave'] as const;
export const GROWTH_FAULTS_MAX = 4;
const REPAIR_CHANCE = 0.002;
/** Longer than a daemon watches a leg that has failed three times. */
const WAIT_MS = 300_000;

/**
 * What may go wrong, at any moment between two steps. The path to any disk may fail. A disk loses its cache
 * or dies only while another one has all data: no mirror survives more.
 */
export class LegFaults {
  readonly #site: FaultSite;

  constructor(site: FaultSite) {
    this.#site = site;
  }

  /** The fault of this step, if it has one. */
  draw(): LegFault | null {
    const { random, parameters, hosts, ledger } = this.#site;
    if (parameters.firstRegionCount !== undefined) return this.#drawForGrowth();
    const atTarget = parameters.failsTargets && drawTargetFault(this.#site, parameters.faults);
    if (atTarget) return atTarget;
    const atFounder = parameters.meetsFounders && drawFounderFault(this.#site);
    if (atFounder) return atFounder;
    if (parameters.failsLoneLegs) return drawLoneLegFault(this.#site, parameters.faults);
    if (parameters.hotNodeIds.length > 0) return this.#drawForHotExtents();
    // A resync after a power cut is short, and must be met by faults all the same.
    if (parameters.meetsResyncs && ledger.isEveryLegComplete) {
      if (ledger.faultCount === 0 && ledger.busy.size > 0 && random.chance(RESYNC_CHANCE)) return 'powerCut';
      const isResyncing = hosts.some(({ mapper, kernel }) => mapper.isOpen && kernel.live?.inSync === false);
      if (isResyncing && random.chance(RESYNC_CHANCE)) {
        this.#site.coverage.saw('fault during the resync after a power cut');
        return random.pick(RESYNC_FAULTS);
      }
    }
    // A write that is held will change the path.
    const isPathChanging = hosts.some(
      ({ mapper: { isOpen, reads }, kernel }) =>
        isOpen && reads !== null && (reads.isBusy || (kernel.live?.heldCount ?? 0) > 0),
    );
    if (isPathChanging && parameters.meetsResyncs && random.chance(READ_PATH_CHANCE / hosts.length))
      return random.pick(READ_PATH_FAULTS);
    const factor = hosts.some(({ mapper }) => mapper.isOpen && (mapper.isBusy || mapper.kernel.suspended))
      ? EXCHANGE_FACTOR
      : 1;
    return random.chance(parameters.faultRate * factor) ? random.pick(parameters.faults) : null;
  }

  /** Only a whole mirror grows. So most faults wait for its halt. */
  #drawForGrowth(): LegFault | null {
    const { random, parameters, hosts, disks, ledger } = this.#site;
    if (disks.some(({ worksForAll }) => !worksForAll) && random.chance(REPAIR_CHANCE)) return 'repair';
    const isHalted = hosts.some(({ mapper, kernel }) => mapper.isOpen && kernel.suspended);
    const factor = isHalted && ledger.faultCount < GROWTH_FAULTS_MAX ? 2 : 0.1;
    if (!random.chance(parameters.faultRate * factor)) return null;
    return random.pick(random.chance(0.5) ? GROWTH_FAULTS : parameters.faults);
  }

  /** Extents become hot only in a mirror that was whole for a second. So most faults wait for that. */
  #drawForHotExtents(): LegFault | null {
    const { random, parameters, hosts, disks } = this.#site;
    if (disks.some(({ worksForAll }) => !worksForAll) && random.chance(REPAIR_CHANCE)) return 'repair';
    const isChanging = hosts.some(
      ({ mapper: { isOpen, routes, reads } }) =>
        isOpen && (routes?.isBusy || (routes?.isHot && reads?.isBusy)),
    );
    if (isChanging && parameters.meetsResyncs && random.chance(READ_PATH_CHANCE / hosts.length / 2))
      return random.pick([...READ_PATH_FAULTS, 'powerCut']);
    const isHot = hosts.some(({ mapper }) => mapper.routes?.isHot);
    return random.chance(parameters.faultRate / (isHot ? 3 : 30)) ? random.pick(parameters.faults) : null;
  }

  async happen(name: LegFault): Promise<void> {
    const site = this.#site;
    const { random, hosts, disks, operator, parameters } = site;
    const host = random.pick(hosts);
    const disk = random.pick(disks);
    const broken = random.shuffled(disks).find(({ worksForAll }) => !worksForAll);
    switch (name) {
      case 'failTarget':
        return this.#cutPath(rebuildTargetOf(site) ?? disk, hosts);
      case 'failLoneLeg':
        return this.#cutPath(loneLegOf(site) as Disk, hosts);
      case 'repairLoneLeg':
        return this.repair(loneLegOf(site) as Disk);
      case 'cutPath':
        return this.#cutPath(disk, random.chance(0.5) ? hosts : [host]);
      case 'unplug':
      case 'destroy':
        return this.#lose(disk, name === 'destroy');
      case 'repair':
        return broken && this.repair(broken);
      case 'replace':
        if (!host.mapper.isOpen || !this.isDispensable(broken ?? disk)) return;
        site.ledger.faultCount++;
        site.harm.hit(broken ?? disk);
        site.harm.noteRebuild();
        if (parameters.clustered) return operator.replaceShared(host, broken ?? disk, hosts);
        return operator.replace(host, [broken ?? disk], parameters.startsByHand && parameters.haveIdentities);
      case 'powerCut':
        return this.powerCut();
      case 'killDaemon':
        if (!host.mayLoseDaemon) return;
        this.#count(`node ${host.nodeId}: the daemon dies`);
        site.ledger.harmlessCount++;
        host.killDaemon(false);
        return host.startDaemon();
      case 'loseState':
        return this.#loseStates([host]);
      case 'loseAllStates':
        if (random.chance(0.5)) this.#lose(disk, false);
        else this.#cutPath(disk, random.chance(0.5) ? hosts : [host]);
        return this.#loseStates(random.shuffled(hosts));
      case 'handOver':
        site.story?.(`*** node ${host.nodeId}: the daemon is to hand over its place`);
        return host.handOver();
      case 'reload':
        if (!host.mapper.isOpen) return;
        site.ledger.faultCount++;
        return operator.reload(host);
      case 'crashOthers':
        for (const one of hosts) if (!one.isCutOff) this.#crash(one, 'crashes');
        return;
      case 'crash':
        return this.#crash(host, 'crashes');
      case 'cutOff':
        return this.#cutOff(host);
      case 'leave':
        site.ledger.faultCount++;
        return operator.stop(host);
      case 'wait':
        if (
          !parameters.clustered &&
          hosts.every(({ kernel, daemon }) => kernel.isQuiet && daemon?.hasJobs === false)
        )
          site.nowMs += WAIT_MS;
    }
  }

  /** The disk works again with what it had, unless it is dead. */
  repair(disk: Disk): void {
    if (disk.state === 'dead' || disk.worksForAll) return;
    const { story, coverage, ledger, hosts } = this.#site;
    story?.(`*** ${disk.name} works again`);
    if (!ledger.hasAllData(disk)) coverage.saw('leg came back stale');
    this.#site.harm.noteRebuild();
    disk.state = 'plugged';
    disk.cutFor.clear();
    for (const { mapper } of hosts) mapper.plug(disk);
  }

  /** Cuts the power of the node that is cut off, if there is one. */
  fence(): void {
    for (const host of this.#site.hosts) if (host.isCutOff) this.#crash(host, 'is fenced');
  }

  async #loseStates(hosts: readonly Host[]): Promise<void> {
    const { parameters, coverage, ledger } = this.#site;
    // The kernel ignores a failed RESUME, so nothing would stop a hand-written table with a stale leg.
    const victims = hosts.filter(
      (one) => one.mayLoseDaemon && (!parameters.startsByHand || one.mapper.isOpen),
    );
    for (const host of victims) {
      this.#count(`node ${host.nodeId}: the daemon dies, and its state is lost`);
      coverage.saw('daemon state lost');
      ledger.copyAll();
      host.killDaemon(false);
      host.loseState();
    }
    for (const host of victims) await host.startDaemon();
  }

  #cutOff(host: Host): void {
    const { hosts, network } = this.#site;
    if (hosts.some(({ isCutOff, mapper }) => isCutOff || !mapper.isOpen)) return;
    this.#count(`node ${host.nodeId} is cut off`);
    host.isCutOff = true;
    for (const one of hosts) one.hasBootedApart = false;
    network?.partition([[host.nodeId]]);
  }

  #crash(host: Host, how: string): void {
    const site = this.#site;
    this.#count(`node ${host.nodeId} ${how}`);
    if (host.mapper.isOpen && host.kernel.suspended)
      site.coverage.saw('node died while the mirror stood still');
    host.crash();
    site.boot(host);
  }

  #count(what: string): void {
    this.#site.story?.(`*** ${what}`);
    this.#site.ledger.faultCount++;
  }

  #cutPath(disk: Disk, hosts: readonly Host[]): void {
    // A mirror without a working source does little, so that is rare.
    if (!this.isDispensable(disk) && !this.#site.random.chance(0.2)) return;
    this.#count(`${disk.name} fails for node ${hosts.map(({ nodeId }) => nodeId).join(', ')}`);
    this.#site.coverage.saw(
      hosts.length < this.#site.hosts.length ? 'leg failed for one node of several' : 'leg failed',
    );
    for (const { nodeId } of hosts) disk.cutFor.add(nodeId);
    this.#site.ledger.failedSinceWhole.add(disk);
    this.#site.harm.hit(disk);
  }

  #lose(disk: Disk, forGood: boolean): void {
    const { random, hosts, disks, coverage, parameters } = this.#site;
    const isHarmless = parameters.clustered && !parameters.haveCaches && !forGood;
    if (disk.state !== 'plugged' || !(this.isDispensable(disk) || (isHarmless && random.chance(0.3)))) return;
    if (forGood && disks.every((other) => other === disk || this.#isBeingDropped(other))) return;
    this.#count(`${disk.name} ${forGood ? 'dies' : 'is unplugged'}`);
    coverage.saw(forGood ? 'leg died for good' : 'leg unplugged');
    this.#site.harm.hit(disk);
    disk.state = forGood ? 'dead' : 'unplugged';
    disk.losePower(random);
    if (!forGood) for (const { mapper } of hosts) mapper.unplug(disk);
  }

  /** A cluster has halted after the disk failed, or the mirror waits for its log. The record that drops it may be on its way to the log device. */
  #isBeingDropped(disk: Disk): boolean {
    const { hosts, parameters, ledger } = this.#site;
    const isHalted = parameters.clustered && hosts.every(({ kernel }) => kernel.suspended);
    return (
      (isHalted || parameters.needsLog === true) &&
      ledger.failedSinceWhole.has(disk) &&
      excuse('survivor-death')
    );
  }

  /** The mirror has a leg to go on with. */
  get hasSource(): boolean {
    return this.isDispensable(null);
  }

  /**
   * A leg that nothing has happened to is left, whatever the product believes. Or the mirror claims a source, and is
   * held to that.
   */
  isDispensable(disk: Disk | null): boolean {
    const { harm, ledger, parameters } = this.#site;
    const sound = disk === null ? harm.sound : harm.soundWithout(disk);
    const isPromised = keepsAllLegs(parameters) || ledger.faultCount === 0;
    return (isPromised && sound.length > 0) || this.#claimsSourceWithout(disk);
  }

  /** Another disk works, has all data, is in every table, and the record calls it complete. */
  #claimsSourceWithout(disk: Disk | null): boolean {
    const { disks, ledger, hosts, operator } = this.#site;
    if (ledger.isEveryLegComplete) return true;
    const record = hosts[0]?.record;
    // While regions are copied, a cluster writes no leg alone.
    const isShared = this.#site.parameters.logFaultRate === 0 && this.#site.parameters.clustered;
    const isSource = (other: Disk, { kernel: { live }, mapper, turns }: Host): boolean => {
      const at = mapper.table?.paths.findIndex((path) => path.disk === other) ?? -1;
      return (
        live?.letters[at] === 'A' &&
        ((at === live.defaultLeg && mapper.nextSource?.disk === other) ||
          ((live.inSync || isShared) && turns.isQuiet))
      );
    };
    return disks.some(
      (other) =>
        other !== disk &&
        !operator.leaving.includes(other) &&
        other.worksForAll &&
        other.bad.size === 0 &&
        ledger.hasAllData(other) &&
        hosts.every((host) => isSource(other, host)) &&
        (record?.devices.some(({ name, staleSince }) => name === other.name && staleSince === null) ??
          this.#site.parameters.kind === 'core'),
    );
  }

  powerCut(): void {
    const site = this.#site;
    const { hosts, disks, random, ledger, coverage } = site;
    this.#count('the power is cut');
    ledger.harmlessCount++;
    coverage.saw('power cut of all machines');
    if (hosts.some(({ mapper }) => mapper.isOpen && mapper.isBusy))
      coverage.saw('power cut while a table is exchanged');
    for (const host of hosts) host.crash();
    site.operator.noteNewLegs(hosts);
    for (const disk of disks) disk.losePower(random);
    ledger.powerCut();
    for (const disk of disks) {
      if (random.chance(0.5)) this.repair(disk);
      else if (disk.state === 'plugged' && random.chance(0.3)) {
        this.#count(`${disk.name} is missing at the boot`);
        site.harm.hit(disk);
        disk.state = 'unplugged';
      }
    }
    for (const host of hosts) site.boot(host);
  }
}
