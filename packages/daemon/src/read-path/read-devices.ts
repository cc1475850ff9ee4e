import { join } from 'node:path';
import { queueTraitsOf, writeCountOf } from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { type InnerRole, innerUuid } from '@dmlog/device-mapper/internal';
import type { TableLock } from '@dmlog/mirrors/internal';
import { DmsetupShell, dmsetupOnThread } from '../devices/dmsetup-shell.js';
import type { DeviceKey, InspectedDevice } from '../devices/mapper-control.js';
import { mapperControl, mayWriteLegs } from '../devices/store.js';
import { DAEMON_TABLE_LOCK } from '../devices/table-lock.js';

/** The devices of one machine, as read paths use them. */
export interface ReadDevices {
  /** Null: there is no such device. Starts no process, and needs no answer of the daemon. */
  inspect(key: DeviceKey): Promise<InspectedDevice | null>;
  /** The status lines of a device without a userspace log, in the same way. Empty: there is no such device. */
  status(key: DeviceKey): Promise<readonly string[]>;
  /** Writes that the device has ended. */
  writeCount(deviceNumber: string): Promise<number>;
  /**
   * For the commands of one inner device of the log `uuid`. They wait for those of no other. `isAlone` is false
   * while a command of an earlier daemon may still come.
   */
  openShell(uuid: string, role: InnerRole): Pick<DmsetupShell, 'run' | 'isAlone' | 'close'>;
  /** For a command that may wait for the mirror's writes. */
  readonly actAlone: Dmsetup;
  /** Keeps dmlogctl from exchanging a table meanwhile. */
  readonly lock: TableLock;
  /** Equal for two devices that take the same kinds of requests. */
  queueTraits(deviceNumber: string): Promise<string>;
  /** Whether the daemon may read and write these legs itself. */
  mayUse(legs: readonly { readonly deviceNumber: string }[]): Promise<boolean>;
}

/** This machine. Null: device-mapper cannot be asked without a process. */
export function openReadDevices(runtimeDir: string): ReadDevices | null {
  const control = mapperControl();
  if (control === null) return null;
  return {
    inspect: (key) => control.inspect(key),
    status: (key) => control.status(key),
    writeCount: writeCountOf,
    openShell: (uuid, role) => {
      const shell = new DmsetupShell(join(runtimeDir, `${innerUuid(uuid, role)}.lock`));
      shell.prepare();
      return shell;
    },
    actAlone: dmsetupOnThread,
    lock: DAEMON_TABLE_LOCK,
    queueTraits: queueTraitsOf,
    mayUse: mayWriteLegs,
  };
}
