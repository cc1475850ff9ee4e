import { sleep } from '@dmlog/base';
import { type DiskLog, type Effects, ReplyKind } from '@dmlog/log';
import type { RegionRuns } from '@dmlog/log/internal';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { LabelledLegs } from '../devices/opened-store.js';
import type { LateAnswers } from '../requests/served.js';
import { ALL_REGIONS, type SavedMarks } from './saved-marks.js';

/** MAX_FLUSH_GROUP_COUNT. The kernel sends no further group of a batch after one has failed (flush_by_group). */
const FULL_GROUP = 32;
const REPEAT_MS = 1000;

export interface FailedMarksInit extends Pick<LateAnswers, 'reply' | 'whenServed'> {
  readonly uuid: string;
  readonly disk: Pick<DiskLog, 'regionCount' | 'bitmaps' | 'areMarksDurable' | 'distrust'>;
  readonly labelled: Pick<LabelledLegs, 'afterFailedFlush'>;
  readonly savedMarks: SavedMarks;
  /** Whether the first leg has failed no write and no fsync under this table. Never rejects. */
  readonly hasTakenAllWrites: () => Promise<boolean>;
  readonly logger: Logger;
}

interface Flush {
  readonly seq: number;
  readonly port: number;
  readonly runs: RegionRuns;
}

/**
 * Saves the marks of a lone leg's FLUSH before the kernel hears of its failure (rule: failed marks are saved). If
 * that leg has failed an fsync, the kernel takes the next writes to those regions without another mark (dm_rh_dec).
 */
export class FailedMarks {
  readonly #init: FailedMarksInit;
  /** Only the kernel's worker sends marks, so one such FLUSH is under way at most. */
  #last: Flush | null = null;
  #changes = 0;
  #isUnwritable = false;

  constructor(init: FailedMarksInit) {
    this.#init = init;
  }

  /** The next daemon must not read the file yet. */
  get isWriting(): boolean {
    return this.#changes > 0;
  }

  /** The regions that the copies of the log may wrongly call clean or unwritten. */
  get regions(): RegionRuns {
    const { uuid, disk, savedMarks } = this.#init;
    const { regionCount } = disk;
    return savedMarks.of(uuid).map(([from, to]) => [Math.min(from, regionCount), Math.min(to, regionCount)]);
  }

  /** The log has served a request. A failure is put off. */
  served(view: FrameView, port: number, effects: Effects): void {
    if (view.type !== RequestType.FLUSH || view.regionCount === 0) return;
    if ((this.#init.labelled.afterFailedFlush ?? 'fails') !== 'fails') return;
    const { seq, regionCount: length } = view;
    const runs = Array.from({ length }, (_, i) => [view.region(i), view.region(i) + 1] as const);
    this.#last = { seq, port, runs };
    if (effects.reply === ReplyKind.ERROR && this.defers(seq, effects.errno)) effects.later();
  }

  /** Call it for each late answer. True: this class gives it. */
  defers(seq: number, errno: number): boolean {
    const flush = this.#last;
    if (errno === 0 || flush?.seq !== seq) return false;
    const { hasTakenAllWrites, whenServed, reply } = this.#init;
    void hasTakenAllWrites().then((isSound) =>
      whenServed(() => (isSound ? reply(seq, flush.port, errno) : void this.#saveAndFail(flush, errno))),
    );
    return true;
  }

  /** Removes the file once the log has stored all its marks. */
  review(): void {
    const { uuid, disk, savedMarks, logger } = this.#init;
    const saved = savedMarks.of(uuid);
    if (saved.length === 0 || !disk.areMarksDurable) return;
    if (this.regions.some(([from, to]) => disk.bitmaps.clean.countRange(from, to) > 0)) return;
    this.#change(savedMarks.forget(uuid, saved)).catch((error: unknown) =>
      logger.warn(
        { uuid, err: error },
        'a list of marks cannot be removed: its regions will be copied again',
      ),
    );
  }

  /** If the file cannot be written, the kernel repeats the FLUSH. Either the log or the file may work by then. */
  async #saveAndFail({ seq, port, runs }: Flush, errno: number): Promise<void> {
    const { uuid, disk, savedMarks, whenServed, reply, logger } = this.#init;
    const mayLackMarks = runs.length >= FULL_GROUP;
    if (mayLackMarks) disk.distrust(0, disk.regionCount);
    try {
      await this.#change(savedMarks.add(uuid, mayLackMarks ? ALL_REGIONS : runs));
      this.#isUnwritable = false;
      whenServed(() => reply(seq, port, errno));
    } catch (error) {
      if (!this.#isUnwritable)
        logger.error(
          { uuid, err: error },
          'I/O waits, because neither the last leg nor stateDir takes its marks: repair the leg, or make stateDir writable',
        );
      this.#isUnwritable = true;
      await sleep(REPEAT_MS);
      whenServed(() => reply(seq, port, Errno.EAGAIN));
    }
  }

  #change(change: Promise<void>): Promise<void> {
    this.#changes++;
    return change.finally(() => this.#changes--);
  }
}
