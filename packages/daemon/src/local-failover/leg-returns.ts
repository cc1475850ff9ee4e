import { type Leg, legsOfRecord } from '@dmlog/legs/internal';
import type { RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import { LegProbe } from '../failover/leg-probe.js';
import { type LegSearch, requireSameDisks } from '../failover/leg-search.js';
import type { LoggedMirror } from '../failover/messages.js';
import type { WatchedMirror } from './watched-mirror.js';

/** Searches for the missing legs of one local mirror. */
export class LegReturns {
  readonly #search: LegSearch;
  readonly #probe: LegProbe<Leg>;

  constructor(search: LegSearch, mirror: LoggedMirror) {
    this.#search = search;
    this.#probe = new LegProbe(search, mirror);
  }

  /** These legs were dropped. */
  forget(legs: readonly Leg[]): void {
    for (const { id } of legs) this.#probe.forget(id);
  }

  /** The missing legs that work and hold the mirror's data, by id, with their present numbers. */
  async find(mirror: WatchedMirror, recorded: RecordedLegs): Promise<Map<string, Leg>> {
    const all = new Map<string, Leg>();
    for (const leg of legsOfRecord(recorded).missing) {
      const found = await this.#probe.find(leg.id, () => this.#findOne(mirror, recorded, leg));
      if (found !== null) all.set(leg.id, found);
    }
    return all;
  }

  async #findOne(mirror: WatchedMirror, recorded: RecordedLegs, leg: Leg): Promise<Leg | null> {
    const source = recorded.devices.find(isComplete) ?? leg;
    let isPresent = false;
    let { sequence } = leg;
    const found = await this.#search.find(leg, recorded.boot, async (deviceNumber) => {
      isPresent = true;
      // Another disk may have the same identity. Only the disk that is compared now may be taken back.
      if (leg.identity !== null)
        sequence = (await this.#search.look(deviceNumber).catch(() => null))?.sequence ?? null;
      const fitness = await this.#probe.fitness({ ...leg, deviceNumber }, source, mirror);
      // The test of a leg claims it, and the next table or start would find it busy.
      return fitness === 'fit' && mirror.isLive;
    });
    if (!isPresent) this.#probe.forget(leg.id);
    return found === null ? null : { ...leg, deviceNumber: found, sequence };
  }

  /** Call it once a table holds the legs that were found. Rejects if one is another disk by now. */
  verify(back: readonly Leg[]): Promise<void> {
    return requireSameDisks(this.#search.look, back);
  }
}
