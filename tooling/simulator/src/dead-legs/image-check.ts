import { readImageRecord } from '@dmlog/log';
import { SimulationFailure } from '../failure.js';
import { BLOCKS } from '../legs.js';
import type { Disk } from './disk.js';
import type { Site } from './site.js';

/** I1: where legs differ, or could after a power cut, the image says so, or no start would trust it. */
export class ImageCheck {
  readonly #site: Site;
  /** The legs that the image names, as of a version of the log device. */
  #recorded = { version: -1, names: [] as string[] };

  constructor(site: Site) {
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
      throw new SimulationFailure('I1', 'the legs differ, and a start would trust the clean image', {
        region,
      });
    }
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
