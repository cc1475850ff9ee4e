import { ClusteredLog } from '@dmlog/cluster';
import { type DirtyLog, DiskLog } from '@dmlog/log';
import { RequestType } from '@dmlog/protocol';
import type { Device } from './device.js';
import type { Mirror } from './kernel/mirror.js';
import type { Body } from './kernel/thread.js';
import type { Legs } from './legs.js';

/** The last leg: the first one is what all others are copied from. */
const LEG = 1;

/**
 * An operator puts an empty disk in the place of a leg, while nothing uses the mirror, and a table is resumed
 * that was never resumed before. What the log device says is about the old disk: it may stand there until a
 * daemon serves that table and has written the image, and not longer. Where none was there, the next daemon
 * exchanges the table by itself.
 */
export class NewLeg {
  readonly #legs: Legs;
  readonly #devices: readonly Device[];
  /**
   * Null: the log has seen every disk. Else the table that was live when the last one came, if there was any.
   */
  #before: { readonly table: Mirror | null } | null = null;

  constructor(legs: Legs, devices: readonly Device[]) {
    this.#legs = legs;
    this.#devices = devices;
  }

  /** No log can know of the disk yet. */
  get isUnseen(): boolean {
    return this.#before !== null;
  }

  /** To be called after each step. True: from now on the log has to know. */
  look(): boolean {
    if (this.#before === null) return false;
    const { table } = this.#before;
    for (const { kernel, daemon } of this.#devices) {
      if (kernel.live === null || kernel.live === table || !kernel.live.log.isResumed) continue;
      const log = daemon?.logOf(kernel.live.log.identity.luid);
      if (log?.state !== 'live' || kernel.isAsking(RequestType.RESUME) || lacksImage(log)) continue;
      this.#before = null;
      return true;
    }
    return false;
  }

  /** In its old place: between two tables. */
  *betweenTables(device: Device): Body<number> {
    const { kernel, table } = device;
    const error = yield* kernel.load(table);
    if (error !== 0) return error;
    yield* kernel.suspend(true);
    // A query about the loaded table may have made the kernel reconnect, and its log has checked the legs then.
    const next = kernel.inactive && device.daemon?.logOf(kernel.inactive.log.identity.luid);
    if (next == null || next.state === 'constructed') this.#exchange(kernel.live);
    return yield* kernel.resume();
  }

  /** The mirror is removed, and made again. */
  *betweenMirrors(device: Device): Body<number> {
    const { kernel } = device;
    yield* kernel.remove();
    this.withoutMirror();
    return yield* device.create();
  }

  /** No machine has the mirror now. */
  withoutMirror(): void {
    this.#exchange(null);
  }

  #exchange(table: Mirror | null): void {
    this.#before = { table };
    this.#legs.exchange(LEG);
  }
}

/** The log device has failed since the table began. */
function lacksImage(log: DirtyLog): boolean {
  if (log.summary().deviceStatus === 'D' && log instanceof DiskLog) return log.hasUnwrittenMarks;
  return log instanceof ClusteredLog && (log.replica.member?.disk.marks ?? 0) === 0;
}
