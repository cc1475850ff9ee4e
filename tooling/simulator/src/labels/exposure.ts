import type { Table } from '../dead-legs/table.js';
import { excuse } from '../excuses.js';
import type { OperatorSite } from './operator.js';

/** A daemon tries a failed write of the log again each second, and a device that it could not read after 10 s. */
const COVERED_MS_MAX = 13_000;

/**
 * A known limit: the kernel writes a lone leg, or a region that is out of sync, though the log has failed. That
 * takes a failure of the last leg, or of a leg and the witness. The checks of the disks then wait until the
 * daemon can have written the log, and no fault comes meanwhile.
 */
export class Exposure {
  /** The disks do not tell of a write now. */
  isUncovered = false;
  /** When that was last seen under a table. */
  readonly #failedAtMs = new WeakMap<Table, number>();
  readonly #site: OperatorSite;

  constructor(site: OperatorSite) {
    this.#site = site;
  }

  check(): void {
    const { hosts, harm, ledger, otherDisks, nowMs } = this.#site;
    let isExcused = false;
    for (const { mapper, kernel, daemon, machine } of hosts) {
      const { table } = mapper;
      if (table === null) continue;
      // Such a kernel writes even if the log fails. Only the lost state had those marks.
      ledger.isAllWritten ||=
        ledger.isStateLost && !table.line.endsWith('handle_errors') && excuse('all-written');
      if (harm.sound.length === 0 && table.paths[0]?.works === false) {
        this.#failedAtMs.set(table, nowMs);
        // A log that can read neither its copies nor its state calls all regions dirty.
        ledger.isAllWritten ||=
          (kernel.suspended || (daemon?.running == null && ledger.isStateLost)) && excuse('all-written');
      }
      const lacksWitness = machine.witnessFile.fails || otherDisks.some(({ worksForAll }) => !worksForAll);
      const lacksCopy = lacksWitness || (hosts.length > 1 && harm.sound.length === 0);
      const isFailing = hosts.some((host) => host.mapper.table?.paths.some(({ works }) => !works));
      // Nothing shows a reconnecting clusterd that the leg which it cannot read has no later marks.
      const isUnproven = hosts.length > 1 && isFailing && (lacksWitness || otherDisks.length === 0);
      ledger.isAllWritten ||=
        isUnproven && ledger.isStateLost && kernel.wide.reconnecting > 0 && excuse('all-written');
      if (lacksCopy && kernel.live?.inSync === false && isFailing) this.#failedAtMs.set(table, nowMs);
      if (lacksWitness && (this.isUncovered || this.#failedAtMs.has(table)))
        this.#failedAtMs.set(table, nowMs);
      isExcused ||= nowMs < (this.#failedAtMs.get(table) ?? Number.NEGATIVE_INFINITY) + COVERED_MS_MAX;
    }
    try {
      ledger.checkDisks();
      this.isUncovered = false;
    } catch (error) {
      if (!isExcused || !excuse('unlogged-write')) throw error;
      this.isUncovered = true;
    }
  }
}
