import { innerName } from '@dmlog/device-mapper/internal';
import type { Bio } from '../kernel/bio.js';
import { REGION_SECTORS } from '../parameters.js';
import { MIRROR_NUMBER } from '../system/system.js';
import { MIRROR_NAME } from './dmsetup.js';
import { type Below, InnerDevice } from './inner-device.js';
import type { ReadDevice } from './read-device.js';

export const ROUTES_NAME = innerName(MIRROR_NAME, 'routes');

interface RoutesTable {
  /** All its lines. */
  readonly line: string;
  /** The regions that it sends to the device for reads. */
  readonly hot: ReadonlySet<number>;
}

/** The device that takes all writes of a mirror with direct writes: dm-linear.c. */
export class RoutesDevice extends InnerDevice<RoutesTable> {
  readonly #reads: ReadDevice;

  constructor(below: Below, reads: ReadDevice) {
    super(ROUTES_NAME, below);
    this.#reads = reads;
  }

  get isHot(): boolean {
    return (this.live?.hot.size ?? 0) > 0;
  }

  protected parse(line: string): RoutesTable | null {
    const hot = new Set<number>();
    let end = 0;
    for (const [from, length, , device, offset] of line.split('\n').map((one) => one.split(' '))) {
      if (Number(from) !== end || offset !== from) return null;
      end += Number(length);
      if (device === MIRROR_NUMBER) continue;
      for (let sector = Number(from); sector < end; sector += REGION_SECTORS)
        hot.add(sector / REGION_SECTORS);
    }
    return this.below.exists && (hot.size === 0 || this.#reads.live !== null) ? { line, hot } : null;
  }

  protected map({ hot }: RoutesTable, bio: Bio): void {
    (hot.has(bio.region) ? this.#reads : this.below.kernel).submit(bio);
  }

  protected onSuspend(): void {
    if (this.#reads.hotWrites.size > 0) this.below.site.coverage.saw('extent cooled under a write');
  }

  protected isWorstMoment(hasMirrorChanged: boolean): boolean {
    return hasMirrorChanged && this.#reads.readable.length > 0;
  }
}
