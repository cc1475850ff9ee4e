import { excuse, playsSeries } from '../excuses.js';
import type { OperatorSite } from './operator.js';
import type { Machine } from './site.js';

/** A daemon tries a failed write of the log again each second, and a device that it could not read after 10 s. */
const COVERED_MS_MAX = 13_000;

/**
 * Checks the disks, but for a limit of the kernel. Once a lone leg has failed an fsync, a write that fails for its
 * log leaves its region out of sync (dm_rh_dec), and the next write there needs no mark. Until the log works again,
 * only a file on the machine names that region.
 */
export class Exposure {
  /** The disks alone do not tell of a write now. */
  needsMachine = false;
  #excusedUntilMs = 0;
  readonly #site: OperatorSite;

  constructor(site: OperatorSite) {
    this.#site = site;
  }

  /** The earlier series have no fault meanwhile, and so keep their course. */
  get isUncovered(): boolean {
    return this.needsMachine && !playsSeries(112);
  }

  /** Faults and writes aim at that time, in the later series. */
  get hasSavedMarks(): boolean {
    return this.#site.ledger.savedMarks.length > 0 && playsSeries(112);
  }

  check(): void {
    const { hosts, ledger, parameters, nowMs } = this.#site;
    const mayWriteUnmarked = hosts.some(
      ({ kernel: { live } }) => live?.keepsLog === true && live.logFailure && live.hash.flushFailure,
    );
    if (mayWriteUnmarked && !this.needsMachine) this.#excusedUntilMs = nowMs + COVERED_MS_MAX;
    ledger.savedMarks =
      !parameters.integratedFlush && nowMs < this.#excusedUntilMs && excuse('separate-marks')
        ? [[0, parameters.regionCount]]
        : hosts.flatMap(({ machine }) => savedMarksOn(machine));
    try {
      ledger.checkDisks(false);
      this.needsMachine = false;
    } catch {
      ledger.checkDisks(true);
      this.needsMachine = true;
    }
  }
}

const savedMarksOn = ({ stateFiles }: Machine): [number, number][] =>
  [...stateFiles].flatMap(([path, text]) =>
    /\/marks\/\w+\.json$/.test(path) ? JSON.parse(text).regions : [],
  );
