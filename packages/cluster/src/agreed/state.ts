import { ChainHash } from './chain-hash.js';
import { type NodeState, Presence } from './node-state.js';
import { RegionState } from './region-state.js';
import { TrackedBitmap } from './tracked-bitmap.js';

/** Limit on the earlier epochs that a state remembers. */
export const LINEAGE_MAX = 8;

/**
 * What all members of a log agree on: a deterministic state machine. Members that applied the same messages
 * in the same order hold equal states. An equal {@link position} and {@link hash} show that.
 *
 * `RegionState` has the regions. This class adds the history, the writer, and nodes that come and go.
 */
export class ReplicatedState extends RegionState {
  readonly hash = new ChainHash();
  /**
   * Identifies the members and the position with which the ring of the last agreement began, u32. Histories
   * that diverge have different epochs from there on. See {@link begins}.
   */
  epoch = 0;
  /** The epochs before, the latest last, and the position at which each ended. */
  readonly lineage: { readonly epoch: number; readonly end: number }[] = [];
  /**
   * The participant that writes the disk image and sends joiners the state; 0: none. It changes only when the
   * writer leaves or transfers the role, so that an image never has two writers.
   */
  writer = 0;
  /**
   * The previous writer transferred the role, so the state has everything that is on the image. Not part of a
   * snapshot, as it matters to the writer only.
   */
  wasWriterTransferred = false;

  /**
   * Starts a new epoch: a ring begins with this state and these members, each named by the nonce of its
   * incarnation. If other members also continue from this position, they get another epoch.
   */
  begins(nonces: readonly number[]): void {
    if (this.epoch !== 0) this.lineage.push({ epoch: this.epoch, end: this.position });
    if (this.lineage.length > LINEAGE_MAX) this.lineage.shift();
    for (const nonce of nonces) this.hash.mix(nonce);
    this.epoch = this.hash.low || 1;
  }

  /**
   * Whether `earlier` is known to be an ancestor of this state. It must lie in the same epoch, or in one that
   * {@link lineage} still lists.
   */
  continues(earlier: ReplicatedState): boolean {
    if (earlier.epoch === this.epoch) return earlier.position <= this.position;
    const known = this.lineage.find(({ epoch }) => epoch === earlier.epoch);
    return known !== undefined && earlier.position <= known.end;
  }

  /**
   * The node's daemon, process `pid`, has the state. The mirror counts as suspended until the node sends
   * RESUMED or RECONNECTED.
   */
  ready(node: NodeState, pid: number, stranger = false): void {
    node.presence = Presence.SUSPENDED;
    node.pid = pid;
    node.returning = false;
    node.stranger = stranger;
    if (this.writer === 0) this.#electWriter();
  }

  /**
   * The node's mirror is live. Its kernel has no cached answers: the table is new, or wrote nothing on one
   * leg.
   */
  resumed(node: NodeState): void {
    node.presence = Presence.LIVE;
    node.stranger = false;
    this.reloaded(node.nodeId);
  }

  /**
   * The node's mirror is suspended. What is still marked stays in doubt. A suspend counts as a reload, unless
   * the kernel writes some region on one leg: it keeps doing so when the same table is resumed.
   */
  suspended(node: NodeState, writesOneLeg: boolean): void {
    this.release(node);
    node.presence = Presence.SUSPENDED;
    this.orphan(node);
    if (!writesOneLeg) this.reloaded(node.nodeId);
  }

  /**
   * The node's kernel keeps its earlier answers: its daemon is back, or has lost the log, or a table that
   * writes one leg is resumed.
   */
  reconnected(node: NodeState): void {
    node.presence = Presence.LIVE;
    if (node.stranger) this.distrustAll(node);
    node.stranger = false;
    if (this.suspect.count + this.givenUp.count > 0) this.needReload.add(node.nodeId);
  }

  /**
   * A member abandons its history for this state's, and reports that its kernel has marked `region`
   * (rule: doubt wins). If this history presumed the node dead, the region may have been recovered while its
   * kernel wrote it. End with {@link broughtAll}.
   */
  bringMark(node: NodeState, region: number): void {
    this.markOne(node, region);
    if (node.returning) this.distrust(region);
    if (this.givenUp.get(region)) this.believed.set(region);
  }

  /** `region` is not in sync in the member's history. */
  bringDoubt(region: number): void {
    if (this.inSync.get(region)) this.distrust(region);
  }

  /**
   * The member's kernel may assume `region` in sync, and does not ask whether another node recovers it. If it
   * gets the opposite answer now, it writes one leg. So no node may recover the region before that kernel was
   * reloaded.
   */
  bringBelief(region: number): void {
    if (this.work.get(region)) this.distrust(region);
    if (this.givenUp.get(region)) this.believed.set(region);
  }

  /**
   * The member's kernel may be recovering `region`, or writes it on one leg. No node may recover it before
   * that kernel was reloaded, nor read the other leg. Kernels that assumed it in sync may write it on one leg
   * from now on.
   */
  bringGivenUp(region: number): void {
    if (this.inSync.get(region)) this.believed.set(region);
    this.giveUp(region);
  }

  broughtAll(): void {
    this.askForReloads();
  }

  /**
   * `region` is dirty on the image, and no member knows why: the dead writer had marks of a dead node. End
   * with {@link broughtAll}.
   */
  foundDirty(region: number): void {
    if (this.inSync.get(region) && !this.isMarked(region)) this.distrust(region);
  }

  /**
   * The node to which the writer has to transfer its role: the participant with the lowest node id (rule: one
   * writer per image). 0: the writer stays.
   */
  get heir(): number {
    const lowest = this.#lowestParticipant();
    return this.writer === 0 || lowest === this.writer ? 0 : lowest;
  }

  /** The writer gives up its role, and the next writer is elected. */
  transferWriter(node: NodeState): void {
    if (node.nodeId !== this.writer) return;
    this.#electWriter();
    this.wasWriterTransferred = true;
  }

  // Nodes

  /** Finds or adds a node. Another boot id means that the node's previous kernel is dead. */
  meet(nodeId: number, bootId: string, returning = false): NodeState {
    if (returning) this.watcher.returned();
    const known = this.nodes.get(nodeId);
    if (known?.bootId === bootId) return known;
    if (known !== undefined) this.nodeDown(nodeId);
    const node: NodeState = {
      nodeId,
      bootId,
      presence: Presence.ABSENT,
      pid: 0,
      returning,
      stranger: false,
      marks: new TrackedBitmap(this.regionCount, { searchZeros: false }),
      leases: [],
    };
    this.nodes.set(nodeId, node);
    return node;
  }

  /**
   * The node's daemon is gone. Its kernel may be writing and recovering: marks and leases stay. A suspended
   * kernel does neither, but may be resumed with its cached answers.
   */
  daemonDown(nodeId: number): void {
    const node = this.nodes.get(nodeId);
    if (node === undefined) return;
    if (node.presence === Presence.SUSPENDED && !this.needReload.has(nodeId)) return this.nodeLeft(nodeId);
    node.presence = Presence.ABSENT;
    node.pid = 0;
    for (const region of [...node.leases]) if (!this.work.get(region)) this.leases.take(node, region);
    if (this.writer === nodeId) this.#electWriter();
  }

  /** The node's kernel is dead, or presumed dead: its marks have no owner any more, and its leases return. */
  nodeDown(nodeId: number): void {
    const node = this.nodes.get(nodeId);
    if (node === undefined) return;
    this.release(node);
    this.orphan(node);
    this.nodes.delete(nodeId);
    if (this.writer === nodeId) this.#electWriter();
    this.reloaded(nodeId);
  }

  /** The node has left the log cleanly. */
  nodeLeft(nodeId: number): void {
    this.nodeDown(nodeId);
  }

  #electWriter(): void {
    this.writer = this.#lowestParticipant();
    this.wasWriterTransferred = false;
  }

  #lowestParticipant(): number {
    let lowest = 0;
    for (const { nodeId, presence } of this.nodes.values()) {
      if (presence !== Presence.ABSENT && (lowest === 0 || nodeId < lowest)) lowest = nodeId;
    }
    return lowest;
  }

  /** @deprecated Use {@link wasWriterTransferred}. */
  get handedOver(): boolean {
    return this.wasWriterTransferred;
  }

  set handedOver(value: boolean) {
    this.wasWriterTransferred = value;
  }

  /** @deprecated Use {@link transferWriter}. */
  handOver(
    ...args: Parameters<ReplicatedState['transferWriter']>
  ): ReturnType<ReplicatedState['transferWriter']> {
    return this.transferWriter(...args);
  }
}
