import { type DirtyLog, DiskLog, type Effects } from '@dmlog/log';
import type { RegionRuns } from '@dmlog/log/internal';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type { DirectWrites, ServedCounters } from '../requests/served.js';

export interface LocalWritesInit {
  readonly log: DirtyLog;
  readonly mirror: ServedLegs;
  readonly counters: ServedCounters;
  /** Has the log do something, and performs what it asks for. */
  readonly step: (change: (effects: Effects) => void) => void;
  /** See {@link LocalWrites.needsTable}. */
  readonly onTableNeeded: () => void;
}

/** What the log of one machine's mirror does for its hot extents. */
export class LocalWrites implements DirectWrites {
  readonly #init: LocalWritesInit;
  readonly #disk: DiskLog | null;

  constructor(init: LocalWritesInit) {
    this.#init = init;
    this.#disk = init.log instanceof DiskLog ? init.log : null;
  }

  obstacle(): string | null {
    const { failover, hasDroppedLog, recorded, isInSync } = this.#init.mirror;
    if (this.#disk === null || hasDroppedLog) return 'its log is in memory';
    if (failover === null) return 'deadLegs or cluster.reload leave its legs to you';
    if (this.#disk.isLazyClearOff) return 'lazy clear is off';
    if (recorded === null) return 'its legs are not known yet';
    if (recorded.inTable < Math.max(2, recorded.devices.length)) return 'a leg is missing';
    if (!isInSync) return 'it is not in sync';
    return this.#disk.isSound ? null : 'a leg or the log device has failed';
  }

  keepHot(runs: RegionRuns): void {
    this.#init.step((effects) => this.#disk?.keepHot(runs, effects));
  }

  get isDurable(): boolean {
    return this.#disk?.areHotMarksDurable === true;
  }

  outcomeUnknown(): void {
    if (this.#disk?.distrustHot() !== true) return;
    this.#init.mirror.survivors?.loseHotLetters();
    this.#init.onTableNeeded();
  }

  /** Hot regions are in doubt until a reload. If a leg has failed, the failover chooses the next table. */
  get needsTable(): boolean {
    const { mayHaveFailedLeg, failures } = this.#init.mirror;
    return (
      this.#disk?.areHotWritesUnconfirmed === true && !mayHaveFailedLeg && failures.unflushed.length === 0
    );
  }

  legsFailed(deviceNumbers: readonly string[]): boolean {
    const { mirror, counters, step } = this.#init;
    const { recorded, failover } = mirror;
    const legs = recorded?.devices.slice(0, recorded.inTable).map(({ deviceNumber }) => deviceNumber);
    const failed = deviceNumbers.filter((number) => legs?.includes(number) !== false);
    // The table has lost these legs already.
    if (failed.length === 0) return false;
    // First: once the log distrusts, a stale leg counts as failed, though the failover has not learned of it.
    const unreported = failed.filter((one) => !mirror.failures.all.includes(one));
    // Such a leg may have lost its cache, too (rule: a failed flush is not forgotten).
    this.#disk?.distrust(0, 0);
    for (const number of unreported) {
      counters.legFailures++;
      mirror.failures.add(number);
      step((effects) => this.#disk?.checkLegs(effects));
    }
    return failover !== null && failed.length < (legs?.length ?? 0);
  }
}
