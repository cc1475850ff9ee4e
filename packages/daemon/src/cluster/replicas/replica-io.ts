import type { ClusterEffects, KeptReplica, Replica, ReplicatedState } from '@dmlog/cluster';
import { type NodeState, Presence } from '@dmlog/cluster/internal';
import { readImageRecord } from '@dmlog/log';
import { withoutNosync } from '@dmlog/log/internal';
import { Errno } from '@dmlog/protocol';
import type { DeviceIo, ImageRead, ImageRuns } from '../../logs/device-io.js';
import { InterruptedFlush, type LogRegions } from '../../logs/interrupted-flush.js';
import { ClearChecks } from './clear-checks.js';
import type { HostedLog } from './parts.js';

/** A node that holds more marks beyond the written regions has lost its state, and has marked all regions. */
const FIRST_MARKS_MAX = 4096;

interface ReplicaIoInit {
  readonly replica: Replica;
  readonly kept: KeptReplica | null;
  readonly io: DeviceIo;
  readonly allocateImage: (bytes: number) => Uint8Array;
  /** The table whose devices are in use. */
  readonly table: () => HostedLog | null;
  /** Runs a step of the replica, and performs its effects. */
  readonly step: (run: (effects: ClusterEffects) => void) => void;
  /** Runs a step in which only time passes. */
  readonly wake: () => void;
  /** Null: the subject of an image is taken as it is found. */
  readonly judge: (image: Uint8Array) => NonNullable<ImageRead['judge']> | null;
  /** The log line for an image that cannot be read. */
  readonly cannotRead: string;
}

/** Starts the device I/O that a replica asks for, and gives each result to the replica as a step. */
export class ReplicaIo {
  readonly #init: ReplicaIoInit;
  /** Memory for the image. It is allocated early: nothing large may be allocated while mirrors wait. */
  readonly #image: Uint8Array | null;
  /** Null for a core log, which flushes no legs. */
  readonly #checks: ClearChecks | null;
  #hasFoundLostState = false;
  #hasFoundFailedFlush = false;

  constructor(init: ReplicaIoInit) {
    const { replica, io, wake } = init;
    const { image } = replica;
    this.#init = init;
    replica.controls.writtenOnImage = () =>
      init.table()?.store?.labelled?.lastWritten?.(replica.parameters.regionCount) ?? null;
    this.#image = image === null ? null : init.allocateImage(image.imageBytes);
    this.#checks =
      image &&
      new ClearChecks({
        replica,
        former: init.kept?.history ?? null,
        onNodeLost: () => io.whenServing(() => io.interrupted?.suspect()),
        check: (done, isForOthers) => this.#check(done, isForOthers),
        wake: () => io.whenServing(wake),
      });
  }

  /** Call it after each step of the replica. */
  afterStep(): void {
    this.#findLostState();
    this.#findFailedFlush();
    this.#checks?.afterStep();
  }

  /**
   * A daemon that lost its state cannot know whether a leg has failed a flush. The other nodes have kept all
   * marks since the last daemon left, so the group's dirty regions cover what such a leg can lack.
   */
  #findLostState(): void {
    const { replica, io, kept } = this.#init;
    const { member } = replica;
    const state = member?.phase === 'joining' ? member.state : replica.state;
    if (this.#hasFoundLostState || member === null || state === null) return;
    const hasLeft = state.nodes.get(member.self.nodeId)?.presence === Presence.ABSENT;
    if (!replica.isReturning && !(hasLeft && kept?.history == null)) return;
    this.#hasFoundLostState = true;
    io.interrupted?.suspectDirty(regionsOf(state));
    this.#checks?.coverLostState();
  }

  /**
   * The event of a failed FLUSH hides that of a leg which has failed an fsync. This node's own regions stay dirty, but
   * the leg may have lost what other nodes wrote.
   */
  #findFailedFlush(): void {
    const { replica, io } = this.#init;
    if (replica.hasFailedFlush === this.#hasFoundFailedFlush || replica.state === null) return;
    this.#hasFoundFailedFlush = replica.hasFailedFlush;
    // After lost writes this node has marked those regions, so a comparison would add nothing.
    if (replica.hasFailedFlush && !replica.mayHaveLostWrites && replica.state.nodes.size > 1)
      io.interrupted?.suspectDirty(regionsOf(replica.state));
  }

  write(): void {
    const { replica, io } = this.#init;
    io.write(
      () => this.#runs(),
      (errno) => this.#imageIoEnded((effects) => replica.written(errno, effects)),
    );
  }

  #imageIoEnded(report: Parameters<ReplicaIoInit['step']>[0]): void {
    const { replica, step, table } = this.#init;
    if (replica.image !== null) replica.image.isAheadOfLeg = table()?.store?.labelled?.isAheadOfLeg === true;
    step(report);
  }

  #runs(): ImageRuns | null {
    const { image, parameters } = this.#init.replica;
    const buffer = image?.buffer ?? null;
    if (buffer === null || parameters.labelled !== true) return buffer;
    if (this.#hasMarkedAll) return buffer;
    return {
      image: buffer.image,
      runs: buffer.runs,
      runCount: buffer.runCount,
      marksInWrite: this.#isInSync,
    };
  }

  readonly #isInSync = (region: number): boolean => {
    const { state } = this.#init.replica;
    return state?.inSync.get(region) === true && !state.suspect.get(region);
  };

  /** Writes would wait for hours if each of those regions were copied as for a first write. */
  get #hasMarkedAll(): boolean {
    const { replica, table } = this.#init;
    const { state, parameters } = replica;
    if (state === null || state.needReload.size === 0) return false;
    const marks = Math.max(...[...state.needReload].map((id) => state.nodes.get(id)?.marks.count ?? 0));
    if (marks <= FIRST_MARKS_MAX) return false;
    const unwritten =
      table()?.store?.labelled?.unwritten(parameters.regionCount)?.count ?? parameters.regionCount;
    return marks > parameters.regionCount - unwritten + FIRST_MARKS_MAX;
  }

  readImage(): void {
    const { replica, kept, io, table, cannotRead } = this.#init;
    const image = this.#image as Uint8Array;
    // The founder could not record the legs. A log that was taken over from an older daemon stays as it is.
    const hasBegunHere = (): boolean =>
      replica.mirror === 'resuming' || (replica.mirror === 'live' && kept?.wasLive !== true);
    const isUnnamed = (): boolean =>
      replica.image?.isFounding === false && hasBegunHere() && readImageRecord(image) === null;
    const read: ImageRead = {
      cannotRead,
      judge: this.#init.judge(image),
      subjectOf: () => {
        const parameters = replica.wantsSubject || isUnnamed() ? (table()?.log.parameters ?? null) : null;
        return parameters !== null && replica.isReturning ? withoutNosync(parameters) : parameters;
      },
    };
    io.read(image, read, (errno, subject) =>
      this.#imageIoEnded((effects) =>
        replica.imageRead(image, subject?.keepsRecord === true ? Errno.EIO : errno, effects, subject),
      ),
    );
  }

  flushLegs(): void {
    const { replica, io, step } = this.#init;
    const end = (isFlushed: boolean, mayHaveLost = false): void =>
      io.whenServing(() => step((effects) => replica.legsFlushed(isFlushed, effects, mayHaveLost)));
    io.flushLegs((outcome) => {
      // Other nodes do not wait for a suspended one, so it cannot finish its check later.
      const isUnchecked = outcome === 'missed' || io.owesComparison;
      if (replica.mirror === 'suspending' && isUnchecked) return end(false, true);
      const givesUpMarks = outcome === 'flushed' && replica.hasMarks && !replica.mayHaveLostWrites;
      if (givesUpMarks && this.#checks !== null) this.#checks.ask(end);
      else end(outcome === 'flushed', outcome === 'lost');
    });
  }

  #check(done: (isChecked: boolean) => void, isForOthers: boolean): void {
    const { replica, io, step } = this.#init;
    const hasNoIo = replica.mirror === 'suspended' || (replica.mirror === 'resuming' && !replica.isReturning);
    // Only this node knows that the legs have to be compared, so the others must wait for its table.
    if (hasNoIo)
      return void setImmediate(() => done(replica.mirror === 'suspended' || io.interrupted?.wasOwn !== true));
    const { hasFailedFlush } = replica;
    io.checkLegs((outcome) => {
      // The kernel counts one event for a leg, however often that leg fails.
      const hasFailed = outcome === 'lost' || replica.mayHaveLostWrites;
      if (hasFailed) step((effects) => replica.legsSeen(true, effects));
      done(hasFailed || (outcome !== 'missed' && replica.hasFailedFlush === hasFailedFlush));
    }, isForOthers);
  }

  /**
   * Checks for a failed fsync of this node's kernel. An older daemon gives up its marks without asking for
   * that.
   */
  checkEvents(): void {
    const { replica, io, step, table } = this.#init;
    const asked = table();
    io.checkEvents((failure) => {
      if (table() !== asked) return;
      if (failure !== null && !replica.mayHaveLostWrites) io.logLostWrites(failure);
      step((effects) => replica.legsSeen(failure !== null, effects));
    });
  }
}

/** The other nodes keep their marks until this one has checked, so the shared state has all suspects. */
export function interruptedFlushOf(
  replica: Replica,
  kept: KeptReplica | null,
  uuid: string,
): InterruptedFlush {
  const regions = (ofAllNodes: boolean) => {
    const { state, member } = replica;
    const own = ofAllNodes ? undefined : state?.nodes.get(member?.self.nodeId ?? 0);
    return state && { ...regionsOf(state, own), copied: replica.recovery.recovered };
  };
  const { parameters } = replica;
  return new InterruptedFlush({ uuid, parameters, kept: kept ?? { isFlushUnconfirmed: false }, regions });
}

/** With `own`, the regions that only other nodes wrote are left out. */
function regionsOf({ inSync, clean, suspect, nodes }: ReplicatedState, own?: NodeState): LogRegions {
  const leased = own?.leases ?? [...nodes.values()].flatMap(({ leases }) => leases);
  return { inSync, clean, suspect, marks: own?.marks, leased };
}
