import { POLL_MS, waitUntil } from '@dmlog/base';
import type { DiskLog, Effects } from '@dmlog/log';
import { distrustReason, type ImageSubject } from '@dmlog/log/internal';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { EndCheck } from '../leg-health/end-check.js';
import type { LegFailover } from '../local-failover/leg-failover.js';
import type { Served } from '../requests/served.js';
import { checkHeldTable, type HeldTableCheckInit } from './held-table-check.js';
import { hasLivePermit, ReconnectGate, WAIT_MS_MAX } from './reconnect-gate.js';
import { checkForUnloggedWrites, type TableWithoutState } from './unlogged-writes.js';

interface ReconnectedTableInit extends TableWithoutState, HeldTableCheckInit {
  readonly failover: Pick<LegFailover, 'duringResume'> | null;
  readonly otherTables: () => readonly Served[];
}

/** Takes the requests that a local disk log cannot answer by itself after its runtime state was lost. */
export class ReconnectedTable {
  readonly #init: ReconnectedTableInit;
  readonly #gate: ReconnectGate;
  readonly #unlogged: EndCheck<boolean>;
  readonly #held: EndCheck<void>;

  constructor(init: ReconnectedTableInit) {
    const { uuid, disk, labelled, failover, otherTables } = init;
    const isAlone = (): boolean => otherTables().every(({ log }) => log.state !== 'resuming');
    this.#init = init;
    this.#unlogged = checkForUnloggedWrites(init);
    this.#held = checkHeldTable(init);
    this.#gate = new ReconnectGate({
      ...init,
      log: disk,
      prepare: async () => void (await waitUntil(isAlone, WAIT_MS_MAX, POLL_MS.step)),
      isLive: () =>
        labelled === undefined
          ? this.#gate.getsStatus(uuid, failover?.duringResume.act)
          : hasLivePermit(disk.parameters.permit, labelled),
    });
  }

  get awaitsReconnect(): boolean {
    return this.#gate.awaitsReconnect;
  }

  get checksResume(): boolean {
    return this.#gate.checksResume;
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { disk, reply, whenServed } = this.#init;
    const { type, seq } = view;
    if (
      type === RequestType.POSTSUSPEND &&
      (this.#unlogged.defers(seq, port) || this.#held.defers(seq, port))
    ) {
      effects.later();
      return true;
    }
    if (type !== RequestType.POSTSUSPEND || disk.state !== 'resuming')
      return this.#gate.takes(view, port, effects);
    // The table has to end with a check of its legs.
    void waitUntil(() => disk.state !== 'resuming', WAIT_MS_MAX, POLL_MS.step).then(() =>
      whenServed(() => reply(seq, port, Errno.EAGAIN)),
    );
    effects.later();
    return true;
  }
}

/**
 * Checks the legs of a bare mirror without failover, whose kernel has reconnected.
 *
 * No daemon may have seen this table's RESUME, so a leg can be new. Nothing is in sync then. The record stays
 * as it is, and a wrong first leg is left to the reload.
 */
export function checkReconnect(
  { image, parameters }: DiskLog,
  subject: ImageSubject | null,
): ImageSubject | null {
  if (subject === null || subject.doubt?.copies === false) return null;
  const reason = distrustReason(image, parameters, subject);
  return reason === null ? null : { legs: subject.legs, doubt: { reason, copies: true } };
}
