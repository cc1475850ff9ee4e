import type { RegionBitmap } from '@dmlog/bitmap';
import type { ReplicatedState } from '../agreed/state.js';

/**
 * Limit on this node's changes under way, to bound memory. Further requests are dropped, and the kernel
 * repeats them.
 */
const PENDING_MAX = 4096;

interface Pending {
  /** Counts this node's changes, and never wraps. */
  readonly serial: number;
  readonly number: number;
  /** Regions that the change marks. */
  readonly regions: readonly number[];
  /** Where the change was applied; 0 before. */
  position: number;
  /** A new member has included the change's marks in the message with which it asked to take part. */
  isInPresence: boolean;
}

interface Waiter {
  readonly seq: number;
  readonly port: number;
  readonly number: number;
}

/**
 * Requests that wait until this node's earlier changes cannot be lost any more (rule: flush means durable).
 * Changes are numbered as they are submitted and are applied in that order.
 */
export class Commits {
  #pending: Pending[] = [];
  #waiters: Waiter[] = [];
  #serial = 0;
  /** See {@link awaitLeases}. */
  #held: RegionBitmap | null = null;

  /** True if a request that comes now has nothing to wait for. */
  get isEmpty(): boolean {
    return this.#pending.length === 0;
  }

  get waiting(): number {
    return this.#waiters.length;
  }

  /** Names all changes so far, for {@link isSettled}. */
  get serial(): number {
    return this.#serial;
  }

  /** A request that had come at that {@link serial} would have nothing left to wait for. */
  isSettled(serial: number): boolean {
    return (this.#pending[0]?.serial ?? Number.POSITIVE_INFINITY) > serial;
  }

  /** A change that later requests wait for. */
  add(number: number, regions: readonly number[]): void {
    this.#pending.push({ serial: ++this.#serial, number, regions, position: 0, isInPresence: false });
  }

  /**
   * Later requests wait until everything up to `position` is committed, whichever node ordered it. Only while
   * nothing is pending.
   */
  awaitPosition(position: number): void {
    this.#pending.push({ serial: ++this.#serial, number: 0, regions: [], position, isInPresence: false });
  }

  /**
   * The group may have gone on without knowing of the marks `held`, and no change here names them all. Requests
   * wait until no other node has one of them leased (rule: no recovery under a write).
   */
  awaitLeases(held: RegionBitmap): void {
    if (held.count === 0) return;
    this.#held = held;
    if (this.isEmpty) this.awaitPosition(1);
  }

  /** The request waits for every change so far. False when there is no room. */
  wait(seq: number, port: number): boolean {
    const last = this.#pending.at(-1);
    if (last === undefined || this.#waiters.length >= PENDING_MAX) return false;
    this.#waiters.push({ seq, port, number: last.number });
    return true;
  }

  applied(number: number, position: number): void {
    for (const one of this.#pending) if (one.number === number && one.position === 0) one.position = position;
  }

  /** Records that all marks so far are included in the message with which a member asks to take part. */
  includeInPresence(): void {
    for (const one of this.#pending) one.isInPresence = true;
  }

  /**
   * The state was replaced. Changes that were applied before are part of the new state since `position`. With
   * `isNewMember`, so are changes that were only submitted: the new member has sent their marks.
   */
  replaced(position: number, isNewMember: boolean): void {
    for (const one of this.#pending)
      if (one.position > 0 || (isNewMember && one.isInPresence)) one.position = position;
  }

  /**
   * A new member continues with the previous member's state. Message `number` repeats all marks, and every
   * request waits for it.
   */
  resubmitted(number: number): void {
    const regions = this.#pending.flatMap((one) => one.regions);
    this.#pending = [{ serial: 0, number, regions, position: 0, isInPresence: false }];
    this.#waiters = this.#waiters.map(({ seq, port }) => ({ seq, port, number }));
  }

  /**
   * Takes out the committed changes: applied, at or before `committed`, and not being recovered by another
   * node. Such a recovery ends soon, and a write would race with it. Calls `answer` for each request that has
   * nothing left to wait for.
   */
  settle(
    state: ReplicatedState,
    nodeId: number,
    committed: number,
    answer: (seq: number, port: number) => void,
  ): void {
    if (this.#held !== null && leasesAnyOf(state, nodeId, this.#held)) return;
    let settled = 0;
    for (const one of this.#pending) {
      if (one.position === 0 || one.position > committed || recoveredElsewhere(state, nodeId, one.regions))
        break;
      settled++;
    }
    if (settled === 0) return;
    this.#held = null;
    this.#pending.splice(0, settled);
    const next = this.#pending[0]?.number;
    // Numbers wrap: what waits for a change that is still pending is found by identity, not by order.
    const open = new Set(this.#pending.map(({ number }) => number));
    const waiters = this.#waiters;
    this.#waiters = next === undefined ? [] : waiters.filter(({ number }) => open.has(number));
    for (const { seq, port, number } of waiters)
      if (next === undefined || !open.has(number)) answer(seq, port);
  }

  /**
   * Fails every request that waits for a change at or before `position`. The changes themselves stay: they
   * are applied, and may be written later.
   */
  fail(position: number, answer: (seq: number, port: number) => void): void {
    const failed = new Set(
      this.#pending.filter((one) => one.position > 0 && one.position <= position).map(({ number }) => number),
    );
    if (failed.size === 0) return;
    const waiters = this.#waiters;
    this.#waiters = waiters.filter(({ number }) => !failed.has(number));
    for (const { seq, port, number } of waiters) if (failed.has(number)) answer(seq, port);
  }

  /** Takes all waiters out, committed or not. */
  drop(answer: (seq: number, port: number) => void): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const { seq, port } of waiters) answer(seq, port);
  }
}

function recoveredElsewhere(state: ReplicatedState, nodeId: number, regions: readonly number[]): boolean {
  if (state.leased.count === 0) return false;
  return regions.some((region) => {
    const lessee = state.lessee(region);
    return lessee !== 0 && lessee !== nodeId;
  });
}

function leasesAnyOf({ nodes }: ReplicatedState, nodeId: number, regions: RegionBitmap): boolean {
  return [...nodes.values()].some(
    (node) => node.nodeId !== nodeId && node.leases.some((region) => regions.get(region)),
  );
}
