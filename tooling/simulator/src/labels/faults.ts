import { GROWTH_FAULTS_MAX } from '../dead-legs/faults.js';
import { drawFounderFault } from '../dead-legs/founder-faults.js';
import { drawLoneLegFault, hasFailedLoneFsync, loneLegOf } from '../dead-legs/lone-leg-faults.js';
import { drawTargetFault, rebuildTargetOf } from '../dead-legs/target-faults.js';
import { excuse, playsSeries } from '../excuses.js';
import { drawAbsentNodeFault, isResuming } from './absent-node-faults.js';
import { drawBriefFailure } from './brief-failures.js';
import type { LabelledDisk } from './disk.js';
import type { LabelHost } from './host.js';
import { drawLateFailure } from './late-failures.js';
import { delaySources, drawLostClaimFault, writerOf } from './lost-claims.js';
import type { LabelOperator, OperatorSite } from './operator.js';
import type { LabelFault } from './parameters.js';
import { drawStaleLegFault, isStopped, legsListedAs } from './stale-leg-faults.js';
import { isJoining, UnknownKernelFaults } from './unknown-kernels.js';

/** The world as its faults see it. */
export interface FaultSite extends OperatorSite {
  readonly operator: LabelOperator;
  /** Puts the next boot in the place of a machine that has crashed. `isMoved`: it is one of another machine. */
  boot(host: LabelHost, isMoved?: boolean): void;
}

const REPAIR_CHANCE = 0.002;
/** While an extent is hot or a table is being exchanged, faults are so many times as likely. */
const BUSY_FACTOR = 2;
/** The share of faults that do not wait for a hot extent. */
const COLD_CHANCE = 0.05;
/** Chance per step of a fault while a lone leg that has failed an fsync is away. That seldom lasts long. */
const AFTER_FSYNC_CHANCE = 0.01;

/**
 * What may go wrong, at any moment between two steps. What the disks hold and what has happened to them decides
 * whether a fault is fair. No label, record or daemon is asked.
 */
export class LabelFaults {
  readonly #site: FaultSite;
  readonly #unknownKernels = new UnknownKernelFaults();

  constructor(site: FaultSite) {
    this.#site = site;
  }

  /** The fault of this step, if it has one. */
  draw(): LabelFault | null {
    const { random, parameters, hosts, harm, ledger } = this.#site;
    if (parameters.failsSourcesLate) return drawLateFailure(this.#site);
    if (parameters.losesClaims) return drawLostClaimFault(this.#site);
    if (random.chance(REPAIR_CHANCE)) return 'repair';
    if (ledger.isStateLost && parameters.losesStateAlone) return null;
    if (playsSeries(124) && hasFailedLoneFsync(this.#site) && random.chance(AFTER_FSYNC_CHANCE))
      return random.pick(parameters.labelFaults);
    const atCopy = parameters.failsBriefly && drawBriefFailure(this.#site);
    if (atCopy) return atCopy;
    const atTarget = parameters.failsTargets && drawTargetFault(this.#site, parameters.labelFaults);
    if (atTarget) return atTarget;
    const atFounder = parameters.meetsFounders && drawFounderFault(this.#site);
    if (atFounder) return atFounder;
    const atStaleLeg = parameters.staleLegCause && drawStaleLegFault(this.#site);
    if (atStaleLeg) return atStaleLeg;
    const atAbsentNode = parameters.rebuildsWithoutNodes && drawAbsentNodeFault(this.#site);
    if (atAbsentNode) return atAbsentNode;
    const atKernel = parameters.forgetsKernels && this.#unknownKernels.draw(this.#site);
    if (atKernel) return atKernel;
    if (parameters.failsLoneLegs) return drawLoneLegFault(this.#site, parameters.labelFaults);
    const isReloading = hosts.some(({ mapper, kernel }) => mapper.isOpen && kernel.suspended);
    if (isReloading && parameters.reloadFaultRate > 0 && random.chance(parameters.reloadFaultRate))
      return random.pick(['cutPath', 'cutPath', 'repair']);
    const isDropDue = (): boolean =>
      harm.sound.length > 0 && hosts.some(({ mapper }) => mapper.table?.paths.some(({ works }) => !works));
    if (parameters.dropFaultRate > 0 && isDropDue() && random.chance(parameters.dropFaultRate))
      return 'loseState';
    if (parameters.rebuildFaultRate > 0) {
      if (ledger.faultCount === 0 && random.chance(parameters.rebuildFaultRate))
        return random.pick(['cutPath', 'unplug', 'replace']);
      if (this.#isRebuilding && random.chance(parameters.rebuildFaultRate)) return this.#drawForRebuild();
      if (harm.sound.length > 0 && ledger.faultCount <= 2 && !random.chance(COLD_CHANCE)) return null;
    }
    if (parameters.partitionFaultRate > 0) {
      const rate = parameters.partitionFaultRate;
      if (hosts.some(({ isCutOff }) => isCutOff) && random.chance(rate))
        return random.pick(parameters.labelFaults);
      if (random.chance(hosts.some(({ diskIo }) => diskIo.isWriting) ? rate : rate * COLD_CHANCE))
        return 'cutOff';
    }
    const isCold = hosts.every(({ mapper }) => mapper.routes?.isHot !== true);
    if (parameters.waitsForHeat && isCold && harm.sound.length > 1 && !random.chance(COLD_CHANCE))
      return null;
    const isBusy = hosts.some(({ mapper }) => mapper.isBusy || mapper.routes?.isHot);
    const aimed = hosts.some(({ diskIo }) => diskIo.isWriting) ? parameters.aimedFaultRate : 0;
    const rate = parameters.faultRate * (isBusy ? BUSY_FACTOR : 1) + aimed;
    // Only a whole mirror grows. So most faults wait for its halt.
    if (
      parameters.firstRegionCount !== undefined &&
      !(isReloading && ledger.faultCount < GROWTH_FAULTS_MAX) &&
      !random.chance(COLD_CHANCE)
    )
      return null;
    return random.chance(rate) ? random.pick(parameters.labelFaults) : null;
  }

  /** Every table has all legs, they work, and two of them were never harmed. */
  get #isRebuilding(): boolean {
    const { hosts, harm, legs } = this.#site;
    const isLive = ({ mapper, kernel }: LabelHost): boolean =>
      mapper.isOpen &&
      !mapper.isBusy &&
      kernel.live?.inSync === false &&
      !kernel.live.legFailure &&
      legs.every((disk) => disk.worksForAll && mapper.table?.paths.some((path) => path.disk === disk));
    return harm.sound.length > 1 && harm.sound.length < legs.length && hosts.every(isLive);
  }

  /** The mirror has survived the fault that caused the rebuild, and must hide the next one too. */
  #drawForRebuild(): LabelFault {
    const { random, ledger, coverage, parameters } = this.#site;
    if (ledger.faultCount === 1) ledger.survivedCount = 1;
    coverage.saw('fault during the rebuild of a third leg');
    return random.pick(['cutPath', 'unplug', 'destroy', random.pick(parameters.labelFaults)]);
  }

  async happen(name: LabelFault): Promise<void> {
    const { random, hosts, disks, otherDisks, legs, operator, coverage, story } = this.#site;
    const host = random.pick(hosts);
    const disk = random.pick(disks.filter(({ state }) => state !== 'dead'));
    switch (name) {
      case 'failTarget':
        return this.#fail((rebuildTargetOf(this.#site) as LabelledDisk | null) ?? disk, hosts);
      case 'failFirst':
        return this.#fail(
          (host.mapper.table?.paths[0]?.disk as LabelledDisk | null) ?? disk,
          random.pick([hosts, [host], null]),
        );
      case 'failSources':
        for (const leg of legs) if (this.#site.ledger.hasAllData(leg)) this.#fail(leg, hosts);
        return;
      case 'failUnderRead':
        await this.happen('failSources');
        for (const { mapper } of hosts) for (const { run } of mapper.transfers.splice(0)) run();
        return;
      case 'loseStateUnderWrite': {
        const writer = writerOf(this.#site) as LabelHost;
        delaySources(writer, this.#site.nowMs);
        return this.#restart(random.pick([[writer], hosts]), true);
      }
      case 'stopDaemon':
        return this.#stopDaemons([host]);
      case 'stopResumer':
        return this.#stopDaemons(hosts.filter(isResuming).slice(0, 1));
      case 'stopJoiner':
        return this.#stopDaemons(hosts.filter(isJoining).slice(0, 1));
      case 'loseStates':
        return this.#restart(random.shuffled(hosts), true);
      case 'downServed':
        return operator.down(hosts.find((one) => !isStopped(one)) ?? host);
      case 'crashServed':
        for (const one of hosts) if (!isStopped(one)) this.#crash(one, 'crashes');
        return;
      case 'startPeers':
        return this.startPeers();
      case 'failLoneLeg':
        return this.#fail(loneLegOf(this.#site) as LabelledDisk, hosts);
      case 'repairLoneLeg':
        return this.repair(loneLegOf(this.#site) as LabelledDisk);
      case 'cutPath':
      case 'unplug':
        return this.#fail(disk, name === 'unplug' ? null : random.chance(0.5) ? hosts : [host]);
      case 'destroy':
        return this.#destroy(disk);
      case 'failWitness':
        return this.#failWitness(host);
      case 'repair':
        host.machine.witnessFile.fails &&= random.chance(0.5);
        return this.repair(random.shuffled([...disks, ...otherDisks]).find(isBroken));
      case 'replace': {
        const old = legs.find(({ worksForAll }) => !worksForAll) ?? random.pick(legs);
        if (old === undefined || !this.#isDispensable(old)) return;
        this.#count(null);
        return operator.replace(host, old);
      }
      case 'powerCut':
      case 'move':
        return this.powerCut(name === 'move', true);
      case 'crashOthers':
        for (const one of hosts) if (!one.isCutOff) this.#crash(one, 'crashes');
        return;
      case 'crash':
        return this.#crash(host, 'crashes');
      case 'cutOff':
        return this.#cutOff(host);
      case 'killDaemon':
      case 'loseState':
        return this.#restart([host], name === 'loseState');
      case 'loseAllStates':
        for (const leg of legs) if (random.chance(0.5)) this.#fail(leg, random.chance(0.5) ? hosts : [host]);
        return this.#restart(random.shuffled(hosts), true);
      case 'stopPeers':
        this.#stopDaemons(hosts.filter((one) => one !== host));
        return this.#fail(disk, [host]);
      case 'loseDropper':
        return this.#loseDropper();
      case 'loseSources':
        for (const leg of legs)
          if (this.#site.ledger.hasAllData(leg)) this.#fail(leg, random.chance(0.5) ? hosts : null);
        if (random.chance(0.7)) this.#failWitness(host);
        return random.chance(0.7) ? this.#restart(hosts, true) : this.happen('reload');
      case 'killCommand':
        if (host.command === null) return;
        this.#count(`node ${host.nodeId}: dmlogctl is killed`);
        coverage.saw('command killed');
        return host.killCommand(false);
      case 'handOver':
        this.#site.harm.serial++;
        story?.(`*** node ${host.nodeId}: the daemon is to hand over its place`);
        return host.handOver();
      case 'reload':
        if (host.mapper.table?.paths.some(({ works }) => works) !== true) return;
        this.#count(null);
        return operator.refresh(host);
      case 'down':
        return operator.down(host);
    }
  }

  /** Cuts the power of the node that is cut off, if there is one. */
  fence(): void {
    for (const host of this.#site.hosts) if (host.isCutOff) this.#crash(host, 'is fenced');
  }

  /** Starts the daemons that a fault has left down. */
  async startPeers(): Promise<void> {
    for (const host of this.#site.hosts.filter(isStopped)) await host.startDaemon();
  }

  #stopDaemons(hosts: readonly LabelHost[]): void {
    for (const peer of hosts.filter(({ mayLoseDaemon }) => mayLoseDaemon)) {
      this.#count(`node ${peer.nodeId}: the daemon dies, and stays down`);
      peer.killDaemon(false);
    }
  }

  #loseDropper(): Promise<void> {
    const { hosts, legs } = this.#site;
    const isAlone = hosts.some(isStopped);
    const writer = hosts.find((one) => (isAlone ? !isStopped(one) : one.diskIo.isWriting));
    const dropped = legsListedAs(isAlone ? 'out' : 'leaving', this.#site);
    const others = hosts.filter((one) => one !== writer);
    if (writer === undefined || dropped.length === 0) return this.startPeers();
    this.#cutOff(writer);
    for (const leg of legs)
      if (dropped.includes(leg)) this.repair(leg);
      else this.#fail(leg, others);
    return this.startPeers();
  }

  #cutOff(host: LabelHost): void {
    const { hosts, network } = this.#site;
    if (hosts.some(({ isCutOff, mapper }) => isCutOff || !mapper.isOpen)) return;
    this.#count(`node ${host.nodeId} is cut off`);
    host.isCutOff = host.wasCutOff = true;
    for (const one of hosts) one.hasBootedApart = false;
    network?.partition([[host.nodeId]]);
  }

  #crash(host: LabelHost, how: string): void {
    this.#count(`node ${host.nodeId} ${how}`);
    const hasPulled = this.#usesForgetfulDisk;
    host.crash();
    this.#site.boot(host);
    const open = this.#site.hosts.filter(({ mapper }) => mapper.isOpen);
    const { hosts, harm } = this.#site;
    const isMinority = hosts.length > 2 && hosts.filter(({ mapper }) => mapper.exists).length === 1;
    harm.hasLostPeers ||= isMinority || open.some(({ wasCutOff }) => wasCutOff);
    // As in `#restart`: no daemon has seen how this node ended.
    harm.hasLostPeers ||= open.length > 0 && open.every(isStopped);
    // As in a power cut, no machine is left that has made those writes, or has seen the disk go.
    if (hasPulled && open.length === 0 && excuse('lost-cache-witness')) this.#site.ledger.powerCut();
  }

  async #restart(hosts: readonly LabelHost[], losesState: boolean): Promise<void> {
    const victims = hosts.filter(({ mayLoseDaemon }) => mayLoseDaemon);
    for (const host of victims) {
      this.#count(`node ${host.nodeId}: the daemon dies`);
      this.#site.coverage.saw('daemon death');
      host.killDaemon(false);
      if (losesState) this.#loseState(host);
    }
    const { harm, hosts: all, parameters } = this.#site;
    const isServed = all.some(({ mapper, daemon }) => mapper.isOpen && daemon !== null);
    harm.hasLostPeers ||= parameters.clustered && !isServed && all.some(({ mapper }) => !mapper.isOpen);
    for (const host of victims) await host.startDaemon();
  }

  #loseState(host: LabelHost): void {
    const { nodeId } = host;
    const { table } = host.mapper;
    const { ledger, coverage, hosts, parameters } = this.#site;
    const isBusy = hosts.some(({ command, mapper }) => command !== null || !mapper.isOpen);
    if (parameters.losesStateAlone && (ledger.faultCount > 1 || isBusy)) return;
    this.#count(`node ${nodeId}: its daemon's state is lost`);
    coverage.saw('daemon state lost');
    host.loseState();
    if (table !== null) table.hasSeenFault = true;
    ledger.isStateLost = true;
    if (!parameters.integratedFlush && excuse('separate-marks'))
      ledger.isAllWritten = ledger.hasLeftovers = true;
  }

  /** The disk works again with what it had, unless it is dead. */
  repair(disk: LabelledDisk | undefined): void {
    if (disk === undefined || !isBroken(disk)) return;
    const { story, coverage, ledger, hosts, harm, disks } = this.#site;
    story?.(`*** ${disk.name} works again`);
    harm.serial++;
    if (disks.includes(disk)) harm.noteRebuild();
    if (disks.includes(disk) && !ledger.hasAllData(disk)) coverage.saw('leg came back stale');
    disk.state = 'plugged';
    disk.cutFor.clear();
    for (const { mapper } of hosts) mapper.plug(disk);
  }

  /** `losesDisks`: the next boot may not find them all. */
  powerCut(isMoved: boolean, losesDisks: boolean): void {
    const site = this.#site;
    const { hosts, disks, otherDisks, random, ledger, coverage, harm, parameters } = site;
    this.#count(isMoved ? 'the power is cut, and the disks move to the other machine' : 'the power is cut');
    coverage.saw(isMoved ? 'disks moved to another machine' : 'power cut of all machines');
    for (const host of hosts) host.crash();
    for (const disk of disks) disk.losePower(random);
    ledger.powerCut();
    harm.forgetful.clear();
    harm.isWitnessHarmed ||= isMoved && parameters.witness === 'file';
    for (const disk of losesDisks ? [...disks, ...otherDisks] : []) {
      if (random.chance(0.5)) this.repair(disk);
      else if (disk.state === 'plugged' && random.chance(disks.includes(disk) ? 0.4 : 0.2)) {
        this.#hit(disk, 'is missing at the boot');
        disk.state = 'unplugged';
      }
    }
    for (const host of hosts) site.boot(host, isMoved);
  }

  /** `hosts`: whose paths fail. Null: the disk is unplugged, and loses its cache if a sound leg is left. */
  #fail(disk: LabelledDisk, hosts: readonly LabelHost[] | null): void {
    const { harm, random, coverage, operator } = this.#site;
    const isLast = harm.soundWithout(disk).length === 0;
    // A mirror without a working source does little, so that is rare.
    if (disk.state !== 'plugged' || operator.isForcing || (isLast && !random.chance(0.4))) return;
    if (isLast && this.#usesForgetfulDisk) return;
    this.#hit(disk, hosts === null ? 'is unplugged' : `fails for node ${hosts.map(({ nodeId }) => nodeId)}`);
    coverage.saw(hosts === null ? 'leg unplugged' : 'leg failed');
    for (const { nodeId } of hosts ?? []) disk.cutFor.add(nodeId);
    if (hosts !== null) return;
    if (isLast) disk.durable.splice(0, disk.durable.length, ...disk.visible);
    else harm.forgetful.add(disk);
    disk.losePower(random);
    this.#unplug(disk);
  }

  /** If all legs fail, what one of them had in its cache may be lost. */
  get #usesForgetfulDisk(): boolean {
    const { hosts, harm, parameters } = this.#site;
    const hasPulled = hosts.some(({ mapper }) =>
      mapper.table?.paths.some(({ disk, attributes }) => disk === null && !('dm/name' in attributes)),
    );
    return parameters.haveCaches && harm.forgetful.size > 0 && hasPulled;
  }

  #unplug(disk: LabelledDisk): void {
    disk.state = 'unplugged';
    for (const { mapper } of this.#site.hosts) mapper.unplug(disk);
  }

  #destroy(disk: LabelledDisk): void {
    const { harm, coverage, operator } = this.#site;
    if (disk.state !== 'plugged' || operator.isForcing || !this.#isDispensable(disk)) return;
    if (harm.soundWithout(disk).length === 0 && this.#usesForgetfulDisk) return;
    this.#hit(disk, 'dies');
    coverage.saw('leg died for good');
    harm.needsWord = true;
    disk.state = 'dead';
  }

  /** A sound leg is left, or another leg holds all that this one holds. */
  #isDispensable(disk: LabelledDisk): boolean {
    const { disks, ledger, harm, hosts } = this.#site;
    const covers = (own: readonly number[], other: readonly number[]): boolean =>
      own.every((value, block) => value <= Math.max(0, other[block] as number));
    return (
      harm.soundWithout(disk).length > 0 ||
      disks.some(
        (other) =>
          other !== disk &&
          other.worksForAll &&
          other.bad.size === 0 &&
          (other.label?.epoch ?? 0) > 0 &&
          hosts.every(({ command }) => command === null) &&
          ledger.hasAllData(other) &&
          covers(disk.visible, other.visible) &&
          covers(disk.durable, other.durable),
      )
    );
  }

  #failWitness({ machine, nodeId }: LabelHost): void {
    const { otherDisks, harm, coverage, random, operator } = this.#site;
    const [device] = otherDisks;
    if (operator.isForcing) return;
    coverage.saw('witness failed');
    if (device !== undefined && random.chance(0.8)) {
      this.#hit(device, 'fails');
      if (random.chance(0.5)) this.#unplug(device);
      else device.cutFor.add(nodeId);
      return;
    }
    this.#count('the file of the witness fails');
    harm.isWitnessHarmed = true;
    machine.witnessFile.fails = true;
  }

  #hit(disk: LabelledDisk, what: string): void {
    const { harm, otherDisks } = this.#site;
    this.#count(`${disk.name} ${what}`);
    harm.hit(disk);
    harm.isWitnessHarmed ||= otherDisks.includes(disk);
  }

  #count(what: string | null): void {
    const { story, ledger, harm } = this.#site;
    if (what !== null) story?.(`*** ${what}`);
    ledger.faultCount++;
    harm.serial++;
  }
}

const isBroken = ({ state, worksForAll }: LabelledDisk): boolean => state !== 'dead' && !worksForAll;
