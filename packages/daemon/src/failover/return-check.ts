import { errorText } from '@dmlog/base';
import type { LegReturn } from '@dmlog/block-device/internal';
import type { Logger } from '../base/logging.js';
import type { LegSearch } from './leg-search.js';

/** A disk that stays in its place is compared again after this time. Each comparison reads many megabytes. */
const VERDICT_MS = 60_000;

/** Decides whether a disk with the identity of a missing leg may be taken back, and logs a refusal. */
export class ReturnCheck {
  readonly #search: LegSearch;
  readonly #logger: Logger;
  readonly #uuid: string;
  /** By the caller's key of the leg. `disk` changes when another disk gets the device number. */
  readonly #verdicts = new Map<string, { disk: string; why: string | null; untilMs: number }>();

  constructor(search: LegSearch, logger: Logger, uuid: string) {
    this.#search = search;
    this.#logger = logger;
    this.#uuid = uuid;
  }

  /** Null: the devices cannot be compared now. Never rejects. */
  async holdsData(key: string, subject: LegReturn): Promise<boolean | null> {
    const { whyNotLeg, look } = this.#search;
    if (whyNotLeg === undefined) return true;
    const { deviceNumber } = subject.candidate;
    const { name = deviceNumber, sequence = null } = (await look(deviceNumber).catch(() => null)) ?? {};
    const disk = `${deviceNumber} ${sequence}`;
    const before = this.#verdicts.get(key);
    if (before?.disk === disk && performance.now() < before.untilMs) return before.why === null;
    const about = { uuid: this.#uuid, leg: name };
    try {
      const why = await whyNotLeg(subject);
      this.#verdicts.set(key, { disk, why, untilMs: performance.now() + VERDICT_MS });
      if (why !== null && (before?.disk !== disk || before.why !== why))
        this.#logger.error(
          about,
          `DISK ${name} IS LEFT ALONE: it has the identity of a missing leg, but ${why}. To copy the mirror over it: dmlogctl leg replace <mirror> <disk> <disk>`,
        );
      return why === null;
    } catch (error) {
      const why = errorText(error);
      this.#verdicts.set(key, { disk, why, untilMs: 0 });
      if (before?.why !== why)
        this.#logger.warn(
          about,
          `disk ${name} is not taken back before it was compared with the mirror: ${why}`,
        );
      return null;
    }
  }

  /** The leg is absent, or in the table again. The next disk with its identity is compared anew. */
  forget(key: string): void {
    this.#verdicts.delete(key);
  }
}
