import { POLL_MS, retry, sleep } from '@dmlog/base';
import { SYSTEM_ROOTS, writeCountOf, writesInFlightOf } from '@dmlog/block-device/internal';
import { CoreLog, type DirtyLog, type Effects, ReplyKind } from '@dmlog/log';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { mapperControl } from '../devices/live-mirror.js';
import { MirrorTables } from '../devices/mirror-tables.js';
import { wakeMirror } from '../devices/wake-mirror.js';
import type { LateValues } from '../requests/late-values.js';

/** Beyond this many regions, all count as written. */
const WRITTEN_MAX = 16_384;
/** The mirror's I/O waits meanwhile. */
const WAIT_MS_MAX = 1000;
/** A leg that others write too may never be idle. The mirror's own writes have ended after this time. */
const SHARED_MS = 250;

export interface WriteDrainInit {
  readonly uuid: string;
  /** New, or restored. */
  readonly log: DirtyLog;
  /** Null: the legs cannot be watched. */
  readonly traffic: () => LegTraffic | null;
  /** The kernel holds all writes until the next table. They are on no leg, and a suspend ends them. */
  readonly holdsWrites: () => boolean;
  readonly replyWork: LateValues;
  /** Runs `run` now, or after a hand-over that fails. */
  readonly whenServed: (run: () => void) => void;
}

/**
 * Gives the kernel a region to copy only when no write to it is under way (rule: no resync under a write). If
 * an fsync fails before such a write ends, the kernel never begins the copy, and every suspend waits for it
 * until a reboot (dm-region-hash.c, dm_rh_dec).
 *
 * The kernel reports no write to a region that is out of sync. But its worker begins none while it waits for
 * this answer, so the legs run idle.
 */
export class WriteDrain {
  readonly #init: WriteDrainInit;
  /** Regions that the kernel may write without a request. Null: all. */
  #written: Set<number> | null;
  /** Null for a log of another type. It does not report which regions are in sync. */
  readonly #core: CoreLog | null;
  #legs: readonly string[] = [];
  /** A leg's writes did not end in time. The drain does not wait for it again until it has been idle. */
  #isStuck = false;
  #isWaking = false;

  constructor(init: WriteDrainInit) {
    this.#init = init;
    this.#core = init.log instanceof CoreLog ? init.log : null;
    const isNew = init.log.state === 'constructed' && init.log.summary().needsTable == null;
    this.#written = isNew ? new Set() : null;
  }

  /** Call it for each request, before the log sees it. */
  observe(view: FrameView): void {
    const { type } = view;
    if (type === RequestType.IN_SYNC) {
      const core = this.#core;
      const region = view.region(0);
      if (core === null || (region < core.regionCount && !core.isInSync(region))) this.#record(region);
    } else if (type === RequestType.SET_REGION_SYNC) {
      if (view.inSync()) this.#written?.delete(view.region(0));
      else this.#record(view.region(0));
    }
  }

  /** The log has answered GET_RESYNC_WORK in `effects`. That answer may have to wait. */
  offers(seq: number, port: number, effects: Effects): void {
    const region = effects.second;
    if (effects.reply !== ReplyKind.PAIR || effects.first === 0 || this.#written?.has(region) === false)
      return;
    const { traffic, holdsWrites, replyWork, whenServed } = this.#init;
    if (holdsWrites()) return effects.pair(0, 0);
    const legs = traffic();
    if (legs === null) return;
    effects.later();
    void this.#drain(legs)
      .catch(() => true)
      .then((isIdle) => {
        this.#isStuck = !isIdle;
        whenServed(() => replyWork(seq, port, isIdle ? 1 : 0, isIdle ? region : 0));
        if (!isIdle) void this.#wakeWhenIdle(legs, region);
      });
  }

  /** The log offers the same region again. But the end of an fsync or of such a write wakes no kernel. */
  async #wakeWhenIdle(traffic: LegTraffic, region: number): Promise<void> {
    if (this.#isWaking) return;
    this.#isWaking = true;
    const { uuid, log } = this.#init;
    const isNeeded = (): boolean => this.#isStuck && log.state === 'live';
    const isIdle = async (): Promise<boolean> =>
      (await Promise.all(this.#legs.map((leg) => traffic.writesInFlight(leg)))).every((count) => count === 0);
    await retry(isIdle, isNeeded);
    this.#isWaking = false;
    if (isNeeded()) await traffic.wake(uuid, this.#legs, region * log.parameters.regionSizeSectors, isNeeded);
  }

  #record(region: number): void {
    if (this.#written !== null && this.#written.add(region).size > WRITTEN_MAX) this.#written = null;
  }

  /** False: a write is still under way. */
  async #drain(traffic: LegTraffic): Promise<boolean> {
    if (this.#legs.length === 0) this.#legs = await traffic.legsOf(this.#init.uuid);
    return (await Promise.all(this.#legs.map((leg) => this.#drainLeg(traffic, leg)))).every(Boolean);
  }

  /** A leg must be idle in two samples: dm-crypt counts a write only once it is encrypted. */
  async #drainLeg(traffic: LegTraffic, leg: string): Promise<boolean> {
    const sample = () => Promise.all([traffic.writesInFlight(leg), traffic.writesEnded(leg)]);
    const beganMs = performance.now();
    let [inFlight, ended] = await sample();
    if (inFlight > 0 && this.#isStuck) return false;
    const ownEnd = ended + inFlight;
    for (let waitedMs = 0; waitedMs < WAIT_MS_MAX; waitedMs = performance.now() - beganMs) {
      const idleAt = inFlight === 0 ? ended : null;
      await sleep(POLL_MS.io, { ref: false });
      [inFlight, ended] = await sample();
      if (inFlight === 0 ? ended === idleAt : waitedMs >= SHARED_MS && ended > ownEnd) return true;
    }
    return inFlight === 0;
  }
}

/** The writes on the legs of mirrors, as the kernel counts them. Only `wake` waits for a disk. */
export interface LegTraffic {
  /** `major:minor` of each leg in the live table with this log. Empty: there is no such table. */
  legsOf(uuid: string): Promise<readonly string[]>;
  writesInFlight(deviceNumber: string): Promise<number>;
  writesEnded(deviceNumber: string): Promise<number>;
  readonly wake: typeof wakeMirror;
}

/** This machine's counters. Null without access to device-mapper. */
export function legTraffic(): LegTraffic | null {
  const control = mapperControl();
  if (control === null) return null;
  return {
    legsOf: async (uuid) => {
      const tables = new MirrorTables((device) => control.table(device), SYSTEM_ROOTS.sysfsRoot);
      return (await tables.find([uuid])).get(uuid)?.legs ?? [];
    },
    writesInFlight: writesInFlightOf,
    writesEnded: writeCountOf,
    wake: wakeMirror,
  };
}
