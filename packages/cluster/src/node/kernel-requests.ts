import { Errno } from '@dmlog/protocol';
import { EntryType, entry, regionEntries } from '../agreed/entries.js';
import type { ClusterEffects } from '../cluster-effects.js';
import type { MirrorLifecycle } from './mirror-lifecycle.js';
import type { Participation } from './participation.js';
import type { ReplicaCore } from './replica-core.js';

/**
 * The kernel's requests that change a replica: marks, clears, flushes and recovery. `Replica` states their
 * contracts.
 */
export class KernelRequests {
  readonly #core: ReplicaCore;
  readonly #lifecycle: MirrorLifecycle;
  readonly #group: Participation;

  constructor(core: ReplicaCore, lifecycle: MirrorLifecycle, group: Participation) {
    this.#core = core;
    this.#lifecycle = lifecycle;
    this.#group = group;
  }

  mark(regions: readonly number[]): void {
    const { marks, commits, member, state } = this.#core;
    const fresh = regions.filter((region) => marks.add(region));
    // A region that is held already may be missing on an image that cannot be written.
    const failed = member?.disk.failed ?? 0;
    if (failed > 0 && fresh.length < regions.length && commits.isEmpty) commits.awaitPosition(failed);
    else if (fresh.length < regions.length && this.#core.isImageBehindRecovery)
      return commits.add(this.#core.submit(regionEntries(EntryType.MARK, regions)), regions);
    if (fresh.length === 0) return;
    // Not while tables are being reloaded: a mark might keep a region in doubt from its recovery.
    if (
      state?.needReload.size === 0 &&
      this.#core.operational &&
      this.#lifecycle.mirrorState === 'live' &&
      !this.#lifecycle.flushFailed
    )
      marks.addAhead(fresh, state);
    commits.add(this.#core.submit(regionEntries(EntryType.MARK, fresh)), fresh);
  }

  clear(regions: readonly number[], effects: ClusterEffects): void {
    if (this.#lifecycle.flushFailed) return;
    const { marks, state } = this.#core;
    // This includes regions that are not in sync now: they may have been when the kernel asked.
    for (const region of regions) marks.clear(region);
    if (state !== null) this.#core.releaseIfUrgent(effects);
  }

  flush(seq: number, port: number, effects: ClusterEffects): void {
    const core = this.#core;
    if (core.image?.refused === true || core.controls.failsFlush || this.#isImageAheadOfLeg) {
      this.#lifecycle.flushFailed = true;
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

  /** The writer has stored all marks, and fails them all the same. See `ImageWriter.isAheadOfLeg`. */
  get #isImageAheadOfLeg(): boolean {
    const { member, parameters } = this.#core;
    if (parameters.labelled !== true || member?.operational !== true) return false;
    return member.disk.failed > 0 && member.disk.failed === member.disk.marks;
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
    if (state === null || !core.operational) return;
    const { mirrorState } = this.#lifecycle;
    // The group refused this table's reconnect, and has admitted the node since. The kernel cannot suspend the
    // table, as its reload needs, before it has an answer.
    if (mirrorState === 'suspended') return effects.pair(0, 0);
    if (mirrorState !== 'live' || core.controls.defersWork) return;
    timeouts.asksForWork(nowMs);
    const { recoveryHolds, copiesByDaemon } = core.controls;
    core.controls.wasDeniedWork = recoveryHolds.size > 0 && state.work.count > 0 && !copiesByDaemon;
    core.recovery.ask(state, nodeId, seq, port, effects, (entries) => core.submit(entries));
  }

  setRegionSync(region: number, inSync: boolean, seq: number, port: number, effects: ClusterEffects): void {
    if (this.#core.state === null) return;
    if (!inSync) return this.#group.legFailed(region, seq, port, effects);
    this.recovered(region);
    effects.ack();
  }

  /** The region was copied. True if it is in sync now, and marked by this node. */
  recovered(region: number): boolean {
    const { state, marks, timeouts, nodeId, nowMs } = this.#core;
    if (state === null) return false;
    timeouts.recovers(nowMs);
    const isInSync = this.#core.recovery.done(state, nodeId, region);
    if (isInSync) marks.add(region);
    // Another node may wait for the end of this recovery, if the region was given up meanwhile.
    this.#core.announce(state.givenUp.get(region));
    return isInSync;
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
