import { RegionBitmap } from '@dmlog/bitmap';
import { Errno } from '@dmlog/protocol';
import { type Entry, EntryType, entry } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { GroupMember } from '../group/contract.js';
import type { ImageWriter } from '../image/image-writer.js';
import type { History } from '../membership/history.js';
import { Member } from '../membership/member.js';
import type { Activation, MemberListener } from '../membership/member-types.js';
import { mergeHistories } from '../membership/merge-histories.js';
import type { Geometry } from '../membership/messages.js';
import { doubtInSync, doubtMarked, giveUp } from './leg-changes.js';
import type { MirrorLifecycle } from './mirror-lifecycle.js';
import type { ReplicaCore } from './replica-core.js';

/** A request that is answered later. */
export interface Waiter {
  readonly seq: number;
  readonly port: number;
}

/** Answers all waiters, and forgets them. */
export function answerAll(waiters: Waiter[], errno: number, effects: ClusterEffects): void {
  for (const { seq, port } of waiters.splice(0)) effects.late.push(seq, port, errno);
}

/** After the group was lost, or has refused a halted node, it is joined again this much later. */
const RETRY_MS = 1000;

/**
 * A node whose resumed mirror was refused asks again after this time. The group may have been on its way to
 * the same table.
 */
const REFUSED_RETRY_MS = 10_000;

/**
 * A node that was out of the group waits this long for nodes that may have continued without it. They come
 * within a second or two if their daemons are restarted. Otherwise all that they may have written is in
 * doubt.
 */
const MISSING_NODES_WAIT_MS = 10_000;

/**
 * A FLUSH that has waited this long asks all members for their positions: the member that should acknowledge
 * it may hang.
 */
const REQUEST_ACKS_MS = 500;

/** Requests of one kind that may wait for the group. More are dropped, and the kernel repeats them. */
const WAITERS_MAX = 4096;

/**
 * Enters and leaves the group of the log, follows the messages that it orders, and answers the requests that
 * waited for them.
 */
export class Participation {
  readonly #core: ReplicaCore;
  readonly #lifecycle: MirrorLifecycle;
  readonly #geometry: Geometry;
  /** Effects of the event that is being handled. The member calls its listener during an event only. */
  #effects: ClusterEffects | null = null;
  /** The history that this node had when it was last in the group. */
  #former: History | null;
  /** See `MemberInit.abandoned`. */
  #abandoned: readonly Entry[] = [];
  #joining = false;
  #retryAtMs = 0;
  /** The member is new: pending messages were submitted by the one before. */
  #isNewMember = false;
  #refusal: string | null = null;
  #refusedFromStart = false;
  /**
   * Number of the TRANSFER_WRITER on its way, 0 for none. The image is not written before it was applied, in
   * this ring or a later one.
   */
  #transferNumber = 0;
  /**
   * Number of the REQUEST_ACKS on its way, 0 for none. There is one at a time, or a slow group would be
   * flooded.
   */
  #ackRequestNumber = 0;
  #uncommittedSinceMs = -1;
  #waitsSinceMs = -1;
  /** The daemon has put off the founding of a core log. */
  #isFoundingDue = false;
  /** Requests that wait for quorum and nothing else. */
  readonly #stalled: Waiter[] = [];
  /** SET_REGION_SYNC 0 requests whose messages are on their way. */
  #failures: (Waiter & { readonly number: number })[] = [];

  constructor(core: ReplicaCore, lifecycle: MirrorLifecycle, geometry: Geometry) {
    this.#core = core;
    this.#lifecycle = lifecycle;
    this.#geometry = geometry;
    this.#former = core.kept?.history ?? null;
  }

  /** Why the group does not let this node take part, or null. */
  get refusal(): string | null {
    return this.#refusal;
  }

  /** See `Replica.refusedFromStart`. */
  get refusedFromStart(): boolean {
    return this.#refusal !== null && this.#refusedFromStart;
  }

  get needsTick(): boolean {
    const { member } = this.#core;
    if (this.#retriesJoin || member?.waits === true) return true;
    return member === null && this.#needsGroup;
  }

  get #needsGroup(): boolean {
    return this.#lifecycle.mirrorState !== 'suspended' || this.#core.controls.joinsSuspended;
  }

  /** The mirror was refused from the start, and is still there. */
  get #retriesJoin(): boolean {
    return this.refusedFromStart && this.#lifecycle.mirrorState === 'suspended' && this.#lifecycle.hasOwner;
  }

  /** A mirror that was refused is resumed: the reason may be gone. */
  forgetRefusal(): void {
    this.#refusal = null;
  }

  /** Requests a join of the group, unless this node is a member or is joining. */
  join(effects: ClusterEffects): void {
    if (this.#core.member !== null || this.#joining) return;
    this.#joining = true;
    effects.join = true;
  }

  /** See `Replica.joined`. */
  joined(self: GroupMember, nonce: number): void {
    const { bootId, kept, marks, commits, recovery, kernelView, image, lostWrites, controls } = this.#core;
    this.#joining = false;
    this.#isNewMember = true;
    this.#transferNumber = 0;
    this.#ackRequestNumber = 0;
    this.#lifecycle.memberChanged();
    const listener: MemberListener = {
      found: () => this.#found(),
      compare: () => image?.compare(this.#effects as ClusterEffects),
      mustCompare: this.#core.parameters.labelled === true,
      postponesJoin: (state) => this.#postponesJoin(state),
      presence: (state) => {
        commits.includeInPresence();
        return this.#lifecycle.presence(state);
      },
      written: image?.everDirty,
      told: (number) => {
        if (marks.regions.count > 0) commits.resubmitted(number);
      },
      activated: (how) => this.#activated(how),
      entered: (state, nodeId, entries, payload) => {
        kept?.copy.record(state, nodeId, entries, payload);
        if (nodeId !== self.nodeId && this.#lifecycle.isInUse && lostWrites.recordClears(entries))
          (this.#effects as ClusterEffects).checkLegs = true;
      },
      applied: (number) => this.#applied(number),
      bringAlong: (state): Entry[] => {
        const { oneLeg, hint } = kernelView;
        return mergeHistories(
          state,
          { nodeId: self.nodeId, bootId },
          marks.regions,
          recovery.underWay,
          oneLeg,
          hint,
        );
      },
      pendingClears: () => image?.pendingClears() ?? null,
      refused: (reason) => this.#refused(reason),
      lost: (nodeIds, hasWriterStayed) => controls.onRing(nodeIds, hasWriterStayed),
      joinRefusal: (nodeId) => controls.joinRefusal(nodeId),
    };
    const [geometry, { notes }] = [this.#geometry, controls];
    const previous = { former: this.#former, abandoned: this.#abandoned };
    this.#core.begin(new Member({ self, nonce, bootId, geometry, listener, notes, ...previous }));
  }

  /** See `Replica.lostGroup`. */
  lost(effects: ClusterEffects, reason: string): void {
    const core = this.#core;
    this.#former = core.member?.history ?? this.#former;
    this.#abandoned = core.member?.abandoned ?? this.#abandoned;
    core.member = null;
    this.#joining = false;
    core.image?.letGo();
    core.recovery.interrupt(effects);
    // The next member does not know what the lost member had sent.
    answerAll(this.#failures, Errno.EAGAIN, effects);
    effects.warning = reason;
    this.#retryAtMs = core.nowMs + RETRY_MS;
  }

  leave(effects: ClusterEffects): void {
    const core = this.#core;
    this.#former = null;
    this.#abandoned = [];
    core.kept?.copy.drop();
    if (core.member !== null || this.#joining) effects.leave = true;
    core.member = null;
    this.#joining = false;
    core.image?.forget();
    core.recovery.forget(effects);
  }

  /**
   * This node cannot found or join the log yet, and tries again. Its kernel keeps its marks and its `in_sync_hint`,
   * so the table's requests go on waiting.
   */
  postpone(reason: string, effects: ClusterEffects): void {
    this.#recordRefusal(reason, effects);
    this.#refusedFromStart = false;
    this.#retryAtMs = this.#core.nowMs + RETRY_MS;
    const abandoned = this.#core.member?.abandoned ?? [];
    this.leave(effects);
    this.#abandoned = abandoned;
  }

  /** No table of this log is left on this node. */
  abandon(effects: ClusterEffects): void {
    answerAll(this.#stalled, Errno.EIO, effects);
    answerAll(this.#failures, Errno.EIO, effects);
    this.#core.commits.drop((seq, port) => effects.late.push(seq, port, Errno.EIO));
    this.leave(effects);
  }

  /** The mirror that the group refused is suspended, so the join is not tried again. */
  stopRetrying(effects: ClusterEffects): void {
    this.#refusedFromStart = false;
    if (this.#lifecycle.mirrorState === 'resuming') this.leave(effects);
    this.#lifecycle.setSuspended();
    effects.ack();
  }

  /** The request waits for quorum. */
  stall(seq: number, port: number, effects: ClusterEffects): void {
    if (this.#stalled.length >= WAITERS_MAX) return;
    this.#stalled.push({ seq, port });
    effects.later();
  }

  /**
   * SET_REGION_SYNC 0 is answered when the group knows of the failure. If this daemon died before, no other
   * node would remember it.
   */
  legFailed(region: number, seq: number, port: number, effects: ClusterEffects): void {
    if (this.#failures.length >= WAITERS_MAX) return;
    const core = this.#core;
    core.recovery.failed(region);
    core.marks.add(region);
    const number = core.submit([entry(EntryType.MARK, [region]), entry(EntryType.FAILED, [region])]);
    core.commits.add(number, [region]);
    this.#failures.push({ seq, port, number });
    effects.later();
  }

  /** Call it at each tick, before {@link tickMember}. */
  tick(effects: ClusterEffects): void {
    if (this.#core.nowMs < this.#retryAtMs) return;
    if (this.#retriesJoin) this.#lifecycle.resumeAgain();
    if (this.#needsGroup) this.join(effects);
  }

  /** Call it inside {@link during}. */
  tickMember(member: Member): void {
    if (this.#isFoundingDue && member.phase === 'founding') this.#found();
    this.#tickMissingNodes(member);
    this.#tickAckRequest(member);
  }

  /** Runs one step with the member, then answers the requests that need not wait any more. */
  during(effects: ClusterEffects, step: (member: Member) => void): void {
    const { member } = this.#core;
    if (member === null) return;
    this.#effects = effects;
    step(member);
    this.#afterStep(member, effects);
  }

  /** As {@link during}, without allocating a closure for each message. */
  deliver(sender: GroupMember, bytes: Uint8Array, effects: ClusterEffects): void {
    const { member } = this.#core;
    if (member === null) return;
    this.#effects = effects;
    member.deliver(sender, bytes);
    this.#afterStep(member, effects);
  }

  /** Answers requests that have nothing left to wait for. */
  settle(effects: ClusterEffects): void {
    const { member, state, commits, nodeId } = this.#core;
    if (member === null || state === null || !member.operational) return;
    const { failed } = member.disk;
    if (failed > 0) {
      commits.fail(failed, (seq, port) => {
        this.#lifecycle.flushFailed = true;
        effects.late.push(seq, port, Errno.EIO);
      });
    }
    if (!commits.isEmpty && !this.#core.controls.holdsMarks)
      commits.settle(state, nodeId, member.committed, (seq, port) => effects.late.push(seq, port, 0));
    if (this.#stalled.length > 0 && commits.isEmpty) answerAll(this.#stalled, 0, effects);
    this.#lifecycle.settle(state, member, effects);
  }

  #afterStep(member: Member, effects: ClusterEffects): void {
    this.#effects = null;
    if (this.#core.member !== member) return;
    this.#transferWriter(member);
    this.#core.image?.step(member, effects);
    this.settle(effects);
  }

  /**
   * Transfers the writer's role to the participant with the lowest node id, between two writes (rule: one
   * writer per image).
   */
  #transferWriter(member: Member): void {
    const { image } = this.#core;
    const hasHeir =
      member.operational && member.writer === member.self.nodeId && (member.state?.heir ?? 0) !== 0;
    const mustTransfer = hasHeir && image?.isFoundersRecordDue !== true;
    if (image !== null) image.paused = mustTransfer || this.#transferNumber !== 0;
    if (!mustTransfer || this.#transferNumber !== 0 || image?.isQuiet === false) return;
    this.#transferNumber = this.#core.submit([entry(EntryType.TRANSFER_WRITER)]);
  }

  #tickAckRequest(member: Member): void {
    const { commits, nowMs } = this.#core;
    if (commits.isEmpty || !member.operational) {
      this.#uncommittedSinceMs = -1;
    } else if (this.#uncommittedSinceMs < 0) {
      this.#uncommittedSinceMs = nowMs;
    } else if (this.#ackRequestNumber === 0 && nowMs >= this.#uncommittedSinceMs + REQUEST_ACKS_MS) {
      this.#uncommittedSinceMs = nowMs;
      this.#ackRequestNumber = this.#core.submit([entry(EntryType.REQUEST_ACKS)]);
    }
  }

  #tickMissingNodes(member: Member): void {
    const { nowMs } = this.#core;
    if (!member.waits) this.#waitsSinceMs = -1;
    else if (this.#waitsSinceMs < 0) this.#waitsSinceMs = nowMs;
    else if (nowMs >= this.#waitsSinceMs + MISSING_NODES_WAIT_MS) member.stopWaiting();
  }

  // Listener of the member

  #found(): void {
    const { image, member, parameters, controls } = this.#core;
    // After a reconnect or a halt `nosync` does not count: the kernel may have written any region since.
    const wasUsed = this.#lifecycle.hasReconnected || this.#lifecycle.mirrorState === 'suspended';
    if (image !== null) return image.found(this.#effects as ClusterEffects, wasUsed);
    this.#isFoundingDue = !controls.mayFoundCore();
    if (this.#isFoundingDue) return;
    const inSync = new RegionBitmap(parameters.regionCount, { searchOnes: false });
    inSync.fill(parameters.syncMode === 'nosync' && !wasUsed);
    member?.found(inSync);
  }

  /** The next snapshot may have the written regions, so the node needs no path to the legs of its own. */
  #postponesJoin(state: ReplicatedState): boolean {
    if (!this.#lifecycle.isReturning || !this.#lifecycle.defersPresence(state)) return false;
    this.#core.controls.rereadMarkable?.();
    const reason = 'no node can read which regions were written. Repair a leg that has all data';
    this.postpone(reason, this.#effects as ClusterEffects);
    return true;
  }

  #updateWritten({ replaced, founded, resumed, overtaken, pendingClears }: Activation): void {
    const { image, controls } = this.#core;
    if (founded) image?.everDirty.replace(controls.writtenOnImage());
    else if (replaced) image?.everDirty.cleanedMany(pendingClears);
    else if (resumed || overtaken) image?.everDirty.replace(null);
  }

  #activated(how: Activation): void {
    const { replaced, founded, resumed } = how;
    const { state, image, recovery, timeouts, commits, nodeId, nowMs } = this.#core;
    const lifecycle = this.#lifecycle;
    if (state === null) return;
    this.#refusal = null;
    this.#former = null;
    lifecycle.isFounder = founded;
    this.#updateWritten(how);
    state.watcher = image ?? state.watcher;
    if (state.givenUp.count > 0) state.givenUpAt = state.position;
    if (!founded && state.work.count > 0) state.demotedAt = state.position;
    if (image !== null) this.#reviewImage(image, state, how);
    else if (how.mayHaveLostMarks === true) this.#core.submit(doubtInSync(state, this.#core.bootId));
    if (!replaced && !resumed) return;
    if (resumed) {
      recovery.keepLeased(state, nodeId);
      // The same member's UNMARKs are still on their way.
      if (this.#isNewMember) lifecycle.holdKnown(state);
    } else {
      recovery.forget(this.#effects as ClusterEffects);
      timeouts.inherits(nowMs);
    }
    lifecycle.adoptMarks(state);
    this.#core.markLostWrites();
    if (replaced) commits.replaced(state.position, this.#isNewMember);
    else lifecycle.resendPresence(state);
    commits.awaitLeases(this.#core.marks.regions);
    this.#isNewMember = false;
    lifecycle.resendSuspended();
  }

  /**
   * Nodes that are gone may have written regions that are dirty on the image and nowhere else. Neither an unwritten
   * clear nor a transfer of the writer's role explains such a region.
   */
  #reviewImage(image: ImageWriter, state: ReplicatedState, how: Activation): void {
    const {
      replaced,
      founded,
      resumed,
      overtaken,
      mayHaveBeenCutOff = false,
      mayHaveLostMarks = false,
    } = how;
    const wasOvertaken = overtaken && !(resumed && how.wasOnlyRestarted === true);
    const mayLackMarks = wasOvertaken || mayHaveLostMarks;
    if (mayLackMarks) state.wasWriterTransferred = false;
    if (replaced) image.forget(founded, how.pendingClears);
    else if (mayLackMarks) image.forget();
    else if (resumed) image.mistrust();
    if (replaced) image.unknownMarks.settle();
    if (mayLackMarks || (founded && this.#core.controls.holdsMarks)) image.unknownMarks.expect(state);
    if (wasOvertaken) this.#giveUpCopies(state, mayHaveBeenCutOff);
    // The image cannot show what those nodes have done in a region that is dirty here.
    const marks = (wasOvertaken && mayHaveBeenCutOff) || mayHaveLostMarks ? doubtMarked(state) : [];
    if (marks.length > 0) this.#core.submit(marks);
  }

  /** Other nodes may have written one leg after this node's copy. */
  #giveUpCopies(state: ReplicatedState, mayHaveBeenCutOff: boolean): void {
    const core = this.#core;
    const { recovery } = core;
    const hasAbsent = [...state.nodes.values()].some(({ presence }) => presence === Presence.ABSENT);
    const copies = mayHaveBeenCutOff || hasAbsent ? giveUp(state, recovery.underWay, core.bootId) : [];
    if (copies.length === 0) return;
    recovery.forget(this.#effects as ClusterEffects);
    recovery.releases(core.submit(copies));
  }

  #applied(number: number): void {
    const { state, commits, recovery, image, nodeId } = this.#core;
    if (state === null) return;
    const effects = this.#effects as ClusterEffects;
    commits.applied(number, state.position);
    this.#lifecycle.adoptMarks(state);
    recovery.applied(state, nodeId, number, effects);
    image?.applied(number);
    if (number === 0) return;
    this.#core.applied(number);
    if (this.#failures.length > 0) this.#answerFailures(number, effects);
    if (number === this.#transferNumber) this.#transferNumber = 0;
    if (number === this.#ackRequestNumber) this.#ackRequestNumber = 0;
    this.#lifecycle.applied(number);
  }

  #answerFailures(number: number, effects: ClusterEffects): void {
    const known = this.#failures.filter((one) => one.number === number);
    this.#failures = this.#failures.filter((one) => one.number !== number);
    answerAll(known, 0, effects);
  }

  #recordRefusal(reason: string, effects: ClusterEffects): void {
    if (reason !== this.#refusal) effects.warning = `this node cannot take part in the log: ${reason}`;
    this.#refusal = reason;
  }

  #refused(reason: string): void {
    const effects = this.#effects as ClusterEffects;
    this.#recordRefusal(reason, effects);
    this.#refusedFromStart = this.#lifecycle.refuse(effects);
    const { controls, nowMs } = this.#core;
    this.#retryAtMs = nowMs + (controls.joinsSuspended ? RETRY_MS : REFUSED_RETRY_MS);
    this.leave(effects);
    controls.onRefused();
  }
}
