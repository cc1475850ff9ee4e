import { stat } from 'node:fs/promises';
import { blockFacts, deviceNumberOf } from '@dmlog/block-device';
import {
  type LegReader,
  type LegReturn,
  type NamedLeg,
  type ReadLegPlace,
  SYSTEM_ROOTS,
} from '@dmlog/block-device/internal';
import type { Display } from '@dmlog/control';
import type { Dmsetup, TableLeg } from '@dmlog/device-mapper';
import type { ImageRecord } from '@dmlog/log';
import type { SavedLegs } from '@dmlog/log/internal';
import type { TypedDevice } from '../devices/block-device.js';
import type { ImageSource } from '../devices/image-source.js';
import type { Sample } from '../devices/leg-samples.js';
import type { ReadableDevice } from '../devices/log-findings.js';
import type { BootHost } from './boot-host.js';
import type { TableLock } from './table-lock.js';

/** What operations on mirrors touch; tests give their own. */
export interface MirrorEnvironment {
  readonly out: (text: string | Uint8Array) => void;
  readonly error: (text: string) => void;
  readonly dmsetup: Dmsetup;
  /** Taken while a live table is changed; default: none. */
  readonly tableLock?: TableLock;
  /** Taken while the mirror of this name is started; default: none. */
  readonly startLock?: (name: string) => TableLock;
  /** Size in bytes of the block device at this path. */
  readonly deviceBytes: (path: string) => Promise<number>;
  /**
   * Probes a device that a new mirror is to have. Without it `mirror create` cannot know what it would
   * overwrite, and does not check.
   */
  readonly lookAtDevice?: (path: string) => Promise<TypedDevice>;
  /** The daemons' own check of a disk that has the id of a missing leg. Absent: it is not made. */
  readonly whyNotLeg?: (subject: LegReturn) => Promise<string | null>;
  /** Whether a leg of a live mirror answers a read. Absent: only the kernel's letters tell. Never rejects. */
  readonly isLegReadable?: (leg: TableLeg) => Promise<boolean>;
  /** Whether some node serves the clustered log of this uuid. Null or absent: unknown. */
  readonly isLogServed?: (uuid: string) => Promise<boolean | null>;
  /** The name of this node's cluster. Empty or absent: it has none, or that is unknown. */
  readonly clusterName?: () => Promise<string>;
  /** Opens a leg of a live mirror for reading; default: the device. */
  readonly openLegReader?: (leg: ReadLegPlace) => Promise<LegReader>;
  /** Where mirrors are declared; default: /etc/dmlog/mirrors.d. */
  readonly mirrorsDirectory?: string;
  /** Where a scrub saves its progress. Absent: each starts at the beginning. */
  readonly scrubDirectory?: string;
  /** All block devices; default: those of sysfs. */
  readonly allDevices?: () => Promise<readonly NamedLeg[]>;
  /** Writes a record into the log on an unused device; default: writes to the real device. */
  readonly writeRecord?: (device: string, record: ImageRecord) => Promise<void>;
  /** The same, and makes all regions dirty. */
  readonly distrustLog?: (device: string, record: ImageRecord) => Promise<void>;
  /** Opens a log device for the findings behind its image. Absent: starts neither read nor write them. */
  readonly openLogDevice?: (device: string, options: { writable: boolean }) => Promise<ImageSource>;
  /** Reads a log device that may hang. Absent: `doctor` does not read those findings. */
  readonly detachedReader?: (device: string) => Promise<ReadableDevice>;
  /** Reads two legs where the log calls them equal. Without it only their signatures are compared. */
  readonly sampleLegs?: (
    log: string,
    record: ImageRecord,
    reference: string,
    leg: string,
  ) => Promise<Sample[]>;
  /** The daemon's state files; default: the daemon is asked for them. */
  readonly savedLegs?: () => Promise<readonly SavedLegs[]>;
  /** @deprecated Use {@link savedLegs}. */
  readonly legNotes?: () => Promise<readonly SavedLegs[]>;
  /** Has the daemon cool and clean this mirror's hot extents, if it has any and can. Never rejects. */
  readonly coolExtents?: (name: string) => Promise<void>;
  /**
   * The same for a labelled mirror, whose legs are always flushed. False: a leg of a cluster may have lost writes,
   * and was not dropped in time. Never rejects.
   */
  readonly settleLegs?: (name: string) => Promise<boolean>;
  /** The machine's udev and boot settings; absent: they are neither read nor changed. */
  readonly host?: BootHost;
  readonly sysfsRoot: string;
  /** Interrupts commands that wait or run without an end. */
  readonly signal: AbortSignal;
  /** Null: there is no terminal, so no progress is shown. */
  readonly terminal: object | null;
  /** What standard output is printed on; null or absent where it is a file or a pipe. */
  readonly display?: Display | null;
}

export async function deviceBytes(path: string): Promise<number> {
  const { isBlockDevice, rdev } = await stat(path).then((found) => ({
    isBlockDevice: found.isBlockDevice(),
    rdev: found.rdev,
  }));
  if (!isBlockDevice) {
    const message = `${path} is not a block device: nothing was made; name one, or attach the file to a loop device (losetup)`;
    throw Object.assign(new Error(message), { code: 'ENOTBLK' });
  }
  return (await blockFacts(deviceNumberOf(rdev), SYSTEM_ROOTS)).sizeBytes;
}
