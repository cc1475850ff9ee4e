/**
 * The legs of a mirror, found from its log device, and the flush of their volatile caches.
 *
 * The kernel's own disk log flushes the legs before it writes clears to the log device (dm-log.c,
 * `disk_flush`). With a `userspace` log the kernel does not, so the daemon must. A leg that loses its write
 * cache at a power cut would otherwise differ in a region that is already clean on the log.
 */

import { errorText, systemCode } from '@dmlog/base';
import { DeviceError, type SystemRoots } from '@dmlog/block-device';
import {
  closeDescriptor,
  LostWritesError,
  mapperHoldersOf,
  mayHaveLostWrites,
  O,
  openNumbered,
  type SurveyedLeg,
  SYSTEM_ROOTS,
  siblingsOf,
  surveyLegs,
  syncDescriptor,
} from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { uuidsOf } from '@dmlog/device-mapper/internal';
import { type WriteCounters, writeCountersOf } from './earlier-writes.js';
import type { MapperControl, MapperDevice } from './mapper-control.js';
import { hasFailedLeg, hidesFailures } from './mirror-events.js';

/**
 * A mirror has at most 9 legs (MAX_NR_MIRRORS + 1, dm-raid1.c), and a reload shows two tables; the rest is
 * room for a log shared by mistake.
 */
export const LEGS_MAX = 64;

/**
 * Device numbers of the legs of every mirror that holds the log device `deviceNumber`.
 *
 * From sysfs: the log device's holders are the mirrors, the mirrors' slaves are their legs and their logs.
 * While two tables exist the slaves of both are listed: a superset, which costs a needless flush and nothing
 * else.
 *
 * @throws DeviceError `ERR_LEGS_UNKNOWN` where no device-mapper device holds the log, or one without other
 *   devices does.
 */
export async function legsOf(deviceNumber: string, roots: SystemRoots = SYSTEM_ROOTS): Promise<string[]> {
  let legs: string[] = [];
  let cause: unknown;
  try {
    legs = await siblingsOf(deviceNumber, roots);
  } catch (error) {
    cause = error;
  }
  if (legs.length > 0 && legs.length <= LEGS_MAX) return legs;
  const why =
    legs.length === 0
      ? 'no mirror holds it (yet), or one of its disks was pulled'
      : `its holders stand on ${legs.length} devices, more than ${LEGS_MAX}`;
  throw new DeviceError(
    'ERR_LEGS_UNKNOWN',
    deviceNumber,
    `the legs behind log device ${deviceNumber} are not known: ${why}; cleared regions stay dirty on the log until they are`,
    { cause },
  );
}

/** These errors of fsync arise before the request reaches the device. */
const TRANSIENT_ERRORS: readonly string[] = ['ENOMEM', 'EAGAIN', 'EINTR'];

/** These errors of open mean that the device is gone. When it returns, it may have lost its cache. */
const DEVICE_GONE_ERRORS: readonly string[] = ['EIO', 'ENXIO', 'ENODEV', 'ENOMEDIUM'];

interface Leg {
  readonly deviceNumber: string;
  readonly path: string;
  readonly fd: number;
}

/** Flushes the legs behind one log device. Descriptors are kept from one flush to the next. */
export class LegFlusher {
  /** `major:minor` of the legs of the last flush that succeeded. */
  flushed: readonly string[] = [];
  readonly #logDevice: string;
  readonly #roots: SystemRoots;
  readonly #control: Pick<MapperControl, 'device' | 'table'> | null;
  readonly #dmsetup: Dmsetup | null;
  #hidesFailures = false;
  #letterQueries = 0;
  #legs: Leg[] | null = null;
  #generation = 0;
  #running: Promise<void> | null = null;
  #waiting: Promise<void> | null = null;
  #closed = false;

  /**
   * @param logDeviceNumber `major:minor` of the log device.
   * @param control serves {@link mirror}, as does `dmsetup`. Null: device-mapper is not queried.
   */
  constructor(
    logDeviceNumber: string,
    roots: SystemRoots = SYSTEM_ROOTS,
    control: Pick<MapperControl, 'device' | 'table'> | null = null,
    dmsetup: Dmsetup | null = null,
  ) {
    this.#dmsetup = dmsetup;
    this.#logDevice = logDeviceNumber;
    this.#roots = roots;
    this.#control = control;
  }

  /**
   * Queries device-mapper for the mirror's device. Null if there is no access to device-mapper, if no mirror
   * holds the log device, or if the mirror is being removed.
   *
   * @param withLetters also read the health letters: `always`, or of a table that hides failures. Not before
   *   RESUME was answered, because the kernel then sends a request to the log.
   * @throws DeviceError `ERR_LEG_FLUSH` if the query fails.
   */
  async mirror(withLetters: boolean | 'always' = false): Promise<MapperDevice | null> {
    if (this.#control === null) return null;
    if (withLetters) this.#letterQueries++;
    try {
      const holder = await this.#holder();
      if (holder === undefined) return null;
      const run = this.#dmsetup;
      this.#hidesFailures = run !== null && hidesFailures(await this.#control.table(holder));
      // The letters are read first, because the kernel raises the event before it resets them.
      const letters =
        run !== null && (withLetters === 'always' || (withLetters && this.#hidesFailures))
          ? { hasFailedLeg: await hasFailedLeg(run, holder) }
          : {};
      return { ...(await this.#control.device(holder)), ...letters };
    } catch (cause) {
      // The mirror is being removed, which is what a last flush of the legs is for. Under `handle_errors` an
      // fsync that had failed would still be waiting, and would keep the mirror open.
      if (systemCode(cause) === 'ENXIO' && !this.#hidesFailures) return null;
      throw new DeviceError(
        'ERR_LEG_FLUSH',
        this.#logDevice,
        `device-mapper does not describe the mirror with log device ${this.#logDevice}: ${errorText(cause)}; cleared regions stay dirty on the log until it does`,
        { cause },
      );
    } finally {
      if (withLetters) this.#letterQueries--;
    }
  }

  /** A {@link mirror} with letters is under way, and may wait for an answer of the log. */
  get isReadingLetters(): boolean {
    return this.#letterQueries > 0;
  }

  /** The live table lacked `handle_errors` at the last {@link mirror}. */
  get hidesFailures(): boolean {
    return this.#hidesFailures;
  }

  /** Both lists are empty while no mirror holds the log device. */
  async writeCounters(): Promise<WriteCounters> {
    const roots = this.#roots;
    // A device can leave sysfs at any moment. Nothing is written to it afterwards.
    const legs = await siblingsOf(this.#logDevice, roots, { skipsPulled: true }).catch(() => []);
    return writeCountersOf(legs, roots);
  }

  /** The legs of the live table whose log has this uuid. Null if they cannot be determined. */
  async survey(uuid: string): Promise<SurveyedLeg[] | null> {
    const control = this.#control;
    const holder = control === null ? undefined : await this.#holder();
    return holder === undefined ? null : surveyLegs((await control?.table(holder)) ?? [], uuid, this.#roots);
  }

  /**
   * Resolves when every write that had completed on any leg *before this call* is on stable media. A call
   * during a flush starts a new one after it, because the running one may have passed a leg already. All
   * waiting calls share the new flush.
   *
   * @throws DeviceError `ERR_LEGS_UNKNOWN` or `ERR_LEG_FLUSH`: hold the clears back and try again later, the
   *   legs are then discovered anew. `ERR_LEG_LOST_WRITES`: a leg may have lost what was written to it, and
   *   no later flush makes that good. See `mayHaveLostWrites`.
   */
  flush(): Promise<void> {
    if (this.#closed) return Promise.reject(this.#closedError());
    if (this.#running === null) return this.#run();
    this.#waiting ??= this.#running
      .catch(() => undefined)
      .then(() => {
        this.#waiting = null;
        return this.#run();
      });
    return this.#waiting;
  }

  /**
   * The mirror's table changed (RESUME, DTR): the next flush discovers the legs anew. Descriptors are closed
   * at once, or after the flush under way. An open descriptor would block the removal of a former leg.
   */
  invalidate(): void {
    this.#generation++;
    if (this.#running === null) void this.#forget();
  }

  /**
   * Waits for a flush under way, then closes all descriptors. Safe to call twice. A suspended leg can delay
   * this for long, so no reply may depend on it.
   */
  async close(): Promise<void> {
    this.#closed = true;
    await this.#waiting?.catch(() => undefined);
    await this.#running?.catch(() => undefined);
    await this.#forget();
  }

  /** The mirror's device. While direct reads are switched on or off, a second one has loaded the same log. */
  async #holder(): Promise<string | undefined> {
    const holders = await mapperHoldersOf(this.#logDevice, this.#roots);
    for (const holder of holders.length > 1 ? holders : [])
      if (uuidsOf((await this.#control?.table(holder).catch(() => [])) ?? []).length > 0) return holder;
    return holders[0];
  }

  #run(): Promise<void> {
    const run = this.#flushOnce().finally(() => {
      if (this.#running === run) this.#running = null;
    });
    this.#running = run;
    return run;
  }

  async #flushOnce(): Promise<void> {
    if (this.#closed) throw this.#closedError();
    const generation = this.#generation;
    this.#legs ??= await this.#open();
    const legs = this.#legs;
    // All are awaited, not only the first that fails: no sync may still run when the descriptors are closed.
    const results = await Promise.allSettled(legs.map((leg) => syncDescriptor(leg.fd)));
    const failed = results.flatMap((result, i) => {
      const leg = legs[i] as Leg;
      return result.status === 'rejected' ? { leg, error: this.#failure(leg, result.reason) } : [];
    });
    if (failed.length > 0 || generation !== this.#generation) await this.#forget();
    const lost = failed.filter(({ error }) => mayHaveLostWrites(error));
    const numbers = lost.map(({ leg }) => leg.deviceNumber);
    if (lost[0] !== undefined) throw new LostWritesError(numbers, lost[0].error);
    if (failed[0] !== undefined) throw failed[0].error;
    this.flushed = legs.map(({ deviceNumber }) => deviceNumber);
  }

  async #open(): Promise<Leg[]> {
    const legs: Leg[] = [];
    try {
      for (const deviceNumber of await legsOf(this.#logDevice, this.#roots)) {
        legs.push(await openLeg(deviceNumber, this.#logDevice, this.#roots));
      }
      return legs;
    } catch (error) {
      await closeAll(legs);
      throw error;
    }
  }

  async #forget(): Promise<void> {
    const legs = this.#legs ?? [];
    this.#legs = null;
    await closeAll(legs);
  }

  #failure(leg: Leg, cause: unknown): DeviceError {
    return new DeviceError(
      TRANSIENT_ERRORS.includes(systemCode(cause)) ? 'ERR_LEG_FLUSH' : 'ERR_LEG_LOST_WRITES',
      leg.path,
      `cannot flush leg ${leg.path} (${leg.deviceNumber}) of the mirror with log device ${this.#logDevice}: ${errorText(cause)}; ` +
        'cleared regions stay dirty on the log; look at the kernel log for that device',
      { cause },
    );
  }

  #closedError(): DeviceError {
    return new DeviceError(
      'ERR_LEGS_UNKNOWN',
      this.#logDevice,
      `the legs behind log device ${this.#logDevice} were closed`,
    );
  }
}

/**
 * Read access is enough: fsync of a block device (block/fops.c, `blkdev_fsync`) does not ask how it was
 * opened.
 */
async function openLeg(deviceNumber: string, logDevice: string, roots: SystemRoots): Promise<Leg> {
  try {
    return { deviceNumber, ...(await openNumbered(deviceNumber, O.O_RDONLY | O.O_NONBLOCK, roots)) };
  } catch (cause) {
    // The device has left sysfs.
    if (cause instanceof DeviceError) throw cause;
    throw new DeviceError(
      DEVICE_GONE_ERRORS.includes(systemCode(cause)) ? 'ERR_LEG_LOST_WRITES' : 'ERR_LEG_FLUSH',
      deviceNumber,
      `cannot open leg ${deviceNumber} of the mirror with log device ${logDevice}: ${errorText(cause)}; cleared regions stay dirty on the log`,
      { cause },
    );
  }
}

async function closeAll(legs: readonly Leg[]): Promise<void> {
  // A failed close of a descriptor that was only ever synced loses nothing: its fsync has already reported.
  await Promise.allSettled(legs.map((leg) => closeDescriptor(leg.fd)));
}
