import { readImageRecord } from '@dmlog/log';
import { excuse } from '../excuses.js';
import { SimulationFailure } from '../failure.js';
import { BLOCKS } from '../legs.js';
import type { Disk } from './disk.js';
import type { FaultSite } from './faults.js';

/** I1: where legs differ, or could after a power cut, the image says so, or no start would trust it. */
export class ImageCheck {
  readonly #site: FaultSite;
  /** The legs that the image names, as of a version of the log device. */
  #recorded = { version: -1, names: [] as string[] };
  #refusedBy: object | null | undefined;

  constructor(site: FaultSite) {
    this.#site = site;
  }

  /** Call it after each step. */
  check(): void {
    const { logDisk, ledger, coverage, parameters } = this.#site;
    if (ledger.isPastLimit) return;
    const legs = this.#legs;
    for (let region = 0; region < logDisk.regionCount; region++) {
      if (!logDisk.isClean(region) || ledger.lostRegions.has(region) || areEqual(legs, region)) continue;
      if (ledger.isLogOutdated)
        return coverage.saw(
          `${parameters.clustered ? 'cluster' : 'local mirror'} wrote without its log device`,
        );
      if (this.#awaitsNextTable()) return;
      throw new SimulationFailure('I1', 'the legs differ, and a start would trust the clean image', {
        region,
      });
    }
  }

  /** Without `handle_errors` a refused table writes unlogged. Only that daemon has the next table copy everything. */
  #awaitsNextTable(): boolean {
    const { hosts, parameters, ledger } = this.#site;
    const [host] = hosts;
    if (parameters.handlesErrors || host === undefined) return false;
    const { kernel, mapper, daemon } = host;
    if (kernel.live?.logFailure === true) this.#refusedBy = daemon;
    if (this.#refusedBy === undefined || !excuse('no-handle-errors')) return false;
    ledger.isPastLimit = daemon !== this.#refusedBy;
    return ledger.isPastLimit || kernel.live?.logFailure === true || mapper.isBusy;
  }

  get #legs(): Disk[] {
    const { logDisk, disks } = this.#site;
    const { version, media } = logDisk;
    if (this.#recorded.version !== version)
      this.#recorded = { version, names: readImageRecord(media)?.devices.map(({ name }) => name) ?? [] };
    return disks.filter(({ name, state }) => state !== 'dead' && this.#recorded.names.includes(name));
  }
}

function areEqual(legs: readonly Disk[], region: number): boolean {
  for (let block = region * BLOCKS; block < (region + 1) * BLOCKS; block++) {
    const value = legs[0]?.visible[block];
    for (const { visible, durable } of legs)
      if (visible[block] !== value || durable[block] !== value) return false;
  }
  return true;
}
