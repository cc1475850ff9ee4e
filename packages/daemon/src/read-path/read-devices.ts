import { join } from 'node:path';
import { queueTraitsOf, writeCountOf } from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { type InnerRole, innerUuid } from '@dmlog/device-mapper/internal';
import type { TableLock } from '@dmlog/mirrors/internal';
import { concurrentDmsetup, LockedDmsetup } from '../devices/dmsetup.js';
import { mapperControl, mayWriteLegs } from '../devices/live-mirror.js';
import type { DeviceKey, InspectedDevice, MapperControl } from '../devices/mapper-control.js';
import { MapperEvents } from '../devices/mapper-events.js';
import { DAEMON_TABLE_LOCK } from '../devices/table-lock.js';
import { loadMappingBinding } from '../state/binding.js';

/** The devices of one machine, as read paths use them. */
export interface ReadDevices {
  /**
   * Null: there is no such device, or its creator has yet to give it a table, which would replace the daemon's.
   * Starts no process, and needs no answer of the daemon.
   */
  inspect(key: DeviceKey): Promise<InspectedDevice | null>;
  /** The status lines of a device without a userspace log, in the same way. Empty: there is no such device. */
  status(key: DeviceKey): Promise<readonly string[]>;
  /** Calls `onEvent` soon after each event of the device, until the returned function is called. */
  watch?(key: DeviceKey, onEvent: () => void): () => void;
  /** Writes that the device has ended. */
  writeCount(deviceNumber: string): Promise<number>;
  /**
   * Opens a shell for one inner device of the log `uuid`, so that its commands wait for no other device.
   * `isAlone` is false while a command of an earlier daemon may still run.
   */
  openShell(uuid: string, role: InnerRole): Pick<LockedDmsetup, 'run' | 'isAlone' | 'close'>;
  /** For a command that may wait for the mirror's writes. */
  readonly actAlone: Dmsetup;
  /** Keeps dmlogctl from reloading a table meanwhile. */
  readonly lock: TableLock;
  /** Equal for two devices that take the same kinds of requests. */
  queueTraits(deviceNumber: string): Promise<string>;
  /** Whether the daemon may read and write these legs itself. */
  mayUse(legs: readonly { readonly deviceNumber: string }[]): Promise<boolean>;
}

/** This machine's devices. Null if device-mapper cannot be queried without a process. */
export function openReadDevices(runtimeDir: string): ReadDevices | null {
  const control = mapperControl();
  if (control === null) return null;
  const events = new MapperEvents(control, loadMappingBinding().whenReadable);
  return {
    inspect: (key) => control.inspect(key).then((device) => (device?.lines.length ? device : null)),
    status: (key) => control.status(key),
    watch: (key, onEvent) => events.watch(key, onEvent),
    writeCount: writeCountOf,
    openShell: (uuid, role) => {
      const shell = new LockedDmsetup(join(runtimeDir, `${innerUuid(uuid, role)}.lock`));
      return role === 'reads' ? readsShell(shell, control) : shell;
    },
    actAlone: concurrentDmsetup,
    lock: DAEMON_TABLE_LOCK,
    queueTraits: queueTraitsOf,
    mayUse: mayWriteLegs,
  };
}

/**
 * Loads the read device, and ends its suspend, without a process. All I/O may wait for these two steps, and
 * neither waits for any. The shell's lock lasts until they have ended.
 */
function readsShell(shell: LockedDmsetup, control: MapperControl): ReturnType<ReadDevices['openShell']> {
  let last: Promise<unknown> = Promise.resolve();
  const runAtOnce = async (args: readonly string[], input: string): Promise<boolean> => {
    const key = { name: args.at(-1) ?? '' };
    if (!shell.isAlone()) return false;
    if (args[0] === 'load') await control.load(key, input, args.includes('--readonly'));
    else if (args[0] === 'resume' && (await control.inspect(key))?.isSuspended) await control.resume(key);
    else return false;
    return true;
  };
  let isClosed = false;
  return {
    isAlone: () => shell.isAlone(),
    run: async (args, input = '') => {
      if (isClosed) throw new Error('the daemon no longer serves the mirror');
      const atOnce = runAtOnce(args, input);
      last = atOnce.catch(() => {});
      return (await atOnce) ? '' : shell.run(args, input);
    },
    close: () => {
      isClosed = true;
      void last.then(() => shell.close());
    },
  };
}
