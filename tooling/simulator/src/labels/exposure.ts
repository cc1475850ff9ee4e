import { excuse } from '../excuses.js';
import type { OperatorSite } from './operator.js';

/** A daemon tries a failed write of the log again each second, and a device that it could not read after 10 s. */
const COVERED_MS_MAX = 13_000;

/**
 * Checks the disks, but for a limit of the kernel. Once a lone leg has failed an fsync, a write that fails for its
 * log leaves its region out of sync (dm_rh_dec), and the next write there needs no mark. The checks then wait until
 * the daemon can have written the log, and no fault comes meanwhile.
 */
export class Exposure {
  /** The disks do not tell of a write now. */
  isUncovered = false;
  #excusedUntilMs = 0;
  readonly #site: OperatorSite;

  constructor(site: OperatorSite) {
    this.#site = site;
  }

  check(): void {
    const { hosts, ledger, nowMs } = this.#site;
    ledger.mayWriteUnmarked = hosts.some(
      ({ kernel: { live } }) => live?.keepsLog === true && live.logFailure && live.hash.flushFailure,
    );
    if (ledger.mayWriteUnmarked && !this.isUncovered) this.#excusedUntilMs = nowMs + COVERED_MS_MAX;
    ledger.isAllWritten ||= this.#doubtsLoneLeg && excuse('all-written');
    try {
      ledger.checkDisks();
      this.isUncovered = false;
    } catch (error) {
      if (nowMs >= this.#excusedUntilMs || !excuse('last-leg-fsync')) throw error;
      this.isUncovered = true;
    }
  }

  /** The daemon has lost its state, and cannot rule such writes out: the leg has failed, or its letter is gone. */
  get #doubtsLoneLeg(): boolean {
    return this.#site.hosts.some(
      ({ hasLostState, kernel: { live }, mapper }) =>
        hasLostState &&
        live?.keepsLog === true &&
        (live.letters[0] === 'D' || mapper.table?.paths[0]?.works === false || !mapper.exists),
    );
  }
}
