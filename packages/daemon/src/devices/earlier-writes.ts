/** Waits for the writes and fsyncs that a mirror has under way (rule: earlier writes before the check). */

import { sleep, withTimeout } from '@dmlog/base';
import { DeviceError } from '@dmlog/block-device';

/** The kernel's counts of one device's writes. Reading them waits for no disk. */
export interface WriteCounter {
  /** `major:minor` */
  readonly deviceNumber: string;
  inFlight(): Promise<number>;
  ended(): Promise<number>;
}

export interface WriteCounters {
  /** The devices that write to the legs: the mirror, and with direct writes its read device. */
  readonly mirrors: readonly WriteCounter[];
  readonly legs: readonly WriteCounter[];
}

/** A mirror may never be idle: it is busy, or holds writes for its log. The legs decide after this time. */
const MIRROR_MS_MAX = 1000;
const LEGS_MS_MAX = 30_000;
const WORKER_MS_MAX = 200;
/** The kernel counts writes, but does not name them. A busy leg must end its whole queue so many times. */
const QUEUE_ROUNDS = 16;
const PAUSE_MS_MAX = 32;

/**
 * Resolves when the writes that began before this call have ended on all legs, or `isWanted` says no.
 *
 * @throws DeviceError `ERR_LEG_FLUSH` if a leg keeps a write for too long.
 */
export async function awaitEarlierWrites(
  { mirrors, legs }: WriteCounters,
  isWanted: () => boolean,
): Promise<void> {
  const poll = async (isDone: () => Promise<boolean>, msMax: number): Promise<boolean> => {
    const endMs = performance.now() + msMax;
    for (let pauseMs = 1; isWanted() && !(await isDone()); pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
      if (performance.now() >= endMs) return false;
      await sleep(pauseMs, { ref: false });
    }
    return true;
  };
  const becomesIdle = (mirror: WriteCounter): Promise<boolean> =>
    poll(async () => (await mirror.inFlight()) === 0, MIRROR_MS_MAX);
  const drain = async (leg: WriteCounter): Promise<void> => {
    const queued = await leg.inFlight();
    if (queued === 0) return;
    const enough = (await leg.ended()) + QUEUE_ROUNDS * queued;
    if (await poll(async () => (await leg.inFlight()) === 0 || (await leg.ended()) >= enough, LEGS_MS_MAX))
      return;
    const message = `leg ${leg.deviceNumber} has had writes under way for ${LEGS_MS_MAX / 1000} s`;
    throw new DeviceError('ERR_LEG_FLUSH', leg.deviceNumber, message);
  };
  const isIdle = mirrors.length > 0 && !(await Promise.all(mirrors.map(becomesIdle))).includes(false);
  if (!isIdle) await Promise.all(legs.map(drain));
}

/**
 * For a mirror whose worker waits for the daemon, and so holds all new writes: resolves when the legs have ended
 * theirs. All mirrors wait meanwhile, so this gives up after a short time. Never rejects.
 */
export async function awaitLegWrites(find: () => Promise<WriteCounters | null> | undefined): Promise<void> {
  let isWanted = true;
  const wait = async (): Promise<void> =>
    awaitEarlierWrites({ mirrors: [], legs: (await find())?.legs ?? [] }, () => isWanted);
  await withTimeout(wait(), WORKER_MS_MAX).catch(() => {});
  isWanted = false;
}
