import { randomInt } from 'node:crypto';
import { ClusterEffects, type ClusteredLog, type KeptReplica, Replica } from '@dmlog/cluster';
import { doubtRegions, type NodeState, Presence } from '@dmlog/cluster/internal';
import { type Effects, type ImageRecord, type LogParameters, ReplyKind } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { MapperDevice } from '../../devices/mapper-control.js';
import type { LabelledLegs, LogDevices } from '../../devices/opened-store.js';
import { mirrorOf } from '../../devices/opened-store.js';
import { readStoredRecord } from '../../devices/stored-record.js';
import { DeviceIo } from '../../logs/device-io.js';
import { Unanswered } from '../../requests/pending-requests.js';
import { sharedRecord } from '../../state/runtime-state.js';
import type { FenceGate } from '../fencing/gate.js';
import type { LegCoordinator } from '../legs/leg-coordinator.js';
import { SharedEpoch } from '../legs/shared-epoch.js';
import { SharedCopies } from '../log-device-failover/shared-copies.js';
import type { SharedStandby } from '../log-device-failover/standby.js';
import { CopyClaims } from '../resync/copy-claims.js';
import { DepartedNodes } from './departed-nodes.js';
import { GroupConnection } from './group-connection.js';
import { JoinTimes } from './join-times.js';
import { judgeFounder } from './judge-founder.js';
import { HEAD_BYTES_MAX, OtherWriterCheck } from './other-writer-check.js';
import type { ClusterParts, HostedLog } from './parts.js';
import { interruptedFlushOf, ReplicaIo } from './replica-io.js';
import { ReplicaWarnings } from './replica-warnings.js';
import { UnknownKernels } from './unknown-kernels.js';

/** Nonces are u32; 0 is left out. */
const NONCE_END = 2 ** 32;

const UNREADABLE_DEVICE =
  'log device cannot be read: what only it knows of is taken to be out of sync, and is copied; repair the device, then reload the tables';
const UNREADABLE_COPIES =
  'no current copy of the log can be read, so writes wait: repair the leg that failed last. If it is lost for good, reboot the nodes whose I/O waits, and run dmlogctl up --force';

/**
 * Runs this node's replica of a clustered log. It performs the replica's effects, passes the group's events
 * to it, and sends its messages.
 *
 * Messages that a request causes are sent at once. Those that a batch of the group's messages causes are sent
 * together, after the batch.
 */
export class ReplicaHost {
  readonly uuid: string;
  readonly replica: Replica;
  readonly deviceNumber: string | null;
  readonly #parts: ClusterParts;
  readonly connection: GroupConnection;
  /** Null: fencing is off. */
  readonly fence: FenceGate | null;
  /** Null without the node group. */
  readonly kernels: UnknownKernels | null = null;
  /** Null: the legs are left to the operator. */
  readonly coordinator: LegCoordinator | null;
  /** Null: a failed log device is left to the operator. */
  readonly standby: SharedStandby | null;
  readonly claims: CopyClaims;
  readonly times = new JoinTimes();
  /** See {@link judgeFounder}. Null while this node takes part. */
  doubt: string | null = null;
  stoppedStart: ImageSubject | null = null;
  /** The live table was in use before this daemon, which knows neither its marks nor its events. */
  hasLostState = false;
  readonly #logs = new Set<HostedLog>();
  readonly #effects = new ClusterEffects();
  readonly #departed: DepartedNodes | null;
  readonly #otherWriter: OtherWriterCheck | null;
  #current: HostedLog | null = null;
  #head: Uint8Array | null = null;
  #sendingSoon = false;
  readonly #unanswered: Unanswered;
  /** While it is paused for a hand-over, messages of the group are still applied. */
  readonly io: DeviceIo;
  readonly #replicaIo: ReplicaIo;
  #hasSuccessor = false;
  readonly #copies: SharedCopies | null;
  readonly #epoch: SharedEpoch | null = null;
  #closed = false;
  #lastTickMs = -1;
  readonly #warnings: ReplicaWarnings;

  constructor(init: {
    uuid: string;
    parameters: LogParameters;
    deviceNumber: string | null;
    blockBytes: number;
    parts: ClusterParts;
    /** Absent: the legs have no labels. */
    labelled?: LabelledLegs | undefined;
    devices?: LogDevices | undefined;
    /** The runtime state. Null: there is none. */
    kept?: KeptReplica | null;
    /** By group name: resolves when this process has left the group. */
    groupExits: Map<string, Promise<void>>;
  }) {
    const { parts, parameters, blockBytes, deviceNumber, kept = null } = init;
    const { bootId, lazyClear } = parts;
    this.uuid = init.uuid;
    this.deviceNumber = deviceNumber;
    this.#parts = parts;
    this.#unanswered = new Unanswered(parts.again);
    this.connection = new GroupConnection({ ...parts, uuid: init.uuid, groupExits: init.groupExits });
    this.replica = new Replica({
      parameters,
      bootId,
      lazyClear: lazyClear(),
      blockBytes,
      deviceNumber,
      kept,
    });
    const { image } = this.replica;
    this.io = new DeviceIo({
      uuid: init.uuid,
      device: deviceNumber,
      table: () => this.#current,
      knowsOfLoss: () => this.replica.mayHaveLostWrites,
      hasFailover: () => this.coordinator?.isOn === true,
      onFailedFlush: (failure) => this.coordinator?.flushFailed(failure),
      interrupted: image && interruptedFlushOf(this.replica, kept, init.uuid),
      checkHotWrites: () => (this.#current?.hot === undefined ? null : parts.checkHotWrites(init.uuid)),
      cannotWrite:
        'log device cannot be written: unless all nodes agree to go on without it, their kernels are told so at every FLUSH that needs it; repair the device, then reload the tables',
      afterLoss: () =>
        `What was written since the last good flush stays dirty until this node's table was reloaded, and is copied then. Repair the leg, then: dmlogctl refresh ${init.uuid}`,
      logger: parts.logger,
    });
    this.#replicaIo = new ReplicaIo({
      replica: this.replica,
      kept,
      io: this.io,
      allocateImage: parts.allocateImage,
      table: () => this.#current,
      step: (run) => this.step(run),
      wake: () => this.wake(),
      judge: (read) => judgeFounder(this, read, parts),
      cannotRead: init.labelled === undefined ? UNREADABLE_DEVICE : UNREADABLE_COPIES,
    });
    this.#otherWriter = image === null ? null : new OtherWriterCheck(parts.allocateImage, image.imageBytes);
    this.#warnings = new ReplicaWarnings(init.uuid, parts.logger);
    this.fence = parts.fencing?.gateOf(this) ?? null;
    this.#departed =
      parts.nodeGroup && new DepartedNodes({ host: this, group: parts.nodeGroup, logger: parts.logger });
    this.coordinator = deviceNumber === null ? null : parts.coordinatorOf(this, deviceNumber, init.labelled);
    if (parts.nodeGroup !== null)
      this.kernels = new UnknownKernels({
        host: this,
        group: parts.nodeGroup,
        fence: this.fence,
        kept: sharedRecord(parts.state, init.uuid, 'kernels'),
        logger: parts.logger,
      });
    this.claims = new CopyClaims({
      replica: this.replica,
      kept: sharedRecord(parts.state, init.uuid, 'claims'),
      unfenced: () => this.fence?.unfenced ?? [],
      hasLostState: () => this.hasLostState,
    });
    this.#copies = init.devices === undefined ? null : new SharedCopies(this, init.devices);
    if (init.labelled !== undefined) {
      this.#epoch = new SharedEpoch(
        this,
        sharedRecord(parts.state, init.uuid, 'epoch'),
        kept?.history != null ||
          this.coordinator?.isHalted === true ||
          this.coordinator?.growth.isUnderWay === true,
      );
      init.labelled.shareEpochs?.(this.#epoch, false);
    }
    // The copies on the legs need no log in memory to stand in for them.
    this.standby =
      deviceNumber === null || init.labelled !== undefined
        ? null
        : parts.standbyOf(this, this.coordinator, deviceNumber);
  }

  get logCount(): number {
    return this.#logs.size;
  }

  get tables(): HostedLog[] {
    return [...this.#logs];
  }

  /** The table whose devices are in use. */
  get table(): HostedLog | null {
    return this.#current;
  }

  get hasDirectReads(): boolean {
    return this.#current?.reads !== undefined;
  }

  /** Some requests wait to be repeated once the replica can answer. */
  get hasUnanswered(): boolean {
    return !this.#unanswered.isEmpty;
  }

  /**
   * Sets whether another replica of this log exists, with another geometry or device. That replica may take
   * over the membership when the mirror is suspended.
   */
  setHasSuccessor(there: boolean): void {
    this.#hasSuccessor = there;
    this.#afterStep();
  }

  add(log: HostedLog): void {
    this.#logs.add(log);
    this.#current ??= log;
  }

  /**
   * The table is being resumed: its devices are used from now on. `reconnected`: its kernel has used the log
   * before and marked regions that this daemon does not know.
   */
  use(log: HostedLog, reconnected: boolean): void {
    const isOther = this.#current !== log;
    this.#current = log;
    this.coordinator?.resumes(isOther);
    log.legs?.invalidate();
    this.#copies?.use();
    this.#watchCopies();
    if (reconnected && !this.hasLostState) {
      this.#parts.logger.warn(
        { uuid: this.uuid },
        'the kernel was using this log before this daemon started: the regions that it may have marked count as marked by this node until its table is reloaded, or the mirror suspended and resumed',
      );
    }
    this.hasLostState = reconnected;
  }

  /** The replicas of all lengths share the copies on the legs. This one hears of them from now on. */
  #watchCopies(): void {
    const labelled = this.#current?.store?.labelled;
    if (labelled === undefined || this.#epoch === null) return;
    labelled.shareEpochs?.(this.#epoch);
    labelled.onFailed = (deviceNumber) => {
      this.coordinator?.failLeg(deviceNumber);
      this.losesWrites();
    };
    labelled.onUnprepared = (identities, regions) => {
      this.coordinator?.failLegs(identities);
      // These legs may hold old data in the region, so it must not become clean. Only a live node can keep it marked.
      const runs = regions.map((region) => [region, region] as const);
      if (this.replica.mirror !== 'live') doubtRegions(this.replica, runs);
      this.losesWrites();
    };
    labelled.onWriteDue = () => {
      // The writer reads the image again, and so finds that it has to write.
      if (this.replica.image?.buffer == null) return;
      this.replica.image.lookAgain();
      this.#parts.onTickNeeded();
    };
  }

  /**
   * Whether this node's table should be reloaded: the group waits for that, the daemon does not know what
   * the kernel has marked, or an idle kernel has to ask for work again.
   */
  get wantsReload(): boolean {
    const { member, state, mirror, operational, controls } = this.replica;
    if (member === null || state === null || !operational || mirror !== 'live') return false;
    // The suspend would wait for the writes that are held, or for the comparison of the legs.
    if (controls.holdsMarks || this.io.interrupted?.isComparing === true) return false;
    if (this.fence?.holdsReload === true) return false;
    const isIdle = controls.wasDeniedWork && controls.recoveryHolds.size === 0 && state.hasWork();
    const isWanted = isIdle || this.hasLostState || state.needReload.has(member.self.nodeId);
    const isStuck = this.coordinator?.wantsRetry === true || this.#isLogBack;
    return (isWanted || isStuck) && this.coordinator?.holdsReload !== true;
  }

  /** After a failed FLUSH the kernel holds writes until it has another table. The next FLUSH would succeed. */
  get #isLogBack(): boolean {
    const { hasFailedFlush, mayHaveLostWrites, member, parameters, controls } = this.replica;
    if (!hasFailedFlush || mayHaveLostWrites || this.coordinator?.isOn !== true) return false;
    const answersFlushes =
      this.standby?.answersFlushes ?? (parameters.labelled === true && !controls.failsFlush);
    return member?.disk.failed === 0 && answersFlushes;
  }

  /** The nodes of a log reload their tables in turn, lowest id first. */
  get waitsForTurn(): boolean {
    const { member, state } = this.replica;
    if (member === null || state === null) return true;
    const { nodeId } = member.self;
    const isDue = (node: NodeState): boolean =>
      node.nodeId < nodeId && node.presence === Presence.LIVE && state.needReload.has(node.nodeId);
    return state.needReload.has(nodeId) && [...state.nodes.values()].some(isDue);
  }

  /** A table of the log is gone. With the last one this node gives the log up. */
  remove(log: HostedLog): void {
    this.#logs.delete(log);
    if (this.#logs.size === 0) this.yieldConnection();
    if (this.#current === log) this.#current = [...this.#logs].at(-1) ?? null;
  }

  /**
   * This process gives the table up. With the last table the group sees a daemon's death, because the kernel
   * goes on with its view of the regions.
   */
  release(log: HostedLog): void {
    this.#logs.delete(log);
    if (this.#logs.size === 0) void this.close();
    else if (this.#current === log) this.#current = [...this.#logs].at(-1) ?? null;
  }

  /** Checks for a failed fsync of this node's kernel. */
  checkEvents(): void {
    this.#replicaIo.checkEvents();
  }

  /** Leaves the group. A later RESUME joins it again. */
  yieldConnection(): void {
    this.step((effects) => this.replica.abandon(effects));
  }

  /** The log is given up, and no event of it counts any more. `isGone`: by the kernel, too. */
  dispose(isGone = false): void {
    this.#closed = true;
    this.io.close();
    this.fence?.close();
    this.kernels?.close(isGone);
    this.#departed?.close();
    this.coordinator?.close(isGone);
    this.standby?.close();
    if (isGone && !this.#hasSuccessor) this.#epoch?.discard();
  }

  /**
   * Gives the log to another process, which joins the group itself. Resolves when this process is out of the
   * group. The group sees a daemon's death.
   */
  async close(): Promise<void> {
    this.dispose();
    await this.connection.close();
  }

  /** Serves a kernel request for one of this replica's tables. The answer goes to `reply`. */
  request(log: ClusteredLog, view: FrameView, port: number, reply: Effects): void {
    const effects = this.#effects;
    effects.reset();
    log.request(view, port, effects);
    reply.reply = effects.reply;
    reply.errno = effects.errno;
    reply.first = effects.first;
    reply.second = effects.second;
    reply.text = effects.text;
    reply.destroyed = effects.destroyed;
    // The commonest answer changes nothing.
    if (view.type === RequestType.IN_SYNC && effects.reply === ReplyKind.VALUE && effects.first === 1)
      return this.#send();
    if (effects.reply === ReplyKind.SILENT && !this.#canAnswer) this.#unanswered.add(view.seq, port);
    this.#perform(effects);
    this.#send();
  }

  /** Once per instant, however many tables there are. */
  tick(nowMs: number): void {
    if (nowMs === this.#lastTickMs) return;
    this.#lastTickMs = nowMs;
    this.step((effects) => this.replica.tick(nowMs, effects));
    const store = this.#current?.store ?? null;
    if (store === null || this.io.isPaused || this.#closed) return;
    const written = () => {
      const buffer = this.replica.image?.buffer ?? null;
      return buffer?.hasHeader === true ? buffer.image : null;
    };
    this.#otherWriter?.tick(nowMs, store, written, () => this.#warnings.foundOtherWriter(this.deviceNumber));
  }

  wake(): void {
    this.step((effects) => this.replica.tick(performance.now(), effects));
  }

  losesWrites(): void {
    this.step((effects) => this.replica.legsSeen(true, effects));
  }

  foundSuspended(): void {
    if (this.#current?.copier?.isBusy !== true) this.#current?.log.foundSuspended();
  }

  mapperDevice(): Promise<MapperDevice | null> {
    return mirrorOf(this.#current?.legs ?? null);
  }

  async readRecord(): Promise<ImageRecord | null> {
    // A caller in the constructor comes before the first table.
    await Promise.resolve();
    const [store, { image }] = [this.#current?.store, this.replica];
    if (store == null || image === null) return null;
    this.#head ??= this.#parts.allocateImage(Math.min(HEAD_BYTES_MAX, image.imageBytes));
    return readStoredRecord(store, this.#head);
  }

  hurryReload(): void {
    this.#parts.onReloadUrgent(this);
  }

  /** Runs a step of the replica, and performs its effects. */
  step(run: (effects: ClusterEffects) => void): void {
    if (this.#closed) return;
    this.#effects.reset();
    run(this.#effects);
    this.#perform(this.#effects);
    this.#send();
  }

  /**
   * Like a step, but messages are sent after the group's whole batch: one acknowledgement answers all of it.
   */
  #event(run: (effects: ClusterEffects) => void): void {
    this.#effects.reset();
    run(this.#effects);
    this.#afterEvent();
  }

  #afterEvent(): void {
    this.#perform(this.#effects);
    if (this.#sendingSoon) return;
    this.#sendingSoon = true;
    setImmediate(() => {
      this.#sendingSoon = false;
      this.#send();
    });
  }

  #send(): void {
    const messages = this.replica.takeOutbox();
    if (messages.length > 0) this.connection.send(messages);
  }

  #perform(effects: ClusterEffects): void {
    const { late, pairs } = effects;
    // Keep the state before any reply or message reveals it.
    if (!this.#closed) this.replica.keep();
    const counters = this.#current?.counters;
    if (counters !== undefined) counters.lateReplies += late.count + pairs.length;
    for (let i = 0; i < late.count; i++) {
      this.#parts.reply(late.seq[i] as number, late.port[i] as number, late.errno[i] as number);
    }
    for (const { seq, port, first, second } of pairs) this.#parts.replyPair(seq, port, first, second);
    if (effects.warning !== null) this.#warnings.warn(effects.warning);
    if (effects.leave) this.#leave();
    if (effects.join) this.#join();
    if (effects.write) this.#replicaIo.write();
    if (effects.readImage) this.#replicaIo.readImage();
    if (effects.flushLegs) this.#replicaIo.flushLegs();
    if (effects.checkLegs) this.#replicaIo.checkEvents();
    this.#afterStep();
  }

  /** The replica has a true answer to every request. */
  get #canAnswer(): boolean {
    const { replica } = this;
    return (
      replica.operational && replica.imageShowsGivenUp && !replica.isReturning && !replica.controls.defersWork
    );
  }

  /** Acts on the replica's state after a step. */
  #afterStep(): void {
    const { replica } = this;
    if (!this.#closed) {
      this.kernels?.afterStep();
      this.#departed?.afterStep();
      this.fence?.afterStep();
      this.coordinator?.afterStep();
      this.standby?.afterStep();
      this.#copies?.afterStep();
      this.#epoch?.afterStep();
      this.#replicaIo.afterStep();
      this.claims.afterStep();
      if (!this.io.isPaused) this.#current?.kernel.afterStep();
      this.#current?.copier?.afterStep();
    }
    if (this.doubt !== null && replica.operational) this.doubt = null;
    if (!this.#unanswered.isEmpty && this.#canAnswer) this.#unanswered.askAgain();
    const joinMs = this.times.afterStep(replica.member);
    if (joinMs !== null) {
      this.#parts.logger.info({ uuid: this.uuid, joinMs }, 'this node takes part in the log');
      this.#parts.onJoinEnded();
    }
    if (replica.needsTick) this.#parts.onTickNeeded();
    if (this.wantsReload) this.#parts.onReloadNeeded(this);
    if (this.#isToYield) {
      queueMicrotask(() => {
        if (this.#isToYield) this.yieldConnection();
      });
    }
  }

  get #isToYield(): boolean {
    if (this.replica.mirror !== 'suspended' || !this.connection.isTaken) return false;
    // A halted node needs its group to resume the mirror.
    const makesRoom = this.#hasSuccessor && !this.replica.controls.joinsSuspended;
    return makesRoom || this.coordinator?.growth.isSuperseded === true;
  }

  // The group

  #join(): void {
    this.times.begin();
    this.connection.join({
      joined: (self) => {
        // A growth joins without a RESUME.
        if (this.coordinator?.growth.isUnderWay === true) this.#watchCopies();
        this.replica.joined(self, randomInt(1, NONCE_END));
        this.#warnings.joined();
      },
      confchg: (members, left, joined) =>
        this.#event((effects) => this.replica.confchg(members, left, joined, effects)),
      ring: (ring, nodes, quorate) => {
        this.fence?.beforeRing(this.io);
        this.#event((effects) => this.replica.ringChanged(ring, nodes, quorate, effects));
        if (!quorate) this.#parts.onIsolated(this.uuid);
      },
      deliver: (sender, bytes) => {
        this.#effects.reset();
        this.replica.deliver(sender, bytes, this.#effects);
        this.#afterEvent();
        this.#warnings.delivered(this.connection.name, sender, this.replica.member?.counters);
      },
      lost: (error) => {
        const what = `this node is out of the log's group, and writes to the mirror may wait, until it can join again: ${error.message}`;
        this.step((effects) => this.replica.lostGroup(effects, what));
        this.#parts.onIsolated(this.uuid);
      },
    });
  }

  #leave(): void {
    this.times.end();
    // The next writer begins as soon as this node has left (rule: one writer per image).
    this.connection.leave((run) => this.io.whenWritten(run));
    this.#parts.onJoinEnded();
  }
}
