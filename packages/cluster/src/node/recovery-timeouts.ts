import { type Entry, EntryType, entry, regionEntries } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { Recovery } from './recovery.js';

/** A kernel that is being suspended waits this long for other nodes to recover what it wants to write. */
const IDLE_MS_MAX = 3000;

/** After this time without a request for work, a kernel's leases are given back. */
const LEASE_IDLE_MS = 5000;

/**
 * Ensures that no write waits for a recovery that will not happen: limits how long this node's kernel waits
 * for others, and how long others wait for it.
 */
export class RecoveryTimeouts {
  /** Since the start of this process, the last resume and the last change of state. */
  hasAskedForWork = false;
  #stopped: boolean;
  /** Since when a write waits and the kernel has not asked for work; −1 otherwise. */
  #idleSinceMs = -1;
  /** When the kernel last took part in recovery. */
  #lastWorkMs = 0;
  /**
   * The leases are from an earlier incarnation of this daemon. The kernel may be recovering any of these
   * regions, unless it asks for work.
   */
  #leasesInherited = false;
  /** Regions that were given up since the kernel last asked, and when. */
  readonly #givenUp = new Map<number, number>();

  /** `hasStopped`: an earlier process received PRESUSPEND. */
  constructor(hasStopped: boolean) {
    this.#stopped = hasStopped;
  }

  /** The kernel has stopped recovery, to be suspended. */
  get hasStopped(): boolean {
    return this.#stopped;
  }

  /** PRESUSPEND may have found no daemon, or its state was lost. Such a kernel no longer asks for work in each round. */
  get mayHaveStopped(): boolean {
    return this.#stopped || !this.hasAskedForWork;
  }

  /** A write is waiting, so ticks are needed for its timeout. */
  get isWriteWaiting(): boolean {
    return this.#idleSinceMs >= 0;
  }

  asksForWork(nowMs: number): void {
    this.hasAskedForWork = true;
    this.#idleSinceMs = -1;
    this.#leasesInherited = false;
    this.#lastWorkMs = nowMs;
    if (this.#givenUp.size > 0) this.#givenUp.clear();
  }

  recovers(nowMs: number): void {
    this.#lastWorkMs = nowMs;
  }

  stopsRecovery(): void {
    this.#stopped = true;
  }

  resumes(): void {
    this.hasAskedForWork = false;
    this.#stopped = false;
    this.#idleSinceMs = -1;
  }

  /** The state was replaced, and has leases that this daemon does not know. */
  inherits(nowMs: number): void {
    this.hasAskedForWork = false;
    this.#leasesInherited = true;
    this.#lastWorkMs = nowMs;
  }

  /**
   * The kernel wants to write `region`, which is not in sync. A kernel that is being suspended asks for no
   * more work and waits for all its writes. If no other node recovers the region soon, this returns the
   * entries that give it up. The write proceeds once they were applied.
   */
  overdueEntries(state: ReplicatedState, nodeId: number, region: number, nowMs: number): Entry[] {
    if (this.#idleSinceMs < 0) this.#idleSinceMs = nowMs;
    const mayWait = !this.#stopped || isLiveElsewhere(state, nodeId);
    if (mayWait && nowMs < this.#idleSinceMs + IDLE_MS_MAX) return [];
    const last = this.#givenUp.get(region);
    // The entry is repeated if the region has become work again.
    if (last !== undefined && nowMs < last + IDLE_MS_MAX) return [];
    this.#givenUp.set(region, nowMs);
    return [entry(EntryType.FAILED, [region])];
  }

  /** The kernel is being suspended, and one of its writes has waited for `IDLE_MS_MAX`. */
  hasSuspendTimedOut(nowMs: number): boolean {
    if (!this.mayHaveStopped) return false;
    if (this.#idleSinceMs < 0) this.#idleSinceMs = nowMs;
    return nowMs >= this.#idleSinceMs + IDLE_MS_MAX;
  }

  /**
   * A kernel that does not recover anything must not hold leases. A region that it may still be recovering is
   * given up: no node may touch it before a reload.
   */
  dropIdleLeases(leases: readonly number[], recovery: Recovery, nowMs: number): Entry[] {
    if (leases.length === 0 || recovery.handedOut >= 0 || recovery.recovered.size > 0) return [];
    if (recovery.copying.size > 0 || nowMs < this.#lastWorkMs + LEASE_IDLE_MS) return [];
    this.#lastWorkMs = nowMs;
    return this.#leasesInherited ? regionEntries(EntryType.FAILED, leases) : [entry(EntryType.RELEASE)];
  }
}

function isLiveElsewhere(state: ReplicatedState, self: number): boolean {
  for (const { nodeId, presence } of state.nodes.values()) {
    if (presence === Presence.LIVE && nodeId !== self) return true;
  }
  return false;
}
