import type { SimulatedNetwork } from '@dmlog/cluster';
import { imageBytes } from '@dmlog/log';
import { Coverage } from '../coverage.js';
import { drawFrom } from '../drawn-crypto.js';
import { excuse, playsSeries } from '../excuses.js';
import { asFailure, SimulationFailure } from '../failure.js';
import { FLUSH } from '../kernel/bio.js';
import { BLOCKS, EMPTY } from '../legs.js';
import { LOG_BLOCK_BYTES, LogDisk } from '../log-disk.js';
import { memoryFiles } from '../memory-fs.js';
import { courseOf, type Random } from '../random.js';
import { lastActor, settleInNameOf, setWorldClock } from '../virtual-time.js';
import type { RunOptions, RunResult } from '../world.js';
import { BadSectors } from './bad-sectors.js';
import { DeadLog } from './dead-log.js';
import type { Disk } from './disk.js';
import { type FaultSite, LegFaults } from './faults.js';
import { SharedGrowth } from './growth.js';
import { Harm } from './harm.js';
import { Host } from './host.js';
import { ImageCheck } from './image-check.js';
import { Ledger } from './ledger.js';
import { LinkFaults } from './link-faults.js';
import { LostCaches } from './lost-caches.js';
import { networkOf } from './network.js';
import { LegOperator } from './operator.js';
import { describeLegWorld, type LegParameters, legParametersOf, readsTargetsLast } from './parameters.js';

/** Steps for each node within which a goal must be reached after the faults (I3). */
const GOAL_STEPS_MAX = 7900;
/** A lost request takes 15 s, in which a daemon may poll a lock. Such runs get the steps of so many more nodes. */
const LOST_REQUEST_GOALS = 3;
/** So often, in steps, the operator looks at a mirror that is not whole after the faults. */
const OPERATOR_STEPS = 200;
/** After a day a daemon takes back a leg that failed too often. */
const DAY_MS = 86_400_000;
/** A daemon that has just started may reload the read path for so long. */
const READ_PATH_MS = 2000;
const SLEEP_MS_MAX = 1000;
/** With direct writes, programs leave little time between two steps. Now and then they rest for a while. */
const REST_MS = 4000;
const REST_CHANCE = 0.0002;
const BUSY_SLEEP_MS_MAX = 8;
/** Reads and writes that a machine has under way. */
const BIOS_MAX = 8;
/** Chance per step that a mirror which is not there is started. */
const START_CHANCE = 0.05;
/** Chance per step that a node which is off boots, and that one which is cut off is fenced. */
const BOOT_CHANCE = 0.005;

/** One run in which legs die, come back and are replaced. The checks know nothing of a daemon's state. */
export class LegWorld implements FaultSite {
  readonly parameters: LegParameters;
  readonly random: Random;
  readonly coverage = new Coverage();
  readonly network: SimulatedNetwork | null;
  readonly logDisk: LogDisk;
  readonly ledger: Ledger;
  readonly harm: Harm;
  readonly disks: Disk[];
  readonly hosts: Host[] = [];
  readonly operator: LegOperator = new LegOperator(this);
  readonly story: RunOptions['story'];
  readonly #faults = new LegFaults(this);
  readonly #image = new ImageCheck(this);
  readonly #deadLog: DeadLog | null;
  readonly #badSectors: BadSectors | null;
  readonly #lostCaches: LostCaches | null;
  readonly #growth: SharedGrowth | null;
  readonly #links: LinkFaults<Host> | null;
  readonly #options: RunOptions;
  nowMs = 1000;
  stepNumber = 0;
  #boots = 0;
  #restUntilMs = 0;
  /** `wait_for_all`: no mirror is started while a node that has booted may be in a ring of its own. */
  #isRingForming = false;
  /** Of earlier boots. */
  #requests = 0;
  #failure: SimulationFailure | null = null;

  constructor(options: RunOptions) {
    this.#options = options;
    this.story = options.story;
    this.parameters = legParametersOf(options.seed, options.steps);
    const { clustered, regionCount, legCount } = this.parameters;
    this.random = courseOf(options);
    drawFrom(this.random.next);
    setWorldClock(() => this.nowMs);
    memoryFiles.reset();
    this.network = networkOf(this.parameters, this.random);
    this.#links = this.parameters.hasLinkFaults ? new LinkFaults<Host>(this) : null;
    this.#isRingForming = clustered;
    this.logDisk = new LogDisk(imageBytes(regionCount, LOG_BLOCK_BYTES));
    this.#deadLog = this.parameters.logFaultRate > 0 ? new DeadLog(this) : null;
    this.#badSectors = this.parameters.badSectorRate > 0 ? new BadSectors(this) : null;
    this.#lostCaches =
      this.parameters.cacheLossRate > 0
        ? new LostCaches(this, (disk) => this.#faults.isDispensable(disk))
        : null;
    this.#growth = this.parameters.firstRegionCount === undefined ? null : new SharedGrowth(this);
    this.ledger = new Ledger(this.parameters);
    this.disks = Array.from({ length: legCount }, (_, i) => this.operator.newDisk(i === 0 ? 0 : EMPTY));
    this.harm = new Harm(readsTargetsLast(this.parameters));
    this.harm.sawWhole(this.disks.slice(0, 1));
  }

  get description(): string {
    return describeLegWorld(this.parameters);
  }

  /** Equal for equal runs. */
  get digest(): string {
    return `${this.ledger.acknowledged.reduce((sum, value) => (sum * 31 + value) % 1e9)}-${this.nowMs.toFixed(3)}`;
  }

  /** The first failure counts. */
  readonly fail = (error: unknown): void => {
    this.#failure ??= asFailure(error);
  };

  readonly askFence: FaultSite['askFence'] = (nodeId, answer) =>
    answer(
      (this.#links?.isFenced(nodeId) ?? !this.hosts.some(({ isCutOff }) => isCutOff))
        ? null
        : new Error('it is not fenced yet'),
    );

  onMediaFault(disk: Disk): void {
    this.harm.hit(disk);
    // The daemon takes that leg back without a repair.
    if (disk === this.ledger.lostCache) this.harm.noteRebuild();
  }

  onLinkChange(): void {
    this.#isRingForming = this.network !== null;
  }

  boot(before: Host): void {
    const { nodeId, files, kernel } = before;
    this.#requests += kernel.proxy.seq;
    this.network?.crashNode(nodeId);
    if (before.isCutOff) this.network?.partition([[]]);
    this.hosts[this.hosts.indexOf(before)] = new Host(this, nodeId, ++this.#boots, files);
  }

  async run(): Promise<RunResult> {
    const { parameters, hosts, coverage } = this;
    const { seed, only } = this.#options;
    try {
      for (const nodeId of parameters.nodeIds) hosts.push(new Host(this, nodeId, ++this.#boots, new Map()));
      while (this.stepNumber < parameters.steps) {
        this.random.begin(++this.stepNumber);
        if (only?.has(this.stepNumber) === false) continue;
        if (this.ledger.lostCache === null || !excuse('lost-cache-witness')) {
          const fault = this.#faults.draw();
          if (fault !== null) await this.#faults.happen(fault);
          this.#links?.draw();
          this.#deadLog?.draw();
          this.#badSectors?.draw();
          this.#lostCaches?.draw();
        }
        if (this.#growth !== null) await this.#growth.draw();
        const isHot = parameters.hotNodeIds.length > 0;
        if (isHot && this.random.chance(REST_CHANCE)) this.#restUntilMs = this.nowMs + REST_MS;
        const isResting = this.nowMs < this.#restUntilMs;
        if (this.random.chance(parameters.load) && !isResting) this.#use(this.random.pick(hosts));
        const isBusy = isHot && !isResting && this.#isWorthHeating;
        await this.#step(isBusy ? BUSY_SLEEP_MS_MAX : SLEEP_MS_MAX);
      }
      await this.#heal();
    } catch (error) {
      this.fail(error);
    }
    const requests = hosts.reduce((sum, { kernel }) => sum + kernel.proxy.seq, this.#requests);
    const failure = this.#failure && { step: this.stepNumber, error: this.#failure };
    return { seed, steps: this.stepNumber, requests, coverage, failure };
  }

  get #isWorthHeating(): boolean {
    return this.hosts.every(({ mapper, kernel }) => mapper.isOpen && kernel.live?.legFailure === false);
  }

  #use(host: Host): void {
    const { random, parameters, ledger } = this;
    if (!host.mapper.isOpen || host.bios.size >= BIOS_MAX) return;
    const region = random.pick(parameters.hotRegions);
    if (random.chance(parameters.shares.reads)) host.submit(random.below(parameters.regionCount), false);
    else if (parameters.haveCaches && random.chance(parameters.shares.fsyncs)) host.submit(FLUSH, true);
    else if (!ledger.busy.has(region)) host.submit(region, true);
  }

  async #step(sleepMsMax = SLEEP_MS_MAX): Promise<void> {
    const { random, hosts } = this;
    for (const host of hosts) if (!host.mapper.isOpen) await this.#bringUp(host);
    if (this.#links !== null) await this.#links.step();
    if (this.#deadLog !== null && this.network === null) await this.#deadLog.monitor(hosts[0] as Host);
    if (this.network !== null && random.chance(this.parameters.fenceChance ?? BOOT_CHANCE))
      this.#faults.fence();
    this.nowMs += random.next() * 2;
    lastActor.owner = null;
    const stepNetwork = (): boolean => {
      const hasMoved = this.network?.step() === true;
      this.#isRingForming &&= hasMoved;
      return hasMoved;
    };
    const moved =
      (random.chance(0.5) && stepNetwork()) ||
      random.shuffled(hosts).some((host) => host.step()) ||
      stepNetwork();
    if (moved) await settleInNameOf(lastActor.owner, () => {});
    else
      this.nowMs = Math.max(
        this.nowMs,
        Math.min(this.nowMs + sleepMsMax, ...hosts.map(({ nextMs }) => nextMs)),
      );
    this.operator.noteNewLegs(hosts);
    const hasFault = this.disks.some(({ worksForAll, bad }) => !worksForAll || bad.size > 0);
    for (const { mapper } of hosts) if (mapper.table !== null) mapper.table.hasSeenFault ||= hasFault;
    if (hosts.length === 1) this.harm.first = hosts[0]?.mapper.table?.paths[0]?.disk ?? this.harm.first;
    this.#deadLog?.check();
    this.#image.check();
    this.#lostCaches?.check();
    this.#growth?.check();
    if (this.#failure !== null) throw this.#failure;
    for (const { mapper, nodeId, unloggedRegions } of hosts) {
      if (mapper.outer !== null) this.ledger.checkReadPath(nodeId, mapper.reads?.readable ?? []);
      this.ledger.checkHotWrites(nodeId, unloggedRegions, this.logDisk);
    }
    if (
      !moved &&
      this.stepNumber % 8 === 0 &&
      this.ledger.faultCount > 0 &&
      (this.#unfinished() ?? this.#slowReads()) === null
    )
      this.#sawWhole();
  }

  /** The daemon may drop a leg that has failed under a live table, even after its repair. */
  #sawWhole(): void {
    const { hosts, disks, ledger, harm } = this;
    const haveSeenFault = hosts.map(({ mapper }) => mapper.table?.hasSeenFault === true);
    ledger.sawWhole(disks, haveSeenFault[0] === true);
    if (!haveSeenFault.includes(true)) harm.sawWhole([...disks]);
  }

  /** A machine starts its daemon and its mirror. Then it opens the mirror, and reads all of it. */
  async #bringUp(host: Host): Promise<void> {
    const { mapper, kernel } = host;
    if (this.network?.nodeState(host.nodeId) === 'down') {
      if (!this.random.chance(BOOT_CHANCE)) return;
      this.network.restartNode(host.nodeId);
      this.#isRingForming = true;
    }
    if (host.daemon === null) return host.startDaemon();
    if (!mapper.exists && this.#isRingForming) return;
    if (!mapper.exists && host.awaitsFencing) return;
    if (mapper.isBusy) return;
    const isMade = mapper.exists && !mapper.lacksOuter;
    // `up` ends only when clusterd has verified the table.
    const { clustered, startsByHand } = this.parameters;
    if (isMade && host.hasLostState && clustered && !startsByHand && playsSeries(97)) return;
    if (isMade && !kernel.suspended) {
      mapper.isOpen = true;
      this.#readAll(host);
    } else if (!isMade && this.random.chance(START_CHANCE)) await this.operator.start(host);
  }

  #readAll(host: Host): void {
    for (let region = 0; region < this.parameters.regionCount; region++) host.submit(region, false);
  }

  /** I3: the mirror goes on by itself. After the repairs it becomes whole, and every leg has all data. */
  async #heal(): Promise<void> {
    const { disks, hosts, ledger } = this;
    // A node may have to wait for a path that other nodes have.
    const isAside = ({ nodeId }: Host): boolean =>
      disks.some(({ cutFor }) => cutFor.has(nodeId) && cutFor.size < hosts.length);
    const waiting = (): string | null => {
      const host = hosts.find((one) => one.bios.size > 0 && !isAside(one));
      return host === undefined ? null : `reads or writes of node ${host.nodeId} wait`;
    };
    this.story?.('no more faults');
    this.#lostCaches?.repair();
    if (this.parameters.needsLog) this.#deadLog?.repair();
    await this.#reach(() => this.#lostCaches?.left ?? null, false);
    if (this.logDisk.cutFor.size > 0 && ledger.faultCount === 1) await this.#reach(waiting, false);
    this.#deadLog?.repair();
    if (this.#badSectors?.mustBeRepaired === true) {
      // A table that is being replaced takes its failed reads along.
      const settledAtMs = this.nowMs + (this.#links === null ? 0 : READ_PATH_MS);
      await this.#reach(() => (this.nowMs < settledAtMs ? 'time stands still' : null), false);
      for (const host of hosts) this.#readAll(host);
      await this.#reach(() => this.#badSectors?.left ?? null, false);
    }
    this.#badSectors?.repair();
    if (this.#faults.hasSource) await this.#reach(waiting, false);
    this.story?.('the operator repairs');
    if (this.parameters.clustered) this.operator.checkOldLegs(hosts);
    for (const disk of disks) this.#faults.repair(disk);
    await this.#reach(
      () => this.#unfinished() ?? waiting() ?? this.#slowReads() ?? this.#growth?.left ?? null,
      true,
    );
    await this.#reach(() => this.#stillHot(), false);
    for (const disk of disks) {
      hosts[0]?.mapper.pathTo(disk)?.flush();
      const hasData = ledger.isPastLimit || ledger.hasAllData(disk);
      const differs = (value: number, block: number): boolean =>
        value !== disks[0]?.visible[block] && !ledger.lostRegions.has(Math.floor(block / BLOCKS));
      if (hasData && !disk.visible.some(differs)) continue;
      throw new SimulationFailure(
        'I1',
        `the mirror is in sync, and ${disk.name} lacks data or differs from the others`,
      );
    }
  }

  /** Steps until `left` has nothing to say. */
  async #reach(left: () => string | null, withOperator: boolean): Promise<void> {
    const { length } = this.hosts;
    for (let round = 1; left() !== null; round++) {
      if (round > GOAL_STEPS_MAX * (this.#links === null ? length : length + LOST_REQUEST_GOALS))
        throw new SimulationFailure('I3', left() as string);
      this.random.begin(++this.stepNumber);
      if (round % (OPERATOR_STEPS * length) === 0) {
        // Their slow fence device could outlast the steps that are left.
        if (this.parameters.meetsFounders) this.#faults.fence();
        if (withOperator) await this.#help(this.random.pick(this.hosts));
      }
      await this.#step();
    }
  }

  /** The operator does what no daemon can. */
  async #help(host: Host): Promise<void> {
    if (this.parameters.clustered && host.record === null) this.operator.declareNewDisks(this.hosts);
    if (!host.mapper.isOpen || host.mapper.isBusy) return;
    // No reload finds a nameless disk that was plugged again. If the mirror needs it, only a new start helps.
    const isStranded = !this.parameters.haveIdentities && host.mapper.table?.paths[0]?.disk === null;
    if (isStranded && this.ledger.faultCount > 1 && host.kernel.live?.letters[0] === 'S') {
      this.#faults.powerCut();
      for (const disk of this.disks) this.#faults.repair(disk);
      return;
    }
    if (this.#growth?.left != null && this.#unfinished() === null)
      return this.#growth.grow(host, this.parameters.regionCount);
    // The read path of a whole mirror is the daemon's alone, unless its status asks for another table.
    const asksForTable = host.daemon?.running?.status().logs.some(({ needsTable }) => needsTable != null);
    if (this.#unfinished() === null && this.#slowReads() !== null && asksForTable !== true) return;
    const [region = 0] = this.parameters.hotRegions;
    // Only I/O shows that a device of the table is gone.
    if (this.random.chance(0.3) && !this.ledger.busy.has(region)) host.submit(region, true);
    else if (this.random.chance(0.3)) this.nowMs += DAY_MS;
    else await this.operator.mend(host, this.hosts);
  }

  /** Why a mirror with direct reads does not read directly from all legs, or null. */
  #slowReads(): string | null {
    for (const { mapper, nodeId } of this.hosts) {
      const { reads } = mapper;
      if (reads === null) continue;
      if (reads.isBusy || reads.isSuspended) return `the read path of node ${nodeId} is not open`;
      const out = this.disks.find((disk) => !reads.readable.some((path) => path.disk === disk));
      if (out !== undefined) return `the read path of node ${nodeId} lacks ${out.name}`;
    }
    return null;
  }

  /** Says what an idle mirror with direct writes has not given back, or is null. */
  #stillHot(): string | null {
    if (this.parameters.hotNodeIds.length === 0) return null;
    const hot = this.hosts.find(({ mapper }) => mapper.routes?.isHot);
    if (hot !== undefined) return `an extent of node ${hot.nodeId} stays hot`;
    const isSound = this.hosts.every(({ daemon }) =>
      daemon?.running?.status().logs.every(({ needsTable }) => needsTable == null),
    );
    const dirty = this.parameters.hotRegions.filter((region) => !this.logDisk.isClean(region));
    return isSound && dirty.length > 0 ? `region ${dirty[0]} stays dirty` : null;
  }

  /** Why the mirror is not whole, or null. */
  #unfinished(): string | null {
    const { disks, logDisk, parameters } = this;
    if (logDisk.cutFor.size > 0) return 'the log device fails';
    const harm = this.#badSectors?.left ?? this.#lostCaches?.left ?? null;
    if (harm !== null) return harm;
    for (const host of this.hosts) {
      const { mapper, kernel, nodeId } = host;
      if (!mapper.isOpen) return `node ${nodeId} has no mirror`;
      if (mapper.isBusy || kernel.suspended || host.turns.isOperatorAtWork)
        return `node ${nodeId} exchanges its table`;
      const out = disks.find(
        (disk) => !disk.worksForAll || !mapper.table?.paths.some((path) => path.disk === disk),
      );
      if (out !== undefined) return `node ${nodeId} goes on without ${out.name}`;
      if (kernel.live?.inSync !== true || kernel.live.legFailure) return `node ${nodeId} is not in sync`;
      const hidesFailure = !parameters.handlesErrors && kernel.live.hash.flushFailure;
      if (hidesFailure && host.daemon?.running?.status().logs.some(({ needsTable }) => needsTable !== null))
        return `the daemon of node ${nodeId} asks for a resync`;
      if (host.hasLostState) return `node ${nodeId} has not reloaded since it lost its state`;
      if (host.distrustsLog) return `node ${nodeId} does not believe the log device`;
    }
    const stale = this.hosts[0]?.record?.devices.find(({ staleSince }) => staleSince !== null);
    if (stale !== undefined) return `${stale.name} is recorded as stale`;
    if (parameters.kind === 'core') return null;
    for (let region = 0; region < (this.hosts[0] as Host).mapper.regionCount; region++)
      if (!logDisk.isClean(region) && !parameters.hotRegions.includes(region))
        return `region ${region} stays dirty`;
    return null;
  }
}
