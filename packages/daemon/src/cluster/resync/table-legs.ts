import { type LegIo, openLegs } from '@dmlog/block-device/internal';
import type { CopyLegs, Leg } from '@dmlog/legs/internal';
import { mayWriteLegs } from '../../devices/live-mirror.js';
import { guardedLeg } from '../../resync/guarded-legs.js';
import { openAnyLegs, writableLegs } from '../../resync/open-legs.js';
import type { OpenLegs } from '../../resync/running-copies.js';
import type { TablePlace } from '../legs/own-table.js';

/**
 * The legs of one clustered table, open for copies. They are the devices that the table holds: a disk that was
 * plugged again has another number, and has lost its cache.
 */
export class TableLegs {
  readonly #places: readonly TablePlace[];
  readonly #legs: readonly LegIo[];

  /**
   * Null: the daemon must leave these legs to the kernel.
   *
   * @param beforeWrite as for `guardedLeg`.
   */
  static async open(
    findPlaces: () => Promise<readonly TablePlace[] | null>,
    beforeWrite: (id: string, from: number, to: number) => Promise<void> | undefined,
  ): Promise<TableLegs | null> {
    const places = await writableLegs(findPlaces, mayWriteLegs);
    if (places === null) return null;
    const guarded = (leg: LegIo, at: number): LegIo =>
      guardedLeg(leg, (from, to) => beforeWrite(places[at]?.identity ?? '', from, to));
    return new TableLegs(places, (await openAnyLegs(openLegs, places)).map(guarded));
  }

  private constructor(places: readonly TablePlace[], legs: readonly LegIo[]) {
    this.#places = places;
    this.#legs = legs;
  }

  select({ legs, sources }: CopyLegs): OpenLegs {
    const open = ({ id }: Leg): LegIo[] => this.#legs.filter((_, at) => this.#places[at]?.identity === id);
    return { legs: legs.flatMap(open), sources: sources.flatMap(open) };
  }

  placesOf(legs: readonly LegIo[]): TablePlace[] {
    return this.#places.filter((_, at) => legs.includes(this.#legs[at] as LegIo));
  }

  close(): void {
    for (const leg of this.#legs) void leg.close();
  }
}
