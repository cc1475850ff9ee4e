import { POLL_MS, waitUntil, withTimeout } from '@dmlog/base';
import { openLegs } from '@dmlog/block-device/internal';
import { type DiskLog, type Effects, readImageRecord } from '@dmlog/log';
import { distrustReason, type ImageSubject } from '@dmlog/log/internal';
import { Errno, type FrameView, RequestType } from '@dmlog/protocol';
import type { LabelledLegs, Legs } from '../devices/opened-store.js';
import { deviceOf, readLegHealth } from '../failover/tables.js';
import type { LegFailover } from '../local-failover/leg-failover.js';
import type { MemoryLegs } from '../local-failover/memory-legs.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { TableFacts } from '../local-failover/table-facts.js';
import type { LateReply, Served } from '../requests/served.js';
import type { CopierParts } from '../resync/copier.js';
import { CopiesToStaleLegs } from '../resync/copies-to-stale-legs.js';
import { hasLivePermit, ReconnectGate } from './reconnect-gate.js';

/** The kernel repeats a request after 15 s. */
const WAIT_MS_MAX = 10_000;

interface ReconnectedTableInit {
  readonly uuid: string;
  readonly disk: DiskLog;
  readonly legs: Legs | null;
  readonly memory: Pick<MemoryLegs, 'saved'> | null;
  readonly labelled: LabelledLegs | undefined;
  readonly facts: TableFacts;
  readonly failover: Pick<LegFailover, 'askStatus'> | null;
  /** Absent: the legs' letters cannot be read. */
  readonly probe: SurvivorProbe | undefined;
  readonly copies: Pick<CopierParts, 'replyValue' | 'openLegs'>;
  readonly otherTables: () => readonly Served[];
  readonly reply: LateReply;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
}

/** Takes the requests that a local disk log cannot answer by itself after its runtime state was lost. */
export class ReconnectedTable {
  readonly #init: ReconnectedTableInit;
  readonly #gate: ReconnectGate;
  readonly #copies: CopiesToStaleLegs;
  #hasFailedLeg = false;
  #statusRequests = 0;

  constructor(init: ReconnectedTableInit) {
    const { disk, labelled, otherTables, copies } = init;
    const isAlone = (): boolean => otherTables().every(({ log }) => log.state !== 'resuming');
    this.#init = init;
    this.#gate = new ReconnectGate({
      ...init,
      log: disk,
      prepare: async () => void (await waitUntil(isAlone, WAIT_MS_MAX, POLL_MS.step)),
      isLive: () =>
        labelled === undefined ? this.#isLiveBare() : hasLivePermit(disk.parameters.permit, labelled),
    });
    const { parameters } = disk;
    const legs = labelled ?? {
      survey: async () => (await init.legs?.survey?.(init.uuid)) ?? null,
      readRecord: async () => {
        // Rule: an outdated log is never trusted.
        const [saved = null, record] = [init.memory?.saved, readImageRecord(disk.image)];
        if (saved === null) return record;
        return saved.stamp === undefined ? saved : saved.stamp === record?.stamp ? record : null;
      },
    };
    this.#copies = new CopiesToStaleLegs({ parameters, legs, openLegs: copies.openLegs ?? openLegs });
  }

  /** Bare tables look alike, but only the live one is asked for the device's status. In doubt it is this one. */
  async #isLiveBare(): Promise<boolean> {
    const { uuid, failover } = this.#init;
    const before = this.#statusRequests;
    const isAnswered = failover !== null && (await withTimeout(failover.askStatus(uuid), WAIT_MS_MAX));
    return isAnswered !== true || this.#statusRequests > before;
  }

  get awaitsReconnect(): boolean {
    return this.#gate.awaitsReconnect;
  }

  get isCopying(): boolean {
    return this.#copies.isBusy;
  }

  /** True: the request is answered by `effects`, and the log must not see it. */
  takes(view: FrameView, port: number, effects: Effects): boolean {
    const { disk, facts, copies, reply, whenServed } = this.#init;
    const { type, seq } = view;
    if (type === RequestType.STATUS_INFO) this.#statusRequests++;
    if (type === RequestType.POSTSUSPEND && disk.state === 'resuming') {
      // The table has to end with a check of its legs.
      void waitUntil(() => disk.state !== 'resuming', WAIT_MS_MAX, POLL_MS.step).then(() =>
        whenServed(() => reply(seq, port, Errno.EAGAIN)),
      );
    } else if (type === RequestType.IN_SYNC && facts.mayReadStale && view.region(0) < disk.regionCount) {
      void this.#callsInSync(view.region(0)).then((isInSync) =>
        whenServed(() => copies.replyValue(seq, port, Number(isInSync))),
      );
    } else return this.#gate.takes(view, port, effects);
    effects.later();
    return true;
  }

  /**
   * Answers IN_SYNC for a table that is to be replaced. Its kernel keeps an `in_sync_hint`, so only "yes" and a
   * failing FLUSH hold a write. But the kernel reads such a region from any leg once the first has failed, so the
   * stale legs get it first. After a failure "no" is safe, because the kernel holds those writes too (dm-raid1.c,
   * do_writes).
   */
  async #callsInSync(region: number): Promise<boolean> {
    if (!this.#hasFailedLeg) await this.#copies.copy(region);
    this.#hasFailedLeg ||= await this.#showsFailedLeg().catch(() => false);
    return !this.#hasFailedLeg;
  }

  async #showsFailedLeg(): Promise<boolean> {
    const { uuid, probe } = this.#init;
    const device = probe && (await deviceOf(probe.ask, uuid));
    const legs = probe && device ? await readLegHealth(probe.ask, device, uuid) : [];
    return legs.some(({ health }) => health !== 'A');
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
