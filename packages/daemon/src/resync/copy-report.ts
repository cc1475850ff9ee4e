import { errorText, SECTOR_BYTES } from '@dmlog/base';
import type { CopyFailure, LegIo, LegPlace, Range } from '@dmlog/block-device/internal';
import type { Logger } from '../base/logging.js';

/** A disk that fails all reads must not fill the journal. */
const REWRITES_LOGGED_FIRST = 10;
const REWRITES_LOGGED_EVERY = 1000;

const nameOf = ({ place }: LegIo): string => place.name || place.deviceNumber;

const sectorsOf = ({ from, length }: Range): string =>
  `sectors ${from / SECTOR_BYTES} to ${(from + length) / SECTOR_BYTES - 1} of the mirror`;

/** Called when sectors of a leg were rewritten, because it could not read some of them. */
export type RewriteListener = (
  uuid: string,
  leg: Pick<LegPlace, 'deviceNumber' | 'name'>,
  sectors: number,
) => void;

/** Logs the failures and repairs of one table's copies. */
export class CopyReport {
  /** Why the copies have stopped, or null. */
  failure: string | null = null;
  readonly #uuid: string;
  readonly #logger: Logger;
  readonly #onRewritten: RewriteListener | undefined;
  #rewrites = 0;

  constructor(uuid: string, logger: Logger, onRewritten?: RewriteListener) {
    this.#onRewritten = onRewritten;
    this.#uuid = uuid;
    this.#logger = logger;
  }

  rewritten(leg: LegIo, source: LegIo, range: Range): void {
    this.#onRewritten?.(this.#uuid, leg.place, range.length / SECTOR_BYTES);
    const rewrites = ++this.#rewrites;
    if (rewrites > REWRITES_LOGGED_FIRST && rewrites % REWRITES_LOGGED_EVERY !== 0) return;
    this.#logger.warn(
      { uuid: this.#uuid, leg: nameOf(leg), rewrites },
      `leg ${nameOf(leg)} could not read some of ${sectorsOf(range)}: they were rewritten from ${nameOf(source)}. Look at the health of that disk`,
    );
  }

  failed(failure: CopyFailure): void {
    if (failure.kind === 'read')
      this.#stop(`no complete leg can read ${sectorsOf(failure.range)} (${errorText(failure.error)})`);
    else if (failure.kind === 'write')
      this.#stop(
        `leg ${failure.legs.map(nameOf).join(' and ')} failed a write (${errorText(failure.error)})`,
      );
  }

  /** `error` is null if the table is of a kind that only the kernel copies. */
  notOpened(error: unknown, isHalted: boolean): void {
    if (isHalted) this.#stop(`the legs cannot be opened${error === null ? '' : ` (${errorText(error)})`}`);
    else if (error !== null)
      this.#logger.warn({ uuid: this.#uuid, err: error }, 'the legs cannot be opened: the kernel copies');
  }

  /** Only the first failure counts: the other copies under way mostly meet the same one. */
  #stop(why: string): void {
    if (this.failure !== null) return;
    this.failure = why;
    this.#logger.warn({ uuid: this.#uuid }, `the resync has stopped: ${why}`);
  }
}
