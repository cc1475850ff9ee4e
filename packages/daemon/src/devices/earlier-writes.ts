/** Waits for the I/O that a mirror has under way (rule: earlier writes before the check). */

import { sleep, withTimeout } from '@dmlog/base';
import { DeviceError, type SystemRoots } from '@dmlog/block-device';
import {
  mapperHoldersOf,
  readCountOf,
  readsInFlightOf,
  SYSTEM_ROOTS,
  writeCountOf,
  writesInFlightOf,
} from '@dmlog/block-device/internal';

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

/** The counters of these legs, and of the devices that hold them. Never rejects. */
export async function writeCountersOf(
  legs: readonly string[],
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<WriteCounters> {
  const counterOf = (deviceNumber: string): WriteCounter => ({
    deviceNumber,
    inFlight: () => writesInFlightOf(deviceNumber, roots),
    ended: () => writeCountOf(deviceNumber, roots),
  });
  const holders = await Promise.all(legs.map((leg) => mapperHoldersOf(leg, roots).catch(() => [])));
  return { mirrors: [...new Set(holders.flat())].map(counterOf), legs: legs.map(counterOf) };
}

/** A mirror may never be idle: it is busy, or holds writes for its log. The legs decide after this time. */
const MIRROR_MS_MAX = 1000;
const LEGS_MS_MAX = 30_000;
const WORKER_MS_MAX = 200;
/** The kernel counts writes, but does not name them. A busy leg must end its whole queue so many times. */
const QUEUE_ROUNDS = 16;
const PAUSE_MS_MAX = 32;

/** False: the time is over. */
async function poll(
  isDone: () => Promise<boolean>,
  msMax: number,
  isWanted: () => boolean,
): Promise<boolean> {
  const endMs = performance.now() + msMax;
  for (let pauseMs = 1; isWanted() && !(await isDone()); pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
    if (performance.now() >= endMs) return false;
    await sleep(pauseMs, { ref: false });
  }
  return true;
}

/** Waits until the device is idle, or has ended `rounds` times the writes that it has now. False: the time is over. */
async function endsQueue(
  device: Pick<WriteCounter, 'inFlight' | 'ended'>,
  rounds: number,
  msMax: number,
  isWanted: () => boolean,
): Promise<boolean> {
  const queued = await device.inFlight();
  if (queued === 0) return true;
  const enough = (await device.ended()) + rounds * queued;
  return poll(
    async () => (await device.inFlight()) === 0 || (await device.ended()) >= enough,
    msMax,
    isWanted,
  );
}

/**
 * Resolves when the writes that began before this call have ended on all legs, or `isWanted` says no.
 *
 * @throws DeviceError `ERR_LEG_FLUSH` if a leg keeps a write for too long.
 */
export async function awaitEarlierWrites(
  { mirrors, legs }: WriteCounters,
  isWanted: () => boolean,
): Promise<void> {
  const becomesIdle = (mirror: WriteCounter): Promise<boolean> =>
    poll(async () => (await mirror.inFlight()) === 0, MIRROR_MS_MAX, isWanted);
  const drain = async (leg: WriteCounter): Promise<void> => {
    if (await endsQueue(leg, QUEUE_ROUNDS, LEGS_MS_MAX, isWanted)) return;
    const message = `leg ${leg.deviceNumber} has had writes under way for ${LEGS_MS_MAX / 1000} s`;
    throw new DeviceError('ERR_LEG_FLUSH', leg.deviceNumber, message);
  };
  const isIdle = mirrors.length > 0 && !(await Promise.all(mirrors.map(becomesIdle))).includes(false);
  if (!isIdle) await Promise.all(legs.map(drain));
}

/**
 * For a mirror whose worker waits for the daemon, and so holds all new writes: resolves when the legs have ended
 * theirs. The mirror's I/O waits meanwhile, so this gives up after a short time. Never rejects.
 */
export async function awaitLegWrites(find: () => Promise<WriteCounters | null> | undefined): Promise<void> {
  let isWanted = true;
  const wait = async (): Promise<void> =>
    awaitEarlierWrites({ mirrors: [], legs: (await find())?.legs ?? [] }, () => isWanted);
  await withTimeout(wait(), WORKER_MS_MAX).catch(() => {});
  isWanted = false;
}

/**
 * Resolves when these legs have ended the reads and writes that began before this call. False: a leg keeps one for too
 * long.
 */
export async function endsEarlierIo(
  legs: readonly string[],
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<boolean> {
  const queues = legs.flatMap((leg) => [
    { inFlight: () => readsInFlightOf(leg, roots), ended: () => readCountOf(leg, roots) },
    { inFlight: () => writesInFlightOf(leg, roots), ended: () => writeCountOf(leg, roots) },
  ]);
  const ends = queues.map((queue) => endsQueue(queue, QUEUE_ROUNDS, LEGS_MS_MAX, () => true));
  return (await Promise.all(ends)).every(Boolean);
}

/** Whether the mirror that holds this log device has a read under way. False if sysfs cannot tell. */
export async function hasReadsInFlight(
  logDevice: string,
  roots: SystemRoots = SYSTEM_ROOTS,
): Promise<boolean> {
  const mirrors = await mapperHoldersOf(logDevice, roots).catch(() => []);
  return (await Promise.all(mirrors.map((mirror) => readsInFlightOf(mirror, roots)))).some(
    (count) => count > 0,
  );
}

/**
 * For a request that waits for the daemon: whether the mirror's worker may have sent it while it holds a failed write or
 * fsync. Such a mirror neither becomes idle nor ends all that it has. Watches for `msMax` at most, and never rejects.
 */
export async function mayHoldWrite(
  find: () => Promise<WriteCounters | null> | undefined,
  msMax: number,
): Promise<boolean> {
  const watch = async (): Promise<boolean> => {
    const mirrors = (await find())?.mirrors ?? [];
    return (await Promise.all(mirrors.map((mirror) => endsQueue(mirror, 1, msMax, () => true)))).includes(
      false,
    );
  };
  return (await withTimeout(watch(), msMax).catch(() => true)) ?? true;
}
