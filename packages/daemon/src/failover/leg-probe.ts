/** Tests the legs of a mirror from this machine. */

import { errorText, withTimeout } from '@dmlog/base';
import { type LegReturn, LostWritesError } from '@dmlog/block-device/internal';
import type { Leg } from '@dmlog/legs/internal';
import type { RecordedLeg } from '@dmlog/log';
import type { LegSearch } from './leg-search.js';
import type { LoggedMirror } from './messages.js';

/**
 * Whether a leg passes a flush. Never rejects.
 *
 * @param onLostCache must have the failure handled (rule: a failed flush is not forgotten). A leg reports a lost cache
 * only once.
 */
export async function passesFlush(
  leg: RecordedLeg,
  flush: LegSearch['flush'],
  onLostCache?: () => void,
): Promise<boolean> {
  try {
    await flush([leg]);
    return true;
  } catch (error) {
    if (error instanceof LostWritesError) onLostCache?.();
    return false;
  }
}

/** The ids of the legs that fail `works`. */
export async function failingLegs(
  legs: readonly Leg[],
  works: (leg: Leg) => Promise<boolean>,
): Promise<string[]> {
  const working = await Promise.all(legs.map((leg) => works(leg)));
  return legs.flatMap(({ id }, at) => (working[at] ? [] : id));
}

/** `mismatch`: the disk works, but does not hold the mirror's data. `away`: it is absent, or cannot be compared now. */
export type Fitness = 'fit' | 'mismatch' | 'away';

export type ComparedMirror = Pick<LegReturn, 'sectors' | 'logDevice'>;

/** A leg that does not answer for so long is out of reach. */
const SEARCH_MS_MAX = 10_000;
/** A disk that stays in its place is compared again after this time. Each comparison reads many megabytes. */
const VERDICT_MS = 60_000;

/** Searches for the legs of one mirror, and decides whether a disk with a missing leg's identity may be taken back. */
export class LegProbe<Found> {
  readonly #search: LegSearch;
  readonly #mirror: LoggedMirror;
  /** By the leg's id. A read that hangs keeps its thread, so a leg gets one search at a time. */
  readonly #searches = new Map<string, Promise<Found | null>>();
  /** By the leg's id. `disk` changes when another disk gets the device number. */
  readonly #verdicts = new Map<string, { disk: string; why: string | null; untilMs: number }>();

  constructor(search: LegSearch, mirror: LoggedMirror) {
    this.#search = search;
    this.#mirror = mirror;
  }

  /**
   * Runs `search`, or joins the one under way. Null: the leg was not found in time. While a search is overdue, that is
   * the answer at once. Never rejects.
   */
  find(id: string, search: () => Promise<Found | null>): Promise<Found | null> {
    const begin = async (): Promise<Found | null> => {
      const running = search()
        .catch(() => null)
        .finally(() => this.#searches.delete(id));
      return (await withTimeout(running, SEARCH_MS_MAX)) ?? null;
    };
    const searching = this.#searches.get(id) ?? begin();
    this.#searches.set(id, searching);
    return searching;
  }

  /**
   * Compares the disk that was found for a missing leg with a complete leg, and logs a mismatch. Never rejects.
   *
   * @param leg with the disk's present number.
   */
  fitness(leg: Leg, source: RecordedLeg, { sectors, logDevice }: ComparedMirror): Promise<Fitness> {
    const placeOf = ({ deviceNumber, offsetSectors }: RecordedLeg) => ({
      deviceNumber: deviceNumber ?? '',
      offsetSectors,
    });
    const subject = { candidate: placeOf(leg), source: placeOf(source), sectors, logDevice };
    return this.#compare(leg.id, subject);
  }

  async #compare(id: string, subject: LegReturn): Promise<Fitness> {
    const { whyNotLeg, look } = this.#search;
    if (whyNotLeg === undefined) return 'fit';
    const { deviceNumber } = subject.candidate;
    const { name = deviceNumber, sequence = null } = (await look(deviceNumber).catch(() => null)) ?? {};
    const disk = `${deviceNumber} ${sequence}`;
    const before = this.#verdicts.get(id);
    if (before?.disk === disk && performance.now() < before.untilMs)
      return before.why === null ? 'fit' : 'mismatch';
    const about = { uuid: this.#mirror.uuid, leg: name };
    try {
      const why = await whyNotLeg(subject);
      this.#verdicts.set(id, { disk, why, untilMs: performance.now() + VERDICT_MS });
      if (why !== null && (before?.disk !== disk || before.why !== why))
        this.#mirror.logger.error(
          about,
          `DISK ${name} IS LEFT ALONE: it has the identity of a missing leg, but ${why}. To copy the mirror over it: dmlogctl leg replace <mirror> <disk> <disk>`,
        );
      return why === null ? 'fit' : 'mismatch';
    } catch (error) {
      const why = errorText(error);
      this.#verdicts.set(id, { disk, why, untilMs: 0 });
      if (before?.why !== why)
        this.#mirror.logger.warn(
          about,
          `disk ${name} is not taken back before it was compared with the mirror: ${why}`,
        );
      return 'away';
    }
  }

  /** The leg is absent, or in the table again. The next disk with its identity is compared anew. */
  forget(id: string): void {
    this.#verdicts.delete(id);
  }
}

/** Called for a leg that has failed a read in the mirror with the log `uuid`, and may have bad sectors. */
export type FailedReadListener = (
  uuid: string,
  leg: Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>,
) => void;
