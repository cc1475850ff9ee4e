/** Tests the legs of a mirror from this machine. */

import { errorText, withTimeout } from '@dmlog/base';
import { canRead, type LegReturn, LostWritesError } from '@dmlog/block-device/internal';
import type { RecordedLeg } from '@dmlog/log';
import type { LegSearch } from './leg-search.js';
import type { LoggedMirror } from './messages.js';

/** RESUME waits for the probe. A leg that takes longer counts as neither dead nor working. */
const READ_MS_MAX = 1000;

/** Undefined: the leg is slow. Never rejects. */
export const isReadable = ({
  deviceNumber,
  offsetSectors,
}: Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>): Promise<boolean | undefined> =>
  withTimeout(
    canRead(deviceNumber ?? '', offsetSectors).catch(() => false),
    READ_MS_MAX,
  );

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

  /** Runs `search`, or joins the one under way. Null: the leg was not found in time. Never rejects. */
  async find(id: string, search: () => Promise<Found | null>): Promise<Found | null> {
    const searching =
      this.#searches.get(id) ??
      search()
        .catch(() => null)
        .finally(() => this.#searches.delete(id));
    this.#searches.set(id, searching);
    return (await withTimeout(searching, SEARCH_MS_MAX)) ?? null;
  }

  /** Logs a refusal. Null: the devices cannot be compared now. Never rejects. */
  async holdsData(id: string, subject: LegReturn): Promise<boolean | null> {
    const { whyNotLeg, look } = this.#search;
    if (whyNotLeg === undefined) return true;
    const { deviceNumber } = subject.candidate;
    const { name = deviceNumber, sequence = null } = (await look(deviceNumber).catch(() => null)) ?? {};
    const disk = `${deviceNumber} ${sequence}`;
    const before = this.#verdicts.get(id);
    if (before?.disk === disk && performance.now() < before.untilMs) return before.why === null;
    const about = { uuid: this.#mirror.uuid, leg: name };
    try {
      const why = await whyNotLeg(subject);
      this.#verdicts.set(id, { disk, why, untilMs: performance.now() + VERDICT_MS });
      if (why !== null && (before?.disk !== disk || before.why !== why))
        this.#mirror.logger.error(
          about,
          `DISK ${name} IS LEFT ALONE: it has the identity of a missing leg, but ${why}. To copy the mirror over it: dmlogctl leg replace <mirror> <disk> <disk>`,
        );
      return why === null;
    } catch (error) {
      const why = errorText(error);
      this.#verdicts.set(id, { disk, why, untilMs: 0 });
      if (before?.why !== why)
        this.#mirror.logger.warn(
          about,
          `disk ${name} is not taken back before it was compared with the mirror: ${why}`,
        );
      return null;
    }
  }

  /** The leg is absent, or in the table again. The next disk with its identity is compared anew. */
  forget(id: string): void {
    this.#verdicts.delete(id);
  }
}
