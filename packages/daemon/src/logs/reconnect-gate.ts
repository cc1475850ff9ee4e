import { withTimeout } from '@dmlog/base';
import type { Dmsetup } from '@dmlog/device-mapper';
import { type DirtyLog, type Effects, ReplyKind } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { LabelledLegs } from '../devices/opened-store.js';
import { deviceOf } from '../failover/tables.js';
import type { LateReply } from '../requests/served.js';

/** The kernel repeats a request after 15 s. */
export const WAIT_MS_MAX = 10_000;

interface ReconnectGateInit {
  readonly log: Pick<DirtyLog, 'state'>;
  /** What has to precede the log's RESUME. Never rejects. */
  readonly prepare: () => Promise<void>;
  /** Whether this is the device's live table. Never rejects. */
  readonly isLive: () => Promise<boolean>;
  readonly reply: LateReply;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
}

/**
 * Stands before a log without runtime state. That log begins only under the live table. The kernel also
 * reconnects for a table that is only loaded, or was replaced, whose log would take the live legs for its own.
 */
export class ReconnectGate {
  readonly #init: ReconnectGateInit;
  /** As of the last RESUME that the gate took. `unasked`: there was none. */
  #table: 'unasked' | 'unknown' | 'live' | 'idle' = 'unasked';
  #statusRequests = 0;

  constructor(init: ReconnectGateInit) {
    this.#init = init;
  }

  /** The kernel may have finished its reconnect with the previous daemon, and would not repeat the RESUME. */
  get awaitsReconnect(): boolean {
    return this.#table === 'unasked' && this.#init.log.state === 'constructed';
  }

  /** The log will not see the next RESUME, because it is not known that its table is the live one. */
  get checksResume(): boolean {
    return this.#table !== 'live' && this.#init.log.state === 'constructed';
  }

  /** Bare tables look alike, but only the live one is asked for the device's status. In doubt it is this one. */
  async getsStatus(uuid: string, run: Dmsetup | undefined): Promise<boolean> {
    const before = this.#statusRequests;
    const isAnswered = run !== undefined && (await withTimeout(askStatus(run, uuid), WAIT_MS_MAX));
    return isAnswered !== true || this.#statusRequests > before;
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { log, reply, whenServed } = this.#init;
    const { type, seq } = view;
    if (type === RequestType.STATUS_INFO) this.#statusRequests++;
    if (log.state !== 'constructed') return false;
    if (type === RequestType.GET_SYNC_COUNT && this.awaitsReconnect) {
      effects.reply = ReplyKind.UNKNOWN;
      return true;
    }
    if (type !== RequestType.RESUME) return endsWork(view) && this.#takesLastRequest(seq, port, effects);
    if (this.#table === 'live') {
      this.#table = 'unknown';
      return false;
    }
    if (this.#table === 'unasked') this.#table = 'unknown';
    effects.later();
    void this.#isLive().then((isLive) => whenServed(() => reply(seq, port, this.#answer(isLive))));
    return true;
  }

  /** The log would have the kernel reconnect again, and then take the image from the live table. */
  #takesLastRequest(seq: number, port: number, effects: Effects): boolean {
    const { isLive, reply, whenServed } = this.#init;
    if (this.#table === 'idle') effects.ack();
    if (this.#table !== 'unasked') return this.#table === 'idle';
    // Beside a live log, the RESUME of the reconnect was answered without this gate.
    this.#table = 'unknown';
    effects.later();
    void isLive().then((found) =>
      whenServed(() => {
        if (!found && this.#table === 'unknown') this.#table = 'idle';
        reply(seq, port, Errno.EAGAIN);
      }),
    );
    return true;
  }

  async #isLive(): Promise<boolean> {
    await this.#init.prepare();
    return this.#init.isLive();
  }

  #answer(isLive: boolean): number {
    // Each thread of the kernel reconnects by itself. A late repetition could resume a suspended table.
    if (this.#init.log.state !== 'constructed') return 0;
    this.#table = isLive ? 'live' : 'idle';
    return isLive ? Errno.EAGAIN : 0;
  }
}

/** Has the kernel ask the live table's log for its status, also during a RESUME. False: that has failed. */
async function askStatus(run: Dmsetup, uuid: string): Promise<boolean> {
  try {
    const device = await deviceOf(run, uuid);
    return device !== null && (await run(['status', '--noflush', device.name])).trim() !== '';
  } catch {
    return false;
  }
}

/** The last requests of a table that was replaced. */
const endsWork = ({ type, regionCount }: FrameView): boolean =>
  type === RequestType.CLEAR_REGION ||
  type === RequestType.SET_REGION_SYNC ||
  (type === RequestType.FLUSH && regionCount === 0);

/** Whether the labelled table with this permit is the live one. A device that is being removed shows none. */
export async function hasLivePermit(
  permit: string | undefined,
  { findPermit }: Pick<LabelledLegs, 'findPermit'>,
): Promise<boolean> {
  const live = await findPermit().catch(() => null);
  return live === null || live === permit;
}
