import type { Replica } from '@dmlog/cluster';
import { Presence } from '@dmlog/cluster/internal';
import type { Report } from '@dmlog/legs/internal';
import type { FollowerState } from './follower-state.js';

/**
 * The nodes that may be ending a halt. `dmsetup resume` outlives its daemon, and the kernel goes on without an answer
 * to RESUME. The shared state forgets a suspended node whose daemon leaves, so it would miss that live table.
 */
export class Resumers {
  /** Those without a daemon in the group. No leg changes meanwhile. */
  absent: readonly number[] = [];
  readonly #replica: Replica;
  readonly #kept: FollowerState;
  readonly #nodeIds: Set<number>;

  constructor(replica: Replica, kept: FollowerState) {
    this.#replica = replica;
    this.#kept = kept;
    this.#nodeIds = new Set(kept.haltedPeers);
  }

  /** `reports`: by node. A node that has left the ring counts as lost. */
  update(reports: ReadonlyMap<number, Report>): void {
    const { member, state, controls } = this.#replica;
    if (member === null) return;
    const halted: number[] = [];
    for (const [nodeId, { resumes, suspended }] of reports) {
      if (nodeId === member.self.nodeId) continue;
      if (resumes === true) this.#nodeIds.add(nodeId);
      else this.#nodeIds.delete(nodeId);
      if (suspended != null && state?.nodes.get(nodeId)?.presence === Presence.SUSPENDED) halted.push(nodeId);
    }
    const lost = [...this.#nodeIds].filter((nodeId) => !member.ringNodes.includes(nodeId));
    for (const nodeId of lost) this.#nodeIds.delete(nodeId);
    if (lost.length > 0) controls.onRing(lost);
    this.absent = [...this.#nodeIds].filter((nodeId) => !reports.has(nodeId));
    const haltedPeers = [...new Set([...this.#nodeIds, ...halted])];
    if (haltedPeers.join() !== this.#kept.haltedPeers.join()) this.#kept.save({ haltedPeers });
  }
}
