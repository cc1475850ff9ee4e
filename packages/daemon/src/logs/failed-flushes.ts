import { sleep } from '@dmlog/base';
import { type DiskLog, type Effects, ReplyKind } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import type { LabelledLegs } from '../devices/opened-store.js';
import type { LateAnswers } from '../requests/served.js';
import { type LoneTable, mayHaveFailedFsync } from './unlogged-writes.js';

const REPEAT_MS = 1000;

export const LAST_LEG_WAIT = 'I/O waits until that leg works, or is unplugged';

interface FailedFlushesInit extends LoneTable, Pick<LateAnswers, 'reply' | 'whenServed'> {
  readonly disk: Pick<DiskLog, 'areMarksDurable'>;
  readonly labelled: Pick<LabelledLegs, 'afterFailedFlush' | 'hasDurableMarks' | 'isFirstPulled'>;
  readonly logger: Logger;
}

/**
 * Fails a lone leg's FLUSH only if no unmarked write can follow (rule: no failed mark after a failed fsync).
 * Otherwise the kernel repeats the FLUSH, and the log its write.
 */
export class FailedFlushes {
  readonly #init: FailedFlushesInit;
  /** Only the kernel's worker sends marks, so one such FLUSH is under way at most. */
  #last: { readonly seq: number; readonly port: number } | null = null;
  #isRepeated = false;

  constructor(init: FailedFlushesInit) {
    this.#init = init;
  }

  /** A suspend would wait too. */
  get isWaiting(): boolean {
    return this.#isRepeated && !this.#init.disk.areMarksDurable;
  }

  /** The log has served a request. A failure is put off. */
  served(view: FrameView, port: number, effects: Effects): void {
    const { labelled } = this.#init;
    if (view.type !== RequestType.FLUSH || (labelled.afterFailedFlush ?? 'fails') !== 'fails') return;
    // Only an integrated flush names its marks.
    if (view.regionCount === 0 && labelled.hasDurableMarks === true) return;
    this.#last = { seq: view.seq, port };
    if (effects.reply === ReplyKind.ERROR && this.defers(view.seq, effects.errno)) effects.later();
  }

  /** Call it for each late answer. True: this class gives it. */
  defers(seq: number, errno: number): boolean {
    if (errno === 0 || this.#last?.seq !== seq) return false;
    void this.#answer(seq, this.#last.port, errno);
    return true;
  }

  async #answer(seq: number, port: number, errno: number): Promise<void> {
    const { uuid, labelled, whenServed, reply, logger } = this.#init;
    const mustWait = (await mayHaveFailedFsync(this.#init)) && !(await labelled.isFirstPulled());
    if (mustWait && !this.#isRepeated)
      logger.error({ uuid }, `THE LAST LEG HAS FAILED, and takes no marks: ${LAST_LEG_WAIT}`);
    this.#isRepeated = mustWait;
    if (mustWait) await sleep(REPEAT_MS);
    whenServed(() => reply(seq, port, mustWait ? Errno.EAGAIN : errno));
  }
}
