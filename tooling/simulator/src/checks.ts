import { ClusteredLog, type Member, type Replica, type ReplicatedState } from '@dmlog/cluster';
import { Presence } from '@dmlog/cluster/internal';
import { CoreLog, type DirtyLog } from '@dmlog/log';
import { Agreement } from './agreement.js';
import { Constancy } from './constancy.js';
import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import { excuse } from './excuses.js';
import { SimulationFailure } from './failure.js';
import { Glances } from './glances.js';
import { BLOCKS, type Legs } from './legs.js';
import type { LogDisk } from './log-disk.js';
import { LostWrites } from './lost-writes.js';
import { NewLeg } from './new-leg.js';
import { Outcasts } from './outcasts.js';
import type { VolumeParameters } from './parameters.js';
import type { Random } from './random.js';
import type { Volume } from './volume.js';

/** One less than a power of two: so many steps lie between two looks at everything. */
const VERIFIED_EVERY = 1023;

const NO_LOGS: readonly DirtyLog[] = [];
const NO_MEMBERS: readonly Member[] = [];

/** The invariants that hold after every step; each throws a {@link SimulationFailure}. */
export class Checks {
  readonly #volume: Volume<Device>;
  readonly #parameters: VolumeParameters;
  readonly #machines: readonly Device[];
  readonly #legs: Legs;
  readonly #disk: LogDisk | null;
  readonly #coverage: Coverage;
  /** Null on one machine. */
  readonly outcasts: Outcasts | null;
  readonly lostWrites: LostWrites;
  readonly newLeg: NewLeg;
  readonly #glances: Glances;
  #legsVersion = -1;
  #diskVersion = -1;
  /** Regions that are clean on the log device though they are suspect, and were excused: looked at again. */
  readonly #excused = new Set<number>();
  /** By node: its replicas, as long as its logs are these. */
  readonly #replicas: { logs: readonly DirtyLog[]; replicas: readonly Replica[] }[] = [];
  /** By node: the one member of its replicas, in a list. */
  readonly #alone: (readonly [Member] | undefined)[] = [];
  readonly #agreement: Agreement;
  readonly #constancy: Constancy | null;
  #changedSinceDirty = true;

  /** `isGentle`: nothing may fall out of sync. */
  constructor(volume: Volume<Device>, machines: readonly Device[], coverage: Coverage, isGentle: boolean) {
    const { parameters, legs, disk } = volume;
    this.#volume = volume;
    this.#parameters = parameters;
    this.#machines = machines;
    this.#legs = legs;
    this.#disk = disk;
    this.#coverage = coverage;
    const membersOf = (machine: Device) => this.#membersOf(machine);
    this.lostWrites = new LostWrites(legs, machines, coverage, (region) =>
      machines.some(
        (one) =>
          membersOf(one).some(({ state }) => state !== null && this.#isSuspect(state, region)) ||
          this.replicasOf(one).some(
            ({ mayHaveLostWrites, state }) =>
              mayHaveLostWrites && state?.nodes.get(one.nodeId)?.marks.get(region) === true,
          ),
      ),
    );
    this.newLeg = new NewLeg(legs, machines);
    this.outcasts = parameters.clustered
      ? new Outcasts(legs, disk, coverage, () => machines, membersOf)
      : null;
    const replicasOf = (machine: Device) => this.replicasOf(machine);
    this.#glances = new Glances(machines, replicasOf);
    this.#agreement = new Agreement(machines, replicasOf);
    const logsOf = (machine: Device) => this.logsOf(machine);
    this.#constancy = isGentle ? new Constancy(machines, logsOf, replicasOf, disk) : null;
  }

  /** Or it will be, as soon as the group hears that the node with its mark has died. */
  #isSuspect({ suspect, nodes }: ReplicatedState, region: number): boolean {
    const hasDiedWithMark = ({ nodeId, bootId, off }: Device): boolean => {
      const known = nodes.get(nodeId);
      return known?.marks.get(region) === true && (off || known.bootId !== bootId);
    };
    return suspect.get(region) || this.#machines.some(hasDiedWithMark);
  }

  /** `happened`: something did; else only time went on. True where members have changed. */
  afterStep(step: number, random: Random, happened: boolean): boolean {
    const { clustered, regionCount } = this.#parameters;
    const disk = this.#disk;
    const legsChanged = this.#legs.version !== this.#legsVersion;
    if (disk !== null) {
      if (this.newLeg.look() || disk.version !== this.#diskVersion)
        this.#dirtyOnDisk(disk, this.#legs.suspects);
      else if (legsChanged) this.#dirtyOnDisk(disk, this.#legs.judged);
    }
    this.#changedSinceDirty ||= happened;
    if (disk === null && (legsChanged || ((step & 3) === 0 && this.#changedSinceDirty))) {
      this.#changedSinceDirty = false;
      this.#dirtyInMemory();
    }
    const looks = clustered && happened;
    const membersChanged = looks && this.#glances.look();
    if (happened && (membersChanged || this.outcasts?.isWaiting === true)) this.outcasts?.afterStep();
    if (membersChanged) this.#agreement.look();
    if (this.#agreement.ringCount > 1) this.#coverage.saw('two rings at once');
    if ((step & 7) === 0) this.#peek(random);
    if (happened) this.#constancy?.look(clustered);
    if ((step & (regionCount > 256 ? 511 : 31)) === 0) this.stateMachines();
    if ((step & VERIFIED_EVERY) === 0) this.#verify(looks);
    this.#legsVersion = this.#legs.version;
    this.#legs.forgetJudged();
    this.#diskVersion = disk?.version ?? 0;
    return membersChanged;
  }

  /** That what is looked at after a step leaves nothing out. `looked`: at members, in this one. */
  #verify(looked: boolean): void {
    this.#legs.verify();
    if (looked) this.#glances.verify();
    const disk = this.#disk;
    if (disk === null) return;
    for (const region of this.#legs.suspects) {
      if (!disk.isClean(region) || this.#excused.has(region)) continue;
      throw new SimulationFailure('I1', `region ${region} is clean on the log device, which nobody saw`, {
        region,
      });
    }
  }

  /** Logs that this machine's daemon serves. */
  logsOf({ daemon }: Device): readonly DirtyLog[] {
    return daemon?.servedLogs(this.#parameters.uuid) ?? NO_LOGS;
  }

  replicasOf(machine: Device): readonly Replica[] {
    const logs = this.logsOf(machine);
    const known = this.#replicas[machine.nodeId];
    if (known?.logs === logs) return known.replicas;
    const replicas = [...new Set(logs.flatMap((log) => (log instanceof ClusteredLog ? [log.replica] : [])))];
    this.#replicas[machine.nodeId] = { logs, replicas };
    return replicas;
  }

  /** Asked for after each step: mostly there is one, and a list of it was made already. */
  #membersOf(machine: Device): readonly Member[] {
    const [replica, another] = this.replicasOf(machine);
    if (another !== undefined)
      return this.replicasOf(machine).flatMap(({ member }) => (member === null ? [] : [member]));
    const member = replica?.member ?? null;
    if (member === null) return NO_MEMBERS;
    const known = this.#alone[machine.nodeId];
    if (known !== undefined && known[0] === member) return known;
    const list = [member] as const;
    this.#alone[machine.nodeId] = list;
    return list;
  }

  /** Can put changes in order and answer. */
  isOperational(machine: Device): boolean {
    return this.replicasOf(machine).some(({ operational, mirror }) => operational && mirror === 'live');
  }

  /** Whenever legs differ in a region, or could after a cut of the power, it is dirty on the medium. */
  #dirtyOnDisk(disk: LogDisk, regions: Iterable<number>): void {
    for (const region of regions) this.#isDirtyOnDisk(disk, region);
    if (this.#excused.size > 0) for (const region of this.#excused) this.#isDirtyOnDisk(disk, region);
  }

  #isDirtyOnDisk(disk: LogDisk, region: number): void {
    if (!this.#legs.suspects.has(region) || !disk.isClean(region)) this.#excused.delete(region);
    else if (this.mayBeUnknown(region)) this.#excused.add(region);
    else {
      const how = this.#legs.differ(region) ? 'differs between the legs' : 'may be lost on one leg';
      throw new SimulationFailure('I1', `region ${region} ${how}, and is clean on the log device`, {
        region,
      });
    }
  }

  /** The region may be clean on the log device though its legs differ. */
  mayBeUnknown(region: number): boolean {
    return (this.newLeg.isUnseen && excuse('exchanged-disk')) || this.outcasts?.mayBeUnknown(region) === true;
  }

  /** … dirty for a survivor: a core log has nothing else. */
  #dirtyInMemory(): void {
    const { differing } = this.#legs;
    if (differing.size === 0) return;
    const knows = this.#parameters.clustered ? this.#membersThatKnow() : this.#localLog();
    if (knows === null) return;
    for (const region of differing) {
      if (knows(region) || this.outcasts?.mayBeUnknown(region)) continue;
      const what = `region ${region} differs between the legs, and nobody knows${this.#whatMembersSay(region)}`;
      throw new SimulationFailure('I1', what, { region });
    }
  }

  #whatMembersSay(region: number): string {
    const said = this.#machines.flatMap((machine) =>
      this.replicasOf(machine).map(({ member, mirror }) => {
        if (member === null) return `node ${machine.nodeId} is in no group`;
        const { phase, agreedRing, quorate, state } = member;
        const bit = state === null ? 'without state' : isCleanIn(state, region) ? 'clean' : 'dirty';
        return `node ${machine.nodeId} ${phase} ${mirror} agreed on ring ${agreedRing.nodeId}.${agreedRing.seq} ${quorate ? 'quorate ' : ''}at ${state?.position}: ${bit}`;
      }),
    );
    return said.length === 0 ? '' : ` (${said.join('; ')})`;
  }

  #localLog(): ((region: number) => boolean) | null {
    const { daemon, kernel } = this.#machines[0] as Device;
    const log = kernel.live === null ? null : (daemon?.logOf(kernel.live.log.identity.luid) ?? null);
    return log instanceof CoreLog && log.state === 'live'
      ? (region) => region >= log.regionCount || !log.isClean(region)
      : null;
  }

  #membersThatKnow(): ((region: number) => boolean) | null {
    let newest = 0;
    const members: Member[] = [];
    const inGroup = new Set<Member>();
    for (const machine of this.#machines) {
      for (const { member } of this.replicasOf(machine)) {
        // A member that discusses with others whose state to take still has its own.
        if (member === null || member.state === null || member.phase === 'joining') continue;
        newest = Math.max(newest, member.agreedRing.seq);
        members.push(member);
        // Who hands over has left it, and its successor has not come yet.
        if (machine.daemon?.isInGroupAs(member.self) === true) inGroup.add(member);
      }
    }
    const authorities = members.filter(({ agreedRing }) => agreedRing.seq === newest);
    // It is open whose state goes on, and no kernel is told anything. The members may have to doubt all of
    // it.
    if (authorities.every(({ phase }) => phase === 'introducing')) return null;
    // If a mark is known to one member only, it may die with that. So if several take part, a second one must
    // know it. That may be one whose daemon has died or hands over: the next daemon will find what it knew.
    const isComing = (one: Device) =>
      !one.off && !one.machine.knowledgeLost && !this.#membersOf(one).some((member) => inGroup.has(member));
    // That daemon may have gone on alone while the others were handing over.
    const isUnseen = (one: Device) =>
      isComing(one) && one.kernel.live !== null && this.#membersOf(one).length === 0;
    // A joiner of a later ring waits for that daemon's snapshot.
    const isOvertaken = this.#machines.some((one) =>
      this.#membersOf(one).some(({ agreedRing }) => agreedRing.seq > newest),
    );
    const hasAuthority = !isOvertaken && authorities.some((one) => inGroup.has(one));
    if (!hasAuthority && this.#machines.some(isUnseen)) return null;
    const takePart = authorities.filter((one) => one.operational && inGroup.has(one)).length;
    const needed = takePart > 1 && !this.#machines.some(isComing) ? 2 : 1;
    // A node that is cut off brings its own marks along when it is back (rule: marks belong to nodes).
    const others = members.filter((member) => !authorities.includes(member));
    return (region) => {
      let known = 0;
      for (const { state } of authorities)
        if (state !== null && !isCleanIn(state, region) && ++known >= needed) return true;
      for (const { self, state } of others)
        if (state === null || region >= state.regionCount) continue;
        else if (state.nodes.get(self.nodeId)?.marks.get(region) === true) return true;
      return false;
    };
  }

  /** I4 for reads that no program makes: what would one return now? */
  #peek(random: Random): void {
    const legs = this.#legs;
    const region = random.pick(this.#parameters.hotRegions);
    if (region >= this.#volume.regionsInUse || legs.busy.has(region) || legs.failed[0] || legs.failed[1])
      return;
    for (const machine of this.#machines) {
      const { live, suspended } = machine.kernel;
      if (live === null || suspended || live.legFailure || region >= live.log.regionCount) continue;
      const anyLeg = live.opinion(region) ?? this.#wouldSayInSync(machine, region);
      if (anyLeg === null) continue;
      for (const leg of anyLeg ? [0, 1] : [live.defaultLeg]) {
        for (let block = region * BLOCKS; block < (region + 1) * BLOCKS; block++) {
          const floor = legs.acknowledged[block] as number;
          if (legs.read(leg, block) >= floor || this.mayReadOld(machine, region)) continue;
          const what = `a read of region ${region} from leg ${leg} would return write ${legs.read(leg, block)}, but ${floor} was acknowledged`;
          throw new SimulationFailure('I4', what, { node: machine.nodeId, region });
        }
      }
    }
  }

  /** Nothing is promised of what the machine reads of the region: see {@link Outcasts}. */
  mayReadOld(machine: Device, region: number): boolean {
    const { outcasts } = this;
    if (this.newLeg.isUnseen && excuse('exchanged-disk')) return true;
    if (this.lostWrites.mayBeRead(region) && excuse('lost-cache-read')) return true;
    if (outcasts === null) return false;
    return (
      (outcasts.isUnheard(machine) && excuse('unfenced-read')) ||
      (outcasts.mayBeOld(region) && excuse('unfenced-write')) ||
      (outcasts.missed.may(machine, region) && excuse('missed-write')) ||
      (outcasts.letThrough.mayMiss(machine, region) && excuse('released-write'))
    );
  }

  #wouldSayInSync(machine: Device, region: number): boolean | null {
    for (const replica of this.replicasOf(machine)) {
      if (replica.operational && replica.mirror === 'live' && region < replica.parameters.regionCount)
        return replica.isInSync(region);
    }
    return null;
  }

  stateMachines(): void {
    for (const machine of this.#machines) {
      for (const log of this.logsOf(machine)) {
        // An image was read, and is not believed yet.
        if (log.state === 'resuming') continue;
        try {
          log.checkInvariants();
        } catch (cause) {
          const message = cause instanceof Error ? cause.message : String(cause);
          const what = `${this.#parameters.uuid}: ${message}`;
          throw new SimulationFailure('state', what, { node: machine.nodeId }, { cause });
        }
      }
    }
  }

  /** What keeps a run from its end, or null. */
  unfinished(): string | null {
    const { clustered } = this.#parameters;
    // A mirror of a machine that never comes back.
    if (this.#machines.every(({ off }) => off)) return null;
    for (const machine of this.#machines) {
      const { kernel, nodeId } = machine;
      if (machine.off) continue;
      const about = `node ${nodeId}`;
      if (kernel.live === null || kernel.suspended) return `${about}: its mirror is not live`;
      if (!machine.isQuiet) return `${about}: not quiet (${kernel.describe()})`;
      const log = machine.daemon?.logOf(kernel.live.log.identity.luid) ?? null;
      if (log?.state !== 'live') return `${about}: its daemon serves no live log`;
      if (kernel.live.log.regionCount !== this.#volume.regionCount)
        return `${about}: its mirror has another length`;
      const { inSyncCount, regionCount } = log.summary();
      if (inSyncCount !== regionCount)
        return `${about}: ${inSyncCount} of ${regionCount} regions are in sync`;
      if (kernel.live.logFailure || kernel.live.legFailure) return `${about}: its kernel remembers a failure`;
    }
    if (!this.#legs.areEqualUpTo(this.#volume.regionCount)) return 'the legs differ';
    return clustered ? this.#clusterUnfinished() : null;
  }

  #clusterUnfinished(): string | null {
    const positions = new Set<number>();
    for (const machine of this.#machines) {
      if (machine.off) continue;
      const [replica] = this.replicasOf(machine).filter(({ mirror }) => mirror === 'live');
      const { state } = replica ?? {};
      if (state == null) return `node ${machine.nodeId} does not take part`;
      if (state.needReload.size > 0) return `nodes ${[...state.needReload]} have to be reloaded`;
      const absent = [...state.nodes.values()].filter(({ presence }) => presence !== Presence.LIVE);
      if (absent.length > 0) return `node ${absent[0]?.nodeId} is not live for node ${machine.nodeId}`;
      positions.add(state.position);
    }
    return positions.size > 1 ? `members are at positions ${[...positions]}` : null;
  }
}

/** What lies behind a mirror's end is not its log's. */
function isCleanIn(state: ReplicatedState, region: number): boolean {
  return region < state.regionCount && state.clean.get(region);
}
