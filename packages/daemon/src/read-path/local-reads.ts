import { type LegPlace, openLegs, type Range } from '@dmlog/block-device/internal';
import { staleInTable } from '@dmlog/legs/internal';
import { CoreLog, type DirtyLog, DiskLog, type RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type {
  DirectReads,
  ReadVerdict,
  RepairableLegs,
  Rewrite,
  ServedCounters,
} from '../requests/served.js';
import type { Copier } from '../resync/copier.js';
import { legsOf, regionsOf, survivorsOf, unsure, verdictOf } from './verdict.js';

const isRebuiltFromFirst = ({ devices, inTable }: RecordedLegs): boolean =>
  inTable > 1 && devices.every((leg, at) => isComplete(leg) === (at === 0));

/** Serves the read path and the repairs of a local mirror with what its log knows. */
export class LocalReads implements DirectReads, RepairableLegs {
  readonly #log: DirtyLog;
  readonly #mirror: ServedLegs;
  readonly #counters: ServedCounters;
  readonly #copier: Pick<Copier, 'hasAnsweredEarly' | 'rebuildsFromSeveral' | 'completePlaces'> | undefined;

  constructor(log: DirtyLog, mirror: ServedLegs, counters: ServedCounters, copier: Copier | undefined) {
    this.#copier = copier;
    this.#log = log;
    this.#mirror = mirror;
    this.#counters = counters;
  }

  completeLegs(): readonly LegPlace[] | null {
    return legsOf(this.verdict());
  }

  verdict(): ReadVerdict {
    const verdict = this.#verdictByRecord();
    const places = verdict.kind === 'unsure' && this.#mayHaveUncopiedWrites && this.#copier?.completePlaces;
    return places ? { kind: 'places', places } : verdict;
  }

  /** Rule: no read beside an uncopied write. The copier's state outlives a daemon that could read the record. */
  get #mayHaveUncopiedWrites(): boolean {
    const { facts, isInSync } = this.#mirror;
    const log = this.#log;
    if (!(log instanceof CoreLog) || log.hasLostState || facts.hasWrongFirst || isInSync) return false;
    return this.#copier?.hasAnsweredEarly === true || this.#copier?.rebuildsFromSeveral === true;
  }

  #verdictByRecord(): ReadVerdict {
    const { failover, recorded, facts, acknowledgesFailed, mayHaveFailedLeg, isInSync, labelled } =
      this.#mirror;
    const { needsTable } = this.#log.summary();
    if (facts.isFirstStale) return { kind: 'stale' };
    // Without failover the record does not say which legs a copy has still to reach.
    if (failover === null && !(this.#log instanceof DiskLog && isInSync))
      return unsure(
        'it is not in sync on a log device, and deadLegs or cluster.reload leave its legs to you',
      );
    // The lost daemon may have answered early. The kernel would then read the target of a rebuild without asking.
    if (this.#log instanceof DiskLog && this.#log.hasLostState) {
      const mayHaveStaleLeg = facts.hasWrongFirst || (recorded !== null && staleInTable(recorded).length > 0);
      if (labelled !== undefined && mayHaveStaleLeg)
        return recorded === null ? { kind: 'stale' } : survivorsOf(recorded, this.#mirror.failures.unsound);
      if (recorded !== null && isRebuiltFromFirst(recorded)) return verdictOf(recorded, null);
    }
    if (recorded !== null && !facts.hasWrongFirst && this.#copier?.rebuildsFromSeveral === true)
      return survivorsOf(recorded, this.#mirror.failures.unsound);
    if (recorded === null || facts.hasWrongFirst || needsTable === 'reconnected')
      return unsure('its legs are not known yet');
    // After an early answer the mirror could read a stale leg. A table that the daemon copies has handle_errors.
    if (acknowledgesFailed && recorded.inTable > 1 && this.#copier?.hasAnsweredEarly !== true)
      return unsure('its table lacks handle_errors');
    const hasFailed = mayHaveFailedLeg || needsTable != null || this.#counters.legFailures > 0;
    return verdictOf(recorded, hasFailed ? 'a leg has failed' : null);
  }

  /**
   * A region that is not marked has no write under way, and its next write needs a request. So a block of it is
   * copied while no request is answered.
   */
  async rewrite({ leg, source, blocks, buffer, withoutRequests, isStopped }: Rewrite): Promise<Range[]> {
    const written: Range[] = [];
    const [from, to] = await openLegs([source, leg]);
    try {
      for (const block of blocks) {
        if (isStopped() || !this.#isUnmarked(block) || !this.#isComplete(source.deviceNumber)) continue;
        const data = buffer.subarray(0, block.length);
        await withoutRequests(async () => {
          // The source may have old data there, which a first write would not remove from a blank disk.
          if (this.#isUnwritten(block)) data.fill(0);
          else await from?.read(data, block.from);
          // After a failed write the block stays unreadable, which the caller notices.
          await to?.write(data, block.from).catch(() => {});
        });
        written.push(block);
      }
    } finally {
      await Promise.all([from?.close(), to?.close()]);
    }
    return written;
  }

  dropLeg(deviceNumber: string): void {
    this.#mirror.failures.addUnreadable(deviceNumber);
  }

  #isUnmarked(block: Range): boolean {
    const log = this.#log;
    const [from, to] = regionsOf(block, log);
    const isCleared = (region: number): boolean =>
      log.countRegions(region, region + 1).clean === 1 || (log instanceof DiskLog && log.isLazy(region));
    return this.#mirror.isLive && Array.from({ length: to - from }, (_, i) => from + i).every(isCleared);
  }

  #isUnwritten(block: Range): boolean {
    const unwritten = this.#mirror.labelled?.unwritten() ?? null;
    const [from, to] = regionsOf(block, this.#log);
    return (
      unwritten !== null &&
      Array.from({ length: to - from }, (_, i) => from + i).every((region) => unwritten.get(region))
    );
  }

  #isComplete(deviceNumber: string): boolean {
    return this.completeLegs()?.some((leg) => leg.deviceNumber === deviceNumber) === true;
  }
}
