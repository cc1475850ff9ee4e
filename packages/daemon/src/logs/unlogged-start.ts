import { type DiskLog, type Effects, ReplyKind } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { WriteGate } from '../local-failover/write-gate.js';

interface UnloggedStartInit {
  readonly disk: Pick<DiskLog, 'state' | 'hasUnwrittenMarks' | 'isInSync' | 'summary'>;
  /** The table lacks `handle_errors`, so the kernel writes whatever a FLUSH says. */
  readonly hidesFailures: () => boolean;
  /** Repeats the write that has failed. */
  readonly write: () => void;
}

/**
 * For a bare table that begins on a failing log device, whose image may call out-of-sync regions clean. The kernel
 * would write them to one leg without a mark (rule: no write before the image). So these writes wait until the image is
 * written, or their region is copied. A suspend cannot wait: it is told that all regions are in sync, and the kernel
 * holds the writes whose FLUSH fails.
 */
export class UnloggedStart {
  readonly #init: UnloggedStartInit;
  readonly #gate = new WriteGate();
  #phase: 'waiting' | 'suspending' | 'logged' = 'waiting';

  constructor(init: UnloggedStartInit) {
    this.#init = init;
  }

  /** The log has served a request. Its answer may be changed. */
  served(view: FrameView, effects: Effects): void {
    if (this.#phase === 'logged') return;
    const { disk, hidesFailures } = this.#init;
    const { type } = view;
    if (disk.state !== 'live') return;
    if (!disk.hasUnwrittenMarks || hidesFailures()) this.#phase = 'logged';
    else if (type === RequestType.RESUME || type === RequestType.GET_RESYNC_WORK) this.#runs(effects);
    else if (this.#phase === 'suspending') {
      if (type === RequestType.IN_SYNC && effects.reply === ReplyKind.VALUE) effects.value(1);
    } else if (type === RequestType.IS_REMOTE_RECOVERING && effects.reply === ReplyKind.PAIR)
      this.#beforeWrite(view.region(0), effects);
  }

  /** The table is not being suspended. */
  #runs(effects: Effects): void {
    this.#phase = 'waiting';
    this.#gate.holds(RequestType.GET_RESYNC_WORK, effects);
  }

  #beforeWrite(region: number, effects: Effects): void {
    const { disk, write } = this.#init;
    write();
    // With a higher hint the kernel would not ask again.
    if (disk.isInSync(region)) return effects.pair(0, 0);
    // The kernel asks for no work during a copy either.
    if (disk.summary().recovering !== null) this.#runs(effects);
    if (!this.#gate.holds(RequestType.IS_REMOTE_RECOVERING, effects)) this.#phase = 'suspending';
  }
}
