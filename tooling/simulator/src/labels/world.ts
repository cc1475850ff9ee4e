import type { SimulatedNetwork } from '@dmlog/cluster';
import { Coverage } from '../coverage.js';
import { BadSectors } from '../dead-legs/bad-sectors.js';
import type { Disk } from '../dead-legs/disk.js';
import { Harm } from '../dead-legs/harm.js';
import { LinkFaults } from '../dead-legs/link-faults.js';
import { LostCaches } from '../dead-legs/lost-caches.js';
import { networkOf } from '../dead-legs/network.js';
import { drawFrom } from '../drawn-crypto.js';
import { excuse } from '../excuses.js';
import { asFailure, SimulationFailure } from '../failure.js';
import { FLUSH } from '../kernel/bio.js';
import { EMPTY } from '../legs.js';
import { LogDisk } from '../log-disk.js';
import { memoryFiles } from '../memory-fs.js';
import { courseOf, type Random } from '../random.js';
import { WitnessFile } from '../system/witness-file.js';
import { lastActor, settleInNameOf, setWorldClock } from '../virtual-time.js';
import type { RunOptions, RunResult } from '../world.js';
import { LabelledDisk } from './disk.js';
import { type FaultSite, LabelFaults } from './faults.js';
import { LabelHost } from './host.js';
import { LabelLedger } from './ledger.js';
import { awaitsProof } from './missing-proof.js';
import { LabelOperator } from './operator.js';
import { describeLabelWorld, fullStepsOf, type LabelParameters, labelParametersOf } from './parameters.js';
import type { Machine } from './site.js';
import { checkUnaskedReads } from './unasked-reads.js';
import { checkUnmarkedWrites } from './unmarked-writes.js';

/** Steps for each node within which a goal must be reached after the faults (I3). */
const GOAL_STEPS_MAX = 12_000;
/** A lost request takes 15 s, in which a daemon may poll a lock. Two can follow the last fault. */
const LOST_REQUEST_STEPS = 12_000;
/** A daemon looks each 10 s, and tries a device that it could not read again after 10 s. */
const WITNESS_BACK_MS_MAX = 21_000;
const WAKE_STEPS = 2500;
/** So often, in steps, the operator looks at a mirror that is not whole after the faults. */
const OPERATOR_STEPS = 200;
/** After a day a daemon takes back a leg that failed too often. */
const DAY_MS = 86_400_000;
const SLEEP_MS_MAX = 1000;
/** Programs leave little time between two steps, so extents become hot. Now and then they rest. */
const BUSY_SLEEP_MS_MAX = 8;
const REST_MS = 4000;
const REST_CHANCE = 0.0005;
/** Reads and writes that a machine has under way. */
const BIOS_MAX = 8;
/** Chance per step that a mirror which is not there is started, and that a node which is off boots. */
const START_CHANCE = 0.05;
const BOOT_CHANCE = 0.005;
const GROWTH_CHANCE = 0.004;

/** One run of a labelled mirror, from `create` on. */
export class LabelWorld implements FaultSite {
  readonly parameters: LabelParameters;
  readonly random: Random;
  readonly coverage = new Coverage();
  readonly network: SimulatedNetwork | null;
  /** The anchor, which fails all I/O. */
  readonly logDisk = new LogDisk(0);
  readonly ledger: LabelLedger;
  readonly harm: Harm;
  readonly disks: LabelledDisk[] = [];
  readonly otherDisks: readonly LabelledDisk[];
  readonly hosts: LabelHost[] = [];
  readonly operator: LabelOperator = new LabelOperator(this);
  readonly story: RunOptions['story'];
  #calm = { serial: 0, sinceMs: 0 };
  readonly #faults = new LabelFaults(this);
  readonly #badSectors = new BadSectors(this);
  readonly #lostCaches = new LostCaches(
    this,
    (disk) => this.harm.soundWithout(disk as LabelledDisk).length > 0,
  );
  /** One for each node, and one to which the disks can move. */
  readonly #machines: Machine[];
  readonly #links: LinkFaults<LabelHost> | null;
  readonly #options: RunOptions;
  nowMs = 1000;
  stepNumber = 0;
  hasMoved = false;
  #boots = 0;
  #restUntilMs = 0;
  /** Since the last fault of a medium. A new start may put another leg first, and no read meets a bad sector. */
  #wasClosed = false;
  /** `wait_for_all`: no mirror is started while a node that has booted may be in a ring of its own. */
  #isRingForming: boolean;
  /** A node has crashed, and the network has not come to rest since. */
  #isCrashRecent = false;
  #firstRebootStep: number | null = null;
  /** Of earlier boots. */
  #requests = 0;
  #failure: SimulationFailure | null = null;

  constructor(options: RunOptions) {
    const parameters = labelParametersOf(options.seed, options.steps);
    const { clustered, nodeIds, legCount, witness } = parameters;
    const random = courseOf(options);
    this.#options = options;
    this.story = options.story;
    this.parameters = parameters;
    this.harm = new Harm(true);
    this.random = random;
    drawFrom(random.next);
    setWorldClock(() => this.nowMs);
    memoryFiles.reset();
    this.network = networkOf(parameters, random);
    this.#links = this.parameters.hasLinkFaults ? new LinkFaults<LabelHost>(this) : null;
    this.#isRingForming = clustered;
    for (const nodeId of nodeIds) this.logDisk.cutFor.add(nodeId);
    this.#machines = [...nodeIds, 0].map((id) => ({
      id: `machine${id}`,
      witnessFile: new WitnessFile(witness === 'none'),
      stateFiles: new Map(),
    }));
    this.otherDisks = witness === 'device' ? [new LabelledDisk('witness', parameters, EMPTY)] : [];
    const witnesses = () => [
      ...this.otherDisks.map(({ slots }) => slots),
      ...this.#machines.map(({ witnessFile }) => witnessFile.durable),
    ];
    this.ledger = new LabelLedger({ parameters, random, disks: this.disks, witnesses });
    for (let leg = 0; leg < legCount; leg++) this.disks.push(this.operator.newDisk());
  }

  get description(): string {
    return describeLabelWorld(this.parameters);
  }

  /** Equal for equal runs. */
  get digest(): string {
    return `${this.ledger.acknowledged.reduce((sum, value) => (sum * 31 + value) % 1e9)}-${this.nowMs.toFixed(3)}`;
  }

  get legs(): LabelledDisk[] {
    const ids = this.ledger.members[0]?.record?.legs ?? [];
    return this.disks.filter(({ label }) => label !== null && ids.includes(label.leg));
  }

  /** The first failure counts. */
  readonly fail = (error: unknown): void => {
    this.#failure ??= asFailure(error);
  };

  readonly askFence: FaultSite['askFence'] = (nodeId, answer) =>
    answer(
      (this.#links?.isFenced(nodeId) ?? !this.#hasUnfencedNode) ? null : new Error('it is not fenced yet'),
    );

  onLinkChange(): void {
    this.#isRingForming = this.network !== null;
    this.harm.serial++;
  }

  onMediaFault(disk: Disk): void {
    this.#wasClosed = false;
    this.harm.serial++;
    this.harm.hit(disk);
    this.ledger.allowRepair(disk.bad);
  }

  get #hasUnfencedNode(): boolean {
    return this.hosts.some(({ isCutOff }) => isCutOff);
  }

  boot(before: LabelHost, isMoved = false): void {
    const { nodeId, machine, kernel } = before;
    const next = isMoved ? (this.#machines.find((one) => one !== machine) as Machine) : machine;
    this.hasMoved ||= isMoved;
    this.#requests += kernel.proxy.seq;
    this.network?.crashNode(nodeId);
    this.#isCrashRecent = true;
    if (before.isCutOff) this.network?.partition([[]]);
    this.hosts[this.hosts.indexOf(before)] = new LabelHost(this, nodeId, ++this.#boots, next);
  }

  forgetOtherMachines(): void {
    for (const machine of this.#machines)
      if (this.hosts.every((host) => host.machine !== machine)) machine.witnessFile.remove();
  }

  async run(): Promise<RunResult> {
    const { parameters, hosts, coverage, random } = this;
    const { seed, only } = this.#options;
    try {
      await this.#create();
      while (this.stepNumber < parameters.steps) {
        random.begin(++this.stepNumber);
        if (only?.has(this.stepNumber) === false) continue;
        if (this.ledger.lostCache === null || !excuse('lost-cache-witness')) await this.#drawFaults();
        if (parameters.firstRegionCount !== undefined) await this.#drawGrowth();
        if (random.chance(REST_CHANCE)) this.#restUntilMs = this.nowMs + REST_MS;
        const isResting = this.nowMs < this.#restUntilMs;
        if (random.chance(parameters.load) && !isResting) this.#use(random.pick(hosts));
        const isBusy = !isResting && hosts.every(({ mapper, bios }) => mapper.isOpen && bios.size < BIOS_MAX);
        await this.#step(isBusy && this.harm.sound.length > 1 ? BUSY_SLEEP_MS_MAX : SLEEP_MS_MAX);
      }
      await this.#heal();
    } catch (error) {
      this.fail(error);
    }
    const requests = hosts.reduce((sum, { kernel }) => sum + kernel.proxy.seq, this.#requests);
    const failure = this.#failure && { step: this.stepNumber, error: this.#failure };
    return { seed, steps: this.stepNumber, requests, coverage, failure };
  }

  async #drawFaults(): Promise<void> {
    const fault = this.#faults.draw();
    if (fault !== null) await this.#faults.happen(fault);
    this.#links?.draw();
    if (this.parameters.badSectorRate > 0) this.#badSectors.draw();
    if (this.parameters.cacheLossRate > 0) this.#lostCaches.draw();
  }

  /** A region at a time. The last one is left for the time after the faults. */
  async #drawGrowth(): Promise<void> {
    const { random, hosts, parameters } = this;
    if (!random.chance(GROWTH_CHANCE)) return;
    const host = random.pick(hosts);
    await this.operator.grow(host, Math.min(host.mapper.regionCount + 1, parameters.regionCount - 1));
  }

  /** Before the first step, and without faults. */
  async #create(): Promise<void> {
    for (const [i, nodeId] of this.parameters.nodeIds.entries())
      this.hosts.push(new LabelHost(this, nodeId, ++this.#boots, this.#machines[i] as Machine));
    const host = this.hosts[0] as LabelHost;
    await this.operator.create(host);
    for (let step = 0; host.command !== null && step < GOAL_STEPS_MAX; step++) await this.#move(SLEEP_MS_MAX);
    this.harm.sawWhole([...this.disks]);
    // A file hears of the mirror at its first start.
    this.harm.isWitnessHarmed = this.parameters.witness === 'file';
  }

  #use(host: LabelHost): void {
    const { random, parameters, ledger } = this;
    if (!host.mapper.isOpen || host.bios.size >= BIOS_MAX) return;
    // Regions come into use one by one, so first writes meet faults, too.
    const used = Math.ceil(
      (parameters.hotRegions.length * (this.stepNumber + 1)) / fullStepsOf(parameters.clustered),
    );
    const region = random.pick(parameters.hotRegions.slice(0, used));
    if (random.chance(parameters.shares.reads)) host.submit(random.below(parameters.regionCount), false);
    else if (parameters.haveCaches && random.chance(parameters.shares.fsyncs)) host.submit(FLUSH, true);
    else if (!ledger.busy.has(region)) host.submit(region, true);
  }

  /** One thing happens, or time passes. */
  async #move(sleepMsMax: number): Promise<void> {
    const { random, hosts } = this;
    this.nowMs += random.next() * 2;
    lastActor.owner = null;
    const stepNetwork = (): boolean => {
      const hasMoved = this.network?.step() === true;
      this.#isRingForming &&= hasMoved;
      this.#isCrashRecent &&= hasMoved;
      return hasMoved;
    };
    if (
      (random.chance(0.5) && stepNetwork()) ||
      random.shuffled(hosts).some((host) => host.step()) ||
      stepNetwork()
    )
      await settleInNameOf(lastActor.owner, () => {});
    else
      this.nowMs = Math.max(
        this.nowMs,
        Math.min(this.nowMs + sleepMsMax, ...hosts.map(({ nextMs }) => nextMs)),
      );
    if (this.#failure !== null) throw this.#failure;
  }

  async #step(sleepMsMax = SLEEP_MS_MAX): Promise<void> {
    const { hosts, ledger } = this;
    for (const host of hosts) if (!host.mapper.isOpen) await this.#bringUp(host);
    for (const host of hosts) host.wasCutOff ||= host.isCutOff;
    if (this.#links !== null) await this.#links.step();
    if (this.#hasUnfencedNode && this.random.chance(this.parameters.fenceChance)) this.#faults.fence();
    await this.#move(sleepMsMax);
    // The others do not see such a node leave. It may have gone on in a ring that they have missed.
    this.harm.hasLostPeers ||= this.#isRingForming && hosts.some(({ isLeaving }) => isLeaving);
    this.#lostCaches.check();
    ledger.checkDisks();
    checkUnmarkedWrites(this);
    const isWriter = ({ diskIo, command, isCutOff }: LabelHost) =>
      !isCutOff && diskIo.isDaemonWriting(command);
    if (hosts.length > 1 && hosts.filter(isWriter).length > 1)
      throw new SimulationFailure('I2', 'two nodes write the copies of the log');
    for (const { mapper, nodeId, unloggedRegions, machine } of hosts) {
      if (mapper.outer !== null) ledger.checkReadPath(nodeId, mapper.reads?.readable ?? []);
      ledger.checkHotWrites(nodeId, unloggedRegions);
      if (mapper.table === null) continue;
      if (hosts.length === 1) this.harm.first = mapper.table.paths[0]?.disk ?? this.harm.first;
      mapper.table.hasSeenFault ||=
        machine.witnessFile.fails ||
        this.otherDisks.some(({ worksForAll }) => !worksForAll) ||
        mapper.table.paths.some(({ disk }) => disk?.worksForAll !== true || disk.bad.size > 0);
    }
    for (const host of hosts) checkUnaskedReads(host);
    if (hosts.length > 1) for (const host of hosts) this.#doubtPulled(host);
    if (this.stepNumber % 16 === 0 && this.#unfinished() === null) this.#sawWhole();
  }

  /** Without its state a node cannot tell which disk was pulled from its table. It may be any that the table lacks. */
  #doubtPulled({ hasLostState, mapper }: LabelHost): void {
    const held = hasLostState ? (mapper.table?.paths ?? []) : [];
    if (held.every(({ works }) => works)) return;
    for (const leg of this.harm.sound) if (!held.some(({ disk }) => disk === leg)) this.harm.hit(leg);
  }

  #sawWhole(): void {
    const { legs, ledger, hosts } = this;
    // The daemon may drop a leg that has failed under this table, even after its repair.
    const hasSeenFault = hosts.some(({ mapper }) => mapper.table?.hasSeenFault);
    const isCopyDue = (region: number): boolean => hasSeenFault && legs.every((leg) => !leg.isClean(region));
    if (!(hasSeenFault && ledger.isStateLost)) {
      ledger.checkEqual(legs, isCopyDue);
      ledger.checkEqual(legs.filter((leg) => this.harm.sound.includes(leg)));
    }
    if (ledger.faultCount === 0 || hasSeenFault || this.#isWitnessReturning()) return;
    this.story?.('the mirror is whole');
    this.coverage.saw('labelled mirror seen whole');
    ledger.faultCount = ledger.survivedCount = 0;
    ledger.isStateLost = false;
    for (const host of hosts) host.wasCutOff = false;
    this.harm.sawWhole(legs);
  }

  /** The witness device works again, and the daemon may not have looked at it since the last fault. */
  #isWitnessReturning(): boolean {
    const { harm, ledger, otherDisks, nowMs } = this;
    if (this.#calm.serial !== harm.serial) this.#calm = { serial: harm.serial, sinceMs: nowMs };
    const isUnused = ledger.members.some(({ label }) => label?.witness !== label?.witnessDevice);
    return (
      otherDisks.length > 0 &&
      harm.isWitnessHarmed &&
      isUnused &&
      nowMs < this.#calm.sinceMs + WITNESS_BACK_MS_MAX
    );
  }

  /** A machine starts its daemon and its mirror. Then it opens the mirror, and reads all of it. */
  async #bringUp(host: LabelHost): Promise<void> {
    const { mapper, kernel } = host;
    this.#wasClosed = true;
    if (this.network?.nodeState(host.nodeId) === 'down') {
      if (!this.random.chance(BOOT_CHANCE)) return;
      this.network.restartNode(host.nodeId);
      // The others have agreed on no ring without this node. It may have gone on in a ring of its own.
      this.harm.hasLostPeers ||= this.#isCrashRecent && this.hosts.some(({ mapper }) => mapper.exists);
      this.#isRingForming = true;
    }
    if (host.daemon === null) return host.startDaemon();
    if (host.daemon.running === null || host.command !== null || mapper.isBusy || host.isGoing) return;
    if (!mapper.exists && (this.#isRingForming || host.awaitsFencing)) return;
    if (kernel.live === null || mapper.lacksOuter) {
      if (this.parameters.endsBeforeDrops && this.hosts.some(({ command }) => command !== null)) return;
      if (this.random.chance(START_CHANCE)) await this.operator.up(host);
    } else if (!kernel.suspended) {
      mapper.isOpen = true;
      this.#readAll(host);
    }
  }

  #readAll(host: LabelHost): void {
    for (let region = 0; region < this.parameters.regionCount; region++) host.submit(region, false);
  }

  /** I3: with a sound and proven leg the mirror goes on by itself. After the repairs it becomes whole. */
  async #heal(): Promise<void> {
    const { hosts, harm } = this;
    const waiting = (): string | null => {
      const host = hosts.find(({ bios }) => bios.size > 0);
      return host === undefined ? null : `reads or writes of node ${host.nodeId} wait`;
    };
    this.story?.('no more faults');
    await this.#faults.startPeers();
    this.#lostCaches.repair();
    // No leg is dropped without the witness.
    if (this.ledger.lostCache !== null) this.#repairWitness();
    await this.#reach(() => this.#lostCaches.left, false);
    if (this.#badSectors.mustBeRepaired && !this.#wasClosed) {
      for (const host of hosts) this.#readAll(host);
      await this.#reach(() => this.#badSectors.left, false);
    }
    this.#badSectors.repair();
    if (harm.sound.length > 0 && !harm.isWitnessHarmed)
      await this.#reach(() => (awaitsProof(this) ? null : waiting()), false);
    this.#readExplanation();
    this.story?.('the operator repairs');
    for (const disk of this.disks) this.#faults.repair(disk);
    this.#repairWitness();
    const lost = (): string | null =>
      this.ledger.isStateLost ? 'no reload after the loss of the state' : null;
    await this.#reach(() => this.#unfinished() ?? waiting() ?? lost() ?? this.#tooShort(), true);
    // A daemon may have died before it named a failed leg that works again. The next one asks for `refresh`.
    const isCopyDue = (region: number): boolean =>
      hosts.some(asksForRefresh) && this.legs.every((leg) => !leg.isClean(region));
    this.ledger.checkEqual(this.legs, isCopyDue);
    await this.#reach(() => this.#stillDirty(), false);
  }

  /** The operator learns that no leg is proven, and takes the steps that the daemon names. */
  #readExplanation(): void {
    if (!awaitsProof(this)) return;
    this.coverage.saw('daemon waited for a leg or its witness, and said so');
    for (const disk of this.harm.sound) this.harm.hit(disk);
  }

  #repairWitness(): void {
    for (const disk of this.otherDisks) this.#faults.repair(disk);
    for (const { witnessFile } of this.#machines) witnessFile.fails = false;
  }

  /** Steps until `left` has nothing to say. */
  async #reach(left: () => string | null, withOperator: boolean): Promise<void> {
    const { length } = this.hosts;
    const stepsMax = GOAL_STEPS_MAX * length + (this.#links === null ? 0 : LOST_REQUEST_STEPS);
    for (let round = 1; left() !== null; round++) {
      // The operator may reboot late, and the repairs begin only then.
      const spent = Math.min(round, this.stepNumber - (this.#firstRebootStep ?? -1));
      if (spent > stepsMax) throw new SimulationFailure('I3', left() as string);
      this.random.begin(++this.stepNumber);
      if (withOperator && round % (OPERATOR_STEPS * length) === 0)
        await this.#help(this.random.pick(this.hosts));
      // Repeated, because there may be fewer free regions than idle kernels.
      const late = round - ((GOAL_STEPS_MAX * length) >> 1);
      if (withOperator && late >= 0 && late % WAKE_STEPS === 0) this.#wakeKernels();
      await this.#step();
    }
  }

  /** An idle kernel hears only with its next I/O that another node has ended the resync. */
  #wakeKernels(): void {
    const free = this.parameters.hotRegions.filter(
      (region) =>
        !this.ledger.busy.has(region) &&
        this.hosts.every(({ mapper }) => mapper.table === null || region < mapper.regionCount),
    );
    for (const host of this.hosts.length > 1 ? this.hosts : []) {
      const region = host.mapper.isOpen && host.kernel.live?.inSync === false ? free.pop() : undefined;
      if (region !== undefined && host.hasFullCount) host.submit(region, true);
    }
  }

  /** The operator does what no daemon can. */
  async #help(host: LabelHost): Promise<void> {
    const { random, operator, legs, ledger, parameters, harm } = this;
    const { mapper } = host;
    this.#readExplanation();
    const lacksWitness = parameters.witness === 'none' || harm.isWitnessHarmed;
    // The last complete leg is dead or was pulled, or the last copy of the log is: only a new start helps.
    const lacksSource =
      ledger.isLastCopyDead ||
      (harm.needsWord && ledger.areSourcesDead) ||
      ledger.isWitnessAhead ||
      ledger.isGroupAhead ||
      (this.hosts.every(isHaltedWithDeadLeg) && this.hosts.some(waitsForLeg)) ||
      (lacksWitness && harm.needsWord && this.hosts.some(asksForReboot)) ||
      (lacksWitness && harm.needsWord && ledger.isStateLost && lacksLocalLog(host, ledger)) ||
      this.hosts.some((one) => one.mapper.table?.paths[0]?.works === false);
    if (lacksSource && harm.sound.length === 0 && random.chance(0.2)) {
      this.#firstRebootStep ??= this.stepNumber;
      return this.#faults.powerCut(false, false);
    }
    if (!mapper.isOpen || mapper.isBusy || this.hosts.some(({ command }) => command !== null)) return;
    if (this.#tooShort() !== null && this.#unfinished() === null && random.chance(0.5))
      return operator.grow(host, parameters.regionCount);
    const [region = 0] = parameters.hotRegions;
    const dead = legs.find(({ state }) => state === 'dead');
    // A daemon without its state learns of the mirror by a request, and hot writes make none.
    if (ledger.isStateLost) host.readMirror(0);
    // Only I/O shows that a device of the table is gone.
    if (random.chance(0.2) && !ledger.busy.has(region)) host.submit(region, true);
    else if (random.chance(0.2)) this.nowMs += DAY_MS;
    else if ((dead !== undefined || legs.length < parameters.legCount) && random.chance(0.7))
      await operator.replace(host, dead ?? null);
    else if (dead === undefined && legs.length >= parameters.legCount && operator.relabelled !== null)
      await operator.remove(host, operator.relabelled);
    // With a sound leg and its witness the daemon needs no help to take the others back.
    else if (harm.sound.length === 0 || harm.isWitnessHarmed || mapper.kernel.hasInactive)
      await operator.refresh(host);
    // Only a table that has seen no fault is taken for whole.
    else if (ledger.isStateLost && !parameters.losesStateAlone && mapper.table?.hasSeenFault === true)
      await operator.refresh(host);
  }

  #tooShort(): string | null {
    const short = this.hosts.find(({ mapper }) => mapper.regionCount < this.parameters.regionCount);
    return short === undefined ? null : `the mirror of node ${short.nodeId} does not grow`;
  }

  /** Says what an idle mirror has not given back, or is null. */
  #stillDirty(): string | null {
    const { hosts, legs, parameters } = this;
    const hot = hosts.find(({ mapper }) => mapper.routes?.isHot);
    if (hot !== undefined) return `an extent of node ${hot.nodeId} stays hot`;
    const dirty = parameters.hotRegions.find((region) => legs.some((leg) => !leg.isClean(region)));
    const isSound = (): boolean =>
      hosts.every(({ daemon }) =>
        daemon?.running?.status().logs.every(({ needsTable }) => needsTable == null),
      );
    return dirty !== undefined && isSound() ? `region ${dirty} stays dirty` : null;
  }

  /** Why the mirror is not whole, or null. */
  #unfinished(): string | null {
    const { legs, ledger, parameters } = this;
    const { members } = ledger;
    if (this.#hasUnfencedNode) return 'a node is cut off';
    const mediaFault = this.#badSectors.left ?? this.#lostCaches.left;
    if (mediaFault !== null) return mediaFault;
    if (legs.length < parameters.legCount) return `the mirror has ${legs.length} legs`;
    for (const { mapper, kernel, nodeId, command, changers } of this.hosts) {
      const { reads, table } = mapper;
      if (!mapper.isOpen) return `node ${nodeId} has no mirror`;
      if (mapper.isBusy || kernel.suspended || kernel.hasInactive || command !== null)
        return `node ${nodeId} exchanges its table`;
      if (changers.some(({ dead }) => !dead)) return `the daemon of node ${nodeId} changes the legs`;
      if (kernel.live?.inSync !== true || kernel.live.legFailure) return `node ${nodeId} is not in sync`;
      for (const paths of [table?.paths ?? [], ...(reads === null ? [] : [reads.readable])]) {
        const out = legs.find((leg) => !leg.worksForAll || !paths.some(({ disk }) => disk === leg));
        if (out !== undefined) return `a table of node ${nodeId} lacks ${out.name}`;
      }
    }
    for (const leg of legs) {
      if (!members.includes(leg) || leg.label?.settled !== leg.label?.epoch)
        return `${leg.name} is no member`;
      if (leg.record?.devices.some(({ staleSince }) => staleSince !== null) !== false)
        return `${leg.name} records a stale leg`;
    }
    return null;
  }
}

const asksForRefresh = ({ daemon }: LabelHost): boolean =>
  daemon?.running?.status().logs.some(({ needsTable }) => needsTable === 'lost-writes') === true;

const asksForReboot = ({ daemon }: LabelHost): boolean =>
  daemon?.running?.status().logs.some(({ cluster }) => cluster?.refusal?.includes('reboot')) === true;

/** clusterd says that it waits for a dead leg, because the others failed earlier. md too needs force then. */
const waitsForLeg = ({ daemon }: LabelHost): boolean =>
  daemon?.running?.status().logs.some(({ cluster }) => cluster?.legTrouble != null) === true;

const isHaltedWithDeadLeg = ({ kernel, mapper }: LabelHost): boolean =>
  kernel.suspended && mapper.table?.paths.some(({ disk }) => disk?.state === 'dead') === true;

/** singled trusts no copy of the log while a leg of its table or epoch is lost, and asks for a reboot. */
const lacksLocalLog = ({ daemon, mapper }: LabelHost, { isLeavingLegDead }: LabelLedger): boolean =>
  (isLeavingLegDead || mapper.table?.paths.some(({ works, isStandIn }) => !works && !isStandIn) === true) &&
  daemon?.running?.status().logs.some((log) => log.cluster === undefined && log.deviceStatus === 'D') ===
    true;
