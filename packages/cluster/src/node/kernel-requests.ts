import { Errno } from '@dmlog/protocol';
import { EntryType, entry, regionEntries } from '../agreed/entries.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { MirrorLife } from './mirror-life.js';
import type { Participation } from './participation.js';
import type { ReplicaCore } from './replica-core.js';

/**
 * The kernel's requests that change a replica: marks, clears, flushes and recovery. `Replica` states their
 * contracts.
 */
export class KernelRequests {
  readonly #core: ReplicaCore;
  readonly #life: MirrorLife;
  readonly #group: Participation;

  constructor(core: ReplicaCore, life: MirrorLife, group: Participation) {
    this.#core = core;
    this.#life = life;
    this.#group = group;
  }

  mark(regions: readonly number[]): void {
    const { marks, commits, member, state } = this.#core;
    const fresh = regions.filter((region) => marks.add(region));
    // A region that is held already may be missing on an image that cannot be written: recovered regions are
    // held without a MARK.
    const failed = member?.disk.failed ?? 0;
    if (failed > 0 && fresh.length < regions.length && commits.isEmpty) commits.awaitPosition(failed);
    if (fresh.length === 0) return;
    // Not while tables are being reloaded: a mark might keep a region in doubt from its recovery.
    if (
      state?.needReload.size === 0 &&
      this.#core.operational &&
      this.#life.standing === 'live' &&
      !this.#life.flushFailed
    )
      marks.addAhead(fresh, state);
    commits.add(this.#core.submit(regionEntries(EntryType.MARK, fresh)), fresh);
  }

  clear(regions: readonly number[], effects: ClusterEffects): void {
    if (this.#life.flushFailed) return;
    const { marks, state, nowMs } = this.#core;
    // Also for a region that is not in sync: it may have been when the kernel asked.
    for (const region of regions) marks.clear(region);
    if (state !== null) marks.hurry(nowMs, effects);
  }

  flush(seq: number, port: number, effects: ClusterEffects): void {
    const core = this.#core;
    if (core.image?.refused === true || core.steering.failsFlush) {
      this.#life.flushFailed = true;
      return effects.fail(Errno.EIO);
    }
    this.#group.settle(effects);
    const { commits } = core;
    // Regions that are dirty in the state need no message. But the image has them only once it was written.
    if (core.image !== null && commits.isEmpty && core.operational && this.#imageIsUnknown)
      commits.awaitPosition(1);
    if (!commits.isEmpty) {
      if (commits.wait(seq, port)) effects.later();
    } else if (core.operational) effects.ack();
    else this.#group.stall(seq, port, effects);
  }

  /** No writer has confirmed yet that the image belongs to this history. */
  get #imageIsUnknown(): boolean {
    return this.#core.member?.disk.marks === 0;
  }

  askForWork(seq: number, port: number, effects: ClusterEffects): void {
    const core = this.#core;
    const { state, timeouts, nodeId, nowMs } = core;
    // This kernel has nothing to recover here. Without an answer an operator could not remove the mirror for
    // 15 s.
    if (this.#group.refusal !== null) return effects.pair(0, 0);
    if (state === null || !core.operational || this.#life.standing !== 'live') return;
    if (core.steering.defersWork) return;
    timeouts.asksForWork(nowMs);
    core.steering.wasDeniedWork = core.steering.recoveryHolds.size > 0 && state.work.count > 0;
    core.recovery.ask(state, nodeId, seq, port, effects, (entries) => core.submit(entries));
  }

  setRegionSync(region: number, inSync: boolean, seq: number, port: number, effects: ClusterEffects): void {
    const { state, marks, timeouts, nodeId, nowMs } = this.#core;
    if (state === null) return;
    if (!inSync) return this.#group.legFailed(region, seq, port, effects);
    timeouts.recovers(nowMs);
    if (this.#core.recovery.done(state, nodeId, region)) marks.add(region);
    // Another node may wait for the end of this recovery, if the region was given up meanwhile.
    this.#core.announce(state.givenUp.get(region));
    effects.ack();
  }

  stopRecovery(effects: ClusterEffects): void {
    const core = this.#core;
    const { state, timeouts, nodeId } = core;
    timeouts.stopsRecovery();
    if (!core.recovery.stop(state, nodeId, effects)) return;
    core.announce(true);
    core.recovery.releases(core.submit([entry(EntryType.RELEASE)]));
  }
}
