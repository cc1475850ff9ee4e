import { type DirtyLog, type Effects, ReplyKind } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { LateReply } from '../requests/served.js';

interface ReconnectGateInit {
  readonly log: Pick<DirtyLog, 'state'>;
  /** Of this table. A clustered log has the parameters of the table that came first. */
  readonly permit: string | undefined;
  /** What has to precede the log's RESUME. Never rejects. */
  readonly prepare: () => Promise<void>;
  /** The permit of the mirror's live table. Null: the device is being removed. */
  readonly findPermit: () => Promise<string | null>;
  readonly reply: LateReply;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
}

/**
 * Stands before a labelled log without runtime state. That log begins only under the live table. The kernel also
 * reconnects for a table that is only loaded, or was replaced, whose log would take the live legs for its own.
 */
export class ReconnectGate {
  readonly #init: ReconnectGateInit;
  /** As of the last RESUME that the gate took. `unasked`: there was none. */
  #table: 'unasked' | 'unknown' | 'live' | 'idle' = 'unasked';

  constructor(init: ReconnectGateInit) {
    this.#init = init;
  }

  /** The kernel may have finished its reconnect with the previous daemon, and would not repeat the RESUME. */
  get awaitsReconnect(): boolean {
    return this.#table === 'unasked' && this.#init.log.state === 'constructed';
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { log, reply, whenServed } = this.#init;
    const { type, seq } = view;
    if (log.state !== 'constructed') return false;
    if (type === RequestType.GET_SYNC_COUNT && this.awaitsReconnect) {
      effects.reply = ReplyKind.UNKNOWN;
      return true;
    }
    if (type !== RequestType.RESUME) {
      if (this.#table !== 'idle' || !endsWork(view)) return false;
      effects.ack();
      return true;
    }
    if (this.#table === 'live') {
      this.#table = 'unknown';
      return false;
    }
    if (this.#table === 'unasked') this.#table = 'unknown';
    effects.later();
    void this.#isLive().then((isLive) => whenServed(() => reply(seq, port, this.#answer(isLive))));
    return true;
  }

  async #isLive(): Promise<boolean> {
    const { permit, prepare, findPermit } = this.#init;
    await prepare();
    const live = await findPermit().catch(() => null);
    return live === null || live === permit;
  }

  #answer(isLive: boolean): number {
    // Each thread of the kernel reconnects by itself. A late repetition could resume a suspended table.
    if (this.#init.log.state !== 'constructed') return 0;
    this.#table = isLive ? 'live' : 'idle';
    return isLive ? Errno.EAGAIN : 0;
  }
}

/** The last requests of a table that was replaced. */
const endsWork = ({ type, regionCount }: FrameView): boolean =>
  type === RequestType.CLEAR_REGION ||
  type === RequestType.SET_REGION_SYNC ||
  (type === RequestType.FLUSH && regionCount === 0);
