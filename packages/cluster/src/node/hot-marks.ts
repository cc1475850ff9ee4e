import { areSameRuns, type RegionRuns, regionsIn } from '@dmlog/log/internal';
import { EntryType, regionEntries } from '../agreed/entries.js';
import type { MirrorLifecycle } from './mirror-lifecycle.js';
import type { ReplicaCore } from './replica-core.js';

/**
 * The marks of this node's hot extents (rule: hot means durably dirty). To the group they look like regions
 * that the kernel writes all the time. So no region is recovered under them, and the reload that comes before
 * each recovery takes them back.
 */
export class HotMarks {
  readonly #core: ReplicaCore;
  readonly #lifecycle: MirrorLifecycle;
  #serial = 0;

  constructor(core: ReplicaCore, lifecycle: MirrorLifecycle) {
    this.#core = core;
    this.#lifecycle = lifecycle;
  }

  /** The number of regions that are kept marked. */
  get count(): number {
    return regionsIn(this.#core.marks.pinned);
  }

  /** Why no extent may be hot now, or null. */
  get obstacle(): string | null {
    const { state, operational, member, image, controls, marks } = this.#core;
    if (marks.isLazyClearOff) return 'lazy clear is off';
    if (state === null || !operational || this.#lifecycle.mirrorState !== 'live')
      return 'this node has no quorum, or has not caught up';
    const isInSync = state.inSyncCount === state.regionCount && state.needReload.size === 0;
    if (!isInSync || this.#core.isImageBehindRecovery) return 'it is not in sync';
    const isImageGood = image?.refused === false && !image.outage.isOutdated && member?.disk.failed === 0;
    const isSound =
      isImageGood && !this.#lifecycle.flushFailed && !controls.holdsMarks && !controls.failsFlush;
    return isSound ? null : 'a leg or the log device has failed';
  }

  /** A FLUSH that had come with the last {@link keep} would be answered by now. */
  get isDurable(): boolean {
    const { commits, member, operational } = this.#core;
    return operational && (member?.disk.marks ?? 0) > 0 && commits.isSettled(this.#serial);
  }

  /**
   * Marks these regions, and keeps them marked until a later call leaves them out. False: nothing changes.
   */
  keep(runs: RegionRuns): boolean {
    const core = this.#core;
    if (areSameRuns(runs, core.marks.pinned)) return false;
    core.marks.pin(runs);
    const fresh = core.marks.addPinned();
    if (fresh.length > 0) core.commits.add(core.submit(regionEntries(EntryType.MARK, fresh)), fresh);
    this.#serial = core.commits.serial;
    return true;
  }

  /** Any region that an earlier process has held may be hot. All stay marked until the first {@link keep}. */
  inherit(): void {
    this.#core.marks.pin([[0, this.#core.parameters.regionCount]]);
  }
}
