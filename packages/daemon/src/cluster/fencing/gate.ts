import { parseJson } from '@dmlog/base';
import type { Replica } from '@dmlog/cluster';
import { Presence, Topic } from '@dmlog/cluster/internal';
import * as z from 'zod';
import type { Logger } from '../../base/logging.js';
import type { DeviceIo } from '../../logs/device-io.js';
import type { RuntimeRecord } from '../../state/runtime-record.js';
import { type ClusterNodes, findAbsentNodes } from './absent-nodes.js';
import { type Losses, LossList, type OpenLoss } from './losses.js';

const HOLD = 'fencing';

/** The access to a replica that its host grants. */
export interface ReplicaHandle {
  readonly uuid: string;
  readonly replica: Replica;
  /** Runs a step of the replica, so that it acts on what was changed from outside. */
  wake(): void;
  /** There is a new reason to reload the table: a recent reload does not put the next one off. */
  hurryReload(): void;
}

/** A write of the image has begun before the ring, and has not ended. */
const LateWrite = z.object({ isUnderWay: z.boolean() });

interface FenceGateInit extends ClusterNodes {
  readonly host: ReplicaHandle;
  readonly losses: Losses;
  readonly kept: RuntimeRecord | null;
  readonly logger: Logger;
  /** Called when this node learns of a loss. */
  readonly onLoss: (nodeId: number) => void;
  readonly onClose: () => void;
}

/**
 * Holds back the recovery of one replica while a lost node may still write (rule: recovery waits for
 * fencing), and shares this node's list of losses with the group.
 */
export class FenceGate {
  readonly #init: FenceGateInit;
  #open: readonly OpenLoss[] = [];
  /** By node: the number of a loss in which it was not the image's writer. */
  readonly #nonWriterLosses = new Map<number, number>();
  #receivedRevision = -1;
  #lossRevision = 0;

  constructor(init: FenceGateInit) {
    const { replica } = init.host;
    this.#init = init;
    replica.controls.onRing = (lost, hasWriterStayed) => this.#lose(lost, hasWriterStayed);
    this.#follow();
  }

  get uuid(): string {
    return this.#init.host.uuid;
  }

  get open(): readonly OpenLoss[] {
    return this.#open;
  }

  /** The lost nodes that may still write. */
  get unfenced(): number[] {
    return this.#open.map(({ nodeId }) => nodeId);
  }

  /** Only the side with quorum may have a node fenced. */
  get mayAsk(): boolean {
    return this.#init.host.replica.operational;
  }

  /**
   * A member that sends no list of losses does not wait for fencing. It cannot recover the lost node's regions before
   * this node has reloaded its table.
   */
  get holdsReload(): boolean {
    if (this.#open.length === 0) return false;
    const { state, controls } = this.#init.host.replica;
    return [...(state?.nodes.values() ?? [])].some(
      ({ nodeId, presence }) => presence !== Presence.ABSENT && !controls.notes.has(Topic.FENCING, nodeId),
    );
  }

  /** The writer also changes epochs, and copies regions of used disks (rule: labels wait for fencing). */
  get #isLabelled(): boolean {
    return this.#init.host.replica.parameters.labelled === true;
  }

  /** A lost node may still write the image (rule: one writer per image). */
  get #mayHaveLostWriter(): boolean {
    return this.#init.host.replica.image !== null && this.#open.some((loss) => this.#mayBeWriter(loss));
  }

  #mayBeWriter({ nodeId, number }: OpenLoss): boolean {
    return this.#nonWriterLosses.get(nodeId) !== number;
  }

  /** Call it after each step of the replica. Cheap while no node is lost. */
  afterStep(): void {
    const { host, losses } = this.#init;
    const { replica } = host;
    const { notes } = replica.controls;
    if (notes.revision !== this.#receivedRevision) {
      this.#receivedRevision = notes.revision;
      for (const text of notes.received(Topic.FENCING).values())
        losses.merge(parseJson(LossList, text) ?? []);
    }
    if (losses.revision === this.#lossRevision && this.#open.length === 0) return;
    // A node that takes part again has another kernel, or has announced what its kernel is writing.
    for (const loss of replica.operational ? losses.open : []) {
      const isBack = (replica.state?.nodes.get(loss.nodeId)?.presence ?? Presence.ABSENT) !== Presence.ABSENT;
      if (
        isBack &&
        parseJson(LateWrite, notes.received(Topic.LATE_WRITE).get(loss.nodeId))?.isUnderWay !== true
      )
        losses.settle(loss);
    }
    this.#follow();
  }

  /** Call it before the replica learns of a ring. A node that was lost counts as back only after its write. */
  beforeRing(io: Pick<DeviceIo, 'isWriting' | 'whenWritten'>): void {
    if (!io.isWriting) return;
    const { notes } = this.#init.host.replica.controls;
    notes.publish(Topic.LATE_WRITE, { isUnderWay: true });
    io.whenWritten(() => notes.publish(Topic.LATE_WRITE, { isUnderWay: false }));
  }

  /**
   * Call it before this node founds the log. A node outside the ring may still write its dirty regions. After a lost
   * state that node may even be founding the log too, as each half of a `two_node` cluster has quorum. Never rejects.
   */
  async loseAbsentNodes(isDirty: boolean): Promise<void> {
    const { host, listNodes, fencesBeforeStart = false, logger } = this.#init;
    if (!host.replica.isReturning && (fencesBeforeStart || !isDirty)) return;
    if (listNodes !== null) this.#lose(await findAbsentNodes(host, listNodes, logger));
  }

  #lose(nodeIds: readonly number[], hasWriterStayed = false): void {
    const { host, losses } = this.#init;
    for (const nodeId of nodeIds) {
      const wasWriter = losses.open.some((loss) => loss.nodeId === nodeId && this.#mayBeWriter(loss));
      const number = losses.lose(nodeId, host.replica.member?.ring.seq ?? 0);
      if (hasWriterStayed && !wasWriter) this.#nonWriterLosses.set(nodeId, number);
    }
    this.#follow();
  }

  /** The node cannot write any more. */
  settle(loss: OpenLoss): void {
    this.#init.losses.settle(loss);
    this.#follow();
    this.#init.host.wake();
  }

  close(): void {
    this.#init.onClose();
  }

  #follow(): void {
    const { controls, member, image } = this.#init.host.replica;
    if (this.#init.losses.revision !== this.#lossRevision) this.#changed();
    const isHeld = this.#open.length > 0;
    if (isHeld) controls.recoveryHolds.add(HOLD);
    else controls.recoveryHolds.delete(HOLD);
    // With `two_node` the lost node has quorum, too, and would mark regions that this node never learns of.
    const isAlone = (member?.ringNodes.length ?? 0) <= 1;
    controls.holdsMarks = isHeld && (isAlone || this.#isLabelled || this.#mayHaveLostWriter);
    image?.hold(controls.holdsMarks);
  }

  #changed(): void {
    const { host, losses, kept, logger, onLoss } = this.#init;
    const { uuid, replica } = host;
    const [before, { open, list }] = [this.#open, losses];
    this.#lossRevision = losses.revision;
    this.#open = open;
    kept?.write(open.length > 0 ? list : null);
    replica.controls.notes.publish(Topic.FENCING, list);
    host.hurryReload();
    for (const { nodeId, number } of open) {
      if (before.some((loss) => loss.nodeId === nodeId && loss.number === number)) continue;
      logger.warn(
        { uuid, nodeId },
        `node ${nodeId} is lost: no region is recovered, and writes may wait, until it is fenced or back. If it is switched off for certain: dmlogctl fenced ${nodeId}`,
      );
      onLoss(nodeId);
    }
    for (const { nodeId } of before) {
      if (open.some((loss) => loss.nodeId === nodeId)) continue;
      logger.info({ uuid, nodeId }, `node ${nodeId} is fenced, or back: recovery does not wait for it`);
      replica.image?.lookAgain();
    }
  }
}
