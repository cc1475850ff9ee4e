import { type Dmsetup, type LiveDevice, reloadDevice } from '@dmlog/device-mapper';
import { failedInTable, idsOf, legsAt, legsOfRecord, type MirrorLegs } from '@dmlog/legs/internal';
import type { LabelledLegs } from '../devices/opened-store.js';
import { deviceOf, readLegHealth, withMirrorLine } from '../failover/tables.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import { ServedLog } from '../logs/served-log.js';
import type { Served } from '../requests/served.js';

/** The live table of a local labelled mirror. Read and reload it under the table lock. */
export class LiveTable {
  readonly log: ServedLog;
  readonly mirror: ServedLegs;
  readonly labelled: LabelledLegs;
  readonly #run: Dmsetup;
  readonly #device: LiveDevice;

  /**
   * @param tables the logs of one uuid.
   * @throws unless one of them is such a table, and its log works.
   */
  static async find(run: Dmsetup, tables: readonly Served[]): Promise<LiveTable> {
    const log = tables.find((one): one is ServedLog => one instanceof ServedLog && one.mirrorLegs.isLive);
    const device = log === undefined ? null : await deviceOf(run, log.uuid);
    const labelled = log?.mirrorLegs.labelled;
    if (log === undefined || labelled === undefined || device === null || device.state === 'busy')
      throw busy();
    // The disks may not have the record: a leg that it has dropped may still be needed, or start alone.
    if (log.awaitsLogDevice || log.log.summary().deviceStatus === 'D')
      throw new Error('its log has failed: dmlogctl refresh, then try again');
    return new LiveTable(run, device, log, labelled);
  }

  private constructor(run: Dmsetup, device: LiveDevice, log: ServedLog, labelled: LabelledLegs) {
    this.#run = run;
    this.#device = device;
    this.log = log;
    this.mirror = log.mirrorLegs;
    this.labelled = labelled;
  }

  /** @throws if there is no record. */
  get legs(): MirrorLegs {
    const { recorded } = this.mirror;
    if (recorded === null) throw new Error('the daemon does not know its legs now: see dmlogctl status');
    return legsOfRecord(recorded);
  }

  /**
   * The ids of the legs that the kernel or the daemon has seen fail.
   *
   * @param mayBeUnread a leg that has failed only reads is not among them.
   */
  async findFailed(mayBeUnread: boolean): Promise<string[]> {
    const seen = await readLegHealth(this.#run, this.#device, this.mirror.uuid);
    const failed = [...failedInTable(seen, mayBeUnread), ...this.mirror.failures.unsound];
    return idsOf(legsAt(this.legs.used, failed));
  }

  /** `verify`: see `reloadDevice`. @throws if the table was not reloaded. */
  async reload(change: (line: string) => string, verify?: () => Promise<void>): Promise<void> {
    const { mirror } = this;
    const next = (lines: readonly string[]): string[] => withMirrorLine(lines, mirror.uuid, change);
    const verifyAll = async (): Promise<void> => {
      await verify?.();
      // The failover does not wait for the lock without limit.
      if (!mirror.isLive) throw busy();
    };
    if (!(await reloadDevice(this.#run, this.#device, next, verifyAll))) throw busy();
  }
}

const busy = (): Error =>
  new Error('it is suspended, or its table is being replaced (dmsetup info): try again after that');
