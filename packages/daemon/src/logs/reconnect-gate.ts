import { waitUntil } from '@dmlog/base';
import type { DiskLog, Effects } from '@dmlog/log';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { SurvivorProbe } from '../failover/survivor-check.js';
import type { TableFacts } from '../failover/table-facts.js';
import { deviceOf, readLegHealth } from '../failover/tables.js';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply, Served } from '../requests/served.js';

/** The kernel repeats a request after 15 s. */
const WAIT_MS_MAX = 10_000;
const POLL_MS = 20;

interface ReconnectGateInit {
  readonly uuid: string;
  readonly disk: DiskLog;
  readonly facts: TableFacts;
  /** Absent: the legs' letters cannot be read. */
  readonly probe: SurvivorProbe | undefined;
  /** The permit of the mirror's live table. Null: the device is being removed. */
  readonly findPermit: () => Promise<string | null>;
  readonly otherTables: () => readonly Served[];
  readonly reply: LateReply;
  readonly replyInSync: LateValues | undefined;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
}

/**
 * Stands before a labelled log without runtime state. That log begins only under the live table. The kernel also
 * reconnects for a table that is only loaded, or was replaced, whose log would take the live legs for its own.
 */
export class ReconnectGate {
  readonly #init: ReconnectGateInit;
  /** As of the last RESUME. */
  #table: 'unknown' | 'live' | 'idle' = 'unknown';
  #hasFailedLeg = false;

  constructor(init: ReconnectGateInit) {
    this.#init = init;
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { disk } = this.#init;
    const { type, seq } = view;
    if (disk.state === 'resuming' && type === RequestType.POSTSUSPEND) {
      // The table has to end with a check of its legs.
      this.#later(seq, port, effects, async () => {
        await waitUntil(() => disk.state !== 'resuming', WAIT_MS_MAX, POLL_MS);
        return Errno.EAGAIN;
      });
      return true;
    }
    if (type === RequestType.IN_SYNC && this.#init.facts.mayReadStale)
      return this.#answerHeld(seq, port, effects);
    if (disk.state !== 'constructed') return false;
    if (type === RequestType.RESUME && this.#table !== 'live') {
      this.#later(seq, port, effects, () => this.#checkTable());
      return true;
    }
    if (this.#table !== 'idle' || !endsWork(view)) return false;
    effects.ack();
    return true;
  }

  /**
   * Answers IN_SYNC for a table that is to be replaced. While all letters are good, "yes" sends a read to the first
   * leg, and a write to the failing FLUSH. After a failure it could send a read to a stale leg. "No" is safe then,
   * because the kernel holds such writes (dm-raid1.c, do_writes).
   */
  #answerHeld(seq: number, port: number, effects: Effects): boolean {
    const { uuid, probe, replyInSync, whenServed } = this.#init;
    if (probe === undefined || replyInSync === undefined) return false;
    const readLetters = async (): Promise<void> => {
      const device = this.#hasFailedLeg ? null : await deviceOf(probe.ask, uuid);
      const legs = device === null ? [] : await readLegHealth(probe.ask, device, uuid);
      this.#hasFailedLeg ||= legs.some(({ health }) => health !== 'A');
    };
    effects.later();
    void readLetters()
      .catch(() => {})
      .then(() => whenServed(() => replyInSync(seq, port, this.#hasFailedLeg ? 0 : 1)));
    return true;
  }

  /** Returns the answer to RESUME. */
  async #checkTable(): Promise<number> {
    const { disk, findPermit, otherTables } = this.#init;
    const isAlone = (): boolean => otherTables().every(({ log }) => log.state !== 'resuming');
    await waitUntil(isAlone, WAIT_MS_MAX, POLL_MS);
    const permit = await findPermit().catch(() => null);
    this.#table = permit === null || permit === disk.parameters.permit ? 'live' : 'idle';
    return this.#table === 'live' ? Errno.EAGAIN : 0;
  }

  #later(seq: number, port: number, effects: Effects, answer: () => Promise<number>): void {
    const { reply, whenServed } = this.#init;
    effects.later();
    void answer().then((errno) => whenServed(() => reply(seq, port, errno)));
  }
}

/** The last requests of a table that was replaced. */
const endsWork = ({ type, regionCount }: FrameView): boolean =>
  type === RequestType.CLEAR_REGION ||
  type === RequestType.SET_REGION_SYNC ||
  (type === RequestType.FLUSH && regionCount === 0);
