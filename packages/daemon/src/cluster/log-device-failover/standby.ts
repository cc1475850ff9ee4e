import { errorText, parseJson } from '@dmlog/base';
import type { Member } from '@dmlog/cluster';
import { type ImageWriter, Topic } from '@dmlog/cluster/internal';
import { type LogOutage, outageText } from '@dmlog/control/internal';
import {
  isLogFailing,
  keyOf,
  type MirrorLegs,
  NO_VOTE,
  OutageAgreement,
  type OutageStep,
  OutageVote,
  outdatedRefusal,
  recordedOf,
  sharedOf,
  withSentLegs,
} from '@dmlog/legs/internal';
import { readImageRecord } from '@dmlog/log';
import type { ImageSubject, MirrorKey, SavedLegs } from '@dmlog/log/internal';
import type { Logger } from '../../base/logging.js';
import { TaskRunner } from '../../failover/task-runner.js';
import type { ReplicaHandle } from '../fencing/gate.js';
import type { LegCoordinator } from '../legs/leg-coordinator.js';
import type { OutdatedLogs } from './outdated-logs.js';

/** A FLUSH waits this long for the nodes to agree. The kernel would repeat it after 15 s. */
const AGREE_MS_MAX = 10_000;

export interface SharedStandbyInit {
  readonly host: ReplicaHandle;
  /** Null: this node makes no promise, and only distrusts what it has saved before. */
  readonly coordinator: LegCoordinator | null;
  readonly files: OutdatedLogs;
  readonly listNodes: () => Promise<readonly number[]>;
  /** The identity of the log device; empty if it has none. Never rejects. */
  readonly device: Promise<string>;
  readonly logger: Logger;
}

/**
 * Keeps one clustered mirror going when its log device fails (docs/internals/failover.md). Connects this
 * node's `OutageAgreement` with the group, its file, the replica and time.
 */
export class SharedStandby {
  /** Null: the image is in order. */
  outage: LogOutage | null = null;
  readonly #init: SharedStandbyInit;
  readonly #image: ImageWriter;
  readonly #agreement: OutageAgreement;
  readonly #votes = new Map<number, OutageVote>();
  /** The mirror's legs as far as they are known. They identify a file from a start with another uuid. */
  #devices: MirrorKey['devices'] = [];
  #device: string | null = null;
  #nodes: readonly number[] | null = null;
  #nodesRing = -1;
  #isWritten = false;
  readonly #tasks = new TaskRunner<'save'>({
    wake: () => this.#wake(),
    onError: (error, isNew) =>
      this.#init.logger[isNew ? 'error' : 'debug'](
        { uuid: this.#init.host.uuid, err: error },
        `this node cannot record whether the log device is outdated: ${errorText(error)}; it is tried again every second`,
      ),
  });
  #failsSinceMs: number | null = null;
  #isClosed = false;
  /** What the last update saw. */
  readonly #seen = { revision: -1, writer: -1, status: '' };

  constructor(init: SharedStandbyInit) {
    const { replica, uuid } = init.host;
    let requests = 0;
    this.#init = init;
    this.#image = replica.image as ImageWriter;
    this.#agreement = new OutageAgreement(() =>
      [replica.member?.self.nodeId, replica.member?.self.pid, Date.now(), ++requests].join('.'),
    );
    init.files.open(uuid);
    // A node that has sent no note when it joins is taken for an older version.
    replica.controls.notes.publish(Topic.LOG, NO_VOTE);
    this.#update();
    void init.device.then((device) => {
      this.#device = device;
      this.#seen.writer = -1;
    });
  }

  /** When the mirror began to go on without its log device, in seconds since 1970. Null: it does not. */
  get since(): number | null {
    return this.outage?.state === 'memory' ? (this.#saved?.failedLog?.since ?? null) : null;
  }

  /** The writer has the image on its device, or all nodes go on without it. */
  get answersFlushes(): boolean {
    const image = this.#votes.get(this.#seen.writer)?.image;
    return image === 'memory' || image === 'current';
  }

  /**
   * Adds what this node's files say to the subject with which it founds the log. `image` null: unreadable.
   */
  async judge(image: Uint8Array | null, subject: ImageSubject | null): Promise<ImageSubject | null> {
    const { host, files, device, logger } = this.#init;
    const isLeft = files.isLeft(await device);
    this.#devices = subject?.devices ?? this.#devices;
    const saved = this.#saved;
    if (saved === null && !isLeft) return subject;
    this.#image.outage.isOutdated = true;
    if (host.replica.parameters.syncMode !== 'default') return subject;
    const legs = subject?.legs ?? [];
    const doubt = outdatedRefusal({
      record: image === null ? 'unreadable' : readImageRecord(image),
      saved,
      isLeft,
      legs,
    });
    if (doubt !== null) return { ...subject, legs, doubt };
    logger.warn(
      { uuid: host.uuid },
      'the mirror went on without its log device: the first leg is copied to the others',
    );
    return subject && { ...subject, recordsResync: true };
  }

  /** Call it after each step of the replica. It costs a few comparisons unless something has changed. */
  afterStep(): void {
    const { member, controls } = this.#init.host.replica;
    const seen = this.#seen;
    const isSame =
      seen.revision === controls.notes.revision &&
      seen.writer === writerOf(member) &&
      seen.status === this.#image.deviceStatus;
    if (!isSame && this.#update()) queueMicrotask(() => this.#init.host.wake());
  }

  close(): void {
    this.#isClosed = true;
    this.#tasks.close();
  }

  get #saved(): SavedLegs | null {
    return this.#init.files.find({ uuid: this.#init.host.uuid, devices: this.#devices });
  }

  #wake(): void {
    if (this.#isClosed) return;
    this.#update();
    this.#init.host.wake();
  }

  /** True if the replica has to run a step for what has changed. */
  #update(): boolean {
    const { host, coordinator } = this.#init;
    const { member } = host.replica;
    const { outage } = this.#image;
    const before = outage.policy;
    this.#receiveNotes();
    this.#devices = coordinator?.recorded?.devices ?? this.#devices;
    outage.isOutdated = this.#saved !== null || [...this.#votes.values()].some(({ promises }) => promises);
    if (member === null) this.#agreement.leave();
    if (member?.operational === true) return this.#takePart(member) || outage.policy !== before;
    outage.policy = coordinator === null ? 'fail' : 'wait';
    coordinator?.logFails(false, null);
    return false;
  }

  #receiveNotes(): void {
    const { member, controls } = this.#init.host.replica;
    this.#seen.writer = writerOf(member);
    this.#seen.status = this.#image.deviceStatus;
    if (this.#seen.revision === controls.notes.revision) return;
    this.#seen.revision = controls.notes.revision;
    this.#votes.clear();
    for (const [nodeId, text] of controls.notes.received(Topic.LOG)) {
      const vote = parseJson(OutageVote, text);
      if (vote !== null) this.#votes.set(nodeId, vote);
    }
  }

  /** True if the failure's state has changed for the `LegCoordinator`. */
  #takePart(member: Member): boolean {
    const { host, coordinator } = this.#init;
    const [saved, votes, { writer }] = [this.#saved, this.#votes, member];
    const legs = this.#legsOf(saved);
    const file = saved === null ? 'none' : this.#isWritten ? 'written' : 'found';
    const ofWriter = votes.get(writer);
    const isActive = saved !== null || isLogFailing(ofWriter);
    // The cluster may have got another node.
    if (!isActive || this.#nodesRing !== member.ring.seq) this.#nodes = null;
    const nodes = this.#nodes && [...new Set([...this.#nodes, ...member.ringNodes])];
    const step = this.#agreement.step({ nodes, writer, votes, key: legs && keyOf(legs), file });
    const isWriter = writer === member.self.nodeId;
    const own = this.#setPolicy(isWriter, step.obstacle);
    const vote = {
      ...step.vote,
      image: own,
      legs: step.vote.offers === null ? null : legs,
      device: this.#device ?? '',
      why: own === 'held' ? step.obstacle : null,
    };
    host.replica.controls.notes.publish(Topic.LOG, vote, withSentLegs);

    if (isActive && nodes === null) this.#listNodes(member.ring.seq);
    this.#updateFile(step.task, saved, legs);
    this.#updateOutage(ofWriter, saved);
    if (isActive || !this.#tasks.isIdle || (isWriter && own === null)) this.#tasks.tickLater();
    return coordinator?.logFails(isLogFailing(ofWriter), step.obstacle === null ? legs : null) === true;
  }

  /** The legs with which this node would go on. A writer's image has to name the same. */
  #legsOf(saved: SavedLegs | null): MirrorLegs | null {
    const offered = [...this.#votes.values()].flatMap((vote) => vote.legs ?? []);
    const legs = this.#init.coordinator?.steadyLegs(sharedOf(saved), offered) ?? null;
    if (legs === null || this.#image.buffer === null) return legs;
    const recorded = sharedOf(this.#image.record.legs);
    return recorded !== null && keyOf(recorded) === keyOf(legs) ? legs : null;
  }

  /**
   * Sets the replica's policy while the device fails. Returns the state of the image for the writer's vote.
   */
  #setPolicy(isWriter: boolean, obstacle: string | null): OutageVote['image'] {
    const { coordinator } = this.#init;
    const image = this.#image;
    const nowMs = performance.now();
    const fails = isWriter && image.deviceStatus === 'D';
    this.#failsSinceMs = fails && obstacle !== null ? (this.#failsSinceMs ?? nowMs) : null;
    const cannotAgree = coordinator === null || coordinator.directive?.off != null || image.refused;
    const isLate = nowMs - (this.#failsSinceMs ?? nowMs) >= AGREE_MS_MAX;
    image.outage.policy = obstacle === null ? 'waive' : cannotAgree || isLate ? 'fail' : 'wait';
    if (fails) return ({ waive: 'memory', wait: 'agreeing', fail: 'held' } as const)[image.outage.policy];
    return isWriter && image.isCurrent && coordinator?.isRecordPending !== true ? 'current' : null;
  }

  #listNodes(ring: number): void {
    this.#tasks.run('save', async () => {
      this.#nodes = await this.#init.listNodes();
      this.#nodesRing = ring;
    });
  }

  #updateFile(task: OutageStep['task'], saved: SavedLegs | null, legs: MirrorLegs | null): void {
    const { files, host } = this.#init;
    const device = this.#device;
    if (device === null) return;
    if (files.isLeft(device)) return this.#tasks.run('save', () => files.reuse(device));
    if (task === 'remove')
      return this.#tasks.run('save', () => {
        this.#isWritten = false;
        return files.replace(saved, null, device);
      });
    if (legs === null) return;
    const savedLegs = sharedOf(saved);
    const { targetSectors } = host.replica.parameters;
    const isOld =
      saved !== null &&
      (savedLegs === null ||
        keyOf(savedLegs) !== keyOf(legs) ||
        saved.failedLog?.device !== device ||
        (saved.targetSectors ?? targetSectors) !== targetSectors);
    if (task !== 'write' && !isOld) return;
    const failedLog = { device, since: saved?.failedLog?.since ?? Math.floor(Date.now() / 1000) };
    this.#tasks.run('save', async () => {
      await files.replace(saved, { uuid: host.uuid, targetSectors, ...recordedOf(legs), failedLog }, device);
      this.#isWritten = true;
    });
  }

  #updateOutage(ofWriter: OutageVote | undefined, saved: SavedLegs | null): void {
    if (ofWriter?.image == null) return;
    const { host, logger } = this.#init;
    const { image, why } = ofWriter;
    const before = this.outage;
    if (image !== 'current') this.outage = { state: image, why };
    else this.outage = saved === null ? null : { state: 'noted', why };
    if (before?.state === this.outage?.state && before?.why === this.outage?.why) return;
    const about = { uuid: host.uuid };
    if (this.outage === null) logger.warn(about, 'the log device is up to date, and is trusted again');
    else if (image === 'memory' || image === 'held') {
      const { what, advice } = outageText(this.outage);
      logger.error(about, `THE LOG DEVICE HAS FAILED: the mirror ${what}; ${advice}`);
    }
    host.hurryReload();
  }
}

/** 0: this node takes no part at the moment. −2: it is out of the group. */
const writerOf = (member: Member | null): number =>
  member === null ? -2 : member.operational ? member.writer : 0;
