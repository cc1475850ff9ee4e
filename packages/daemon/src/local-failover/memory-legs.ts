/**
 * Records the stale legs of mirrors whose log is in memory, in state files that outlive a power cut. A mirror has a
 * state file while a leg is stale, and for ever once its log device has failed.
 */

import { parseJson } from '@dmlog/base';
import { SavedLegsSchema } from '@dmlog/control/internal';
import type { RecordedLegs } from '@dmlog/log';
import { findSavedLegs, type MirrorKey, matchLegs, type SavedLegs } from '@dmlog/log/internal';
import type { Logger } from '../base/logging.js';
import { type DaemonConfig, STATE_DIR } from '../config/schema.js';
import { SAVED_LEGS, StateFiles, stateFileNameOf } from '../failover/state-dir.js';
import type { RuntimeRecord } from '../state/runtime-record.js';

/** A daemon without failover reads the state files too, because it must not trust an outdated log either. */
export function openLegsDirectory(
  config: DaemonConfig,
  hasFailover: boolean,
  logger: Logger,
): LegsDirectory | null {
  const path = config.stateDir ?? (hasFailover ? STATE_DIR : null);
  return path === null || config.unsafeAcceptUserRequests ? null : new LegsDirectory(path, logger);
}

/** The state files of all local mirrors. */
export class LegsDirectory {
  readonly #files: StateFiles<SavedLegs>;
  readonly #logger: Logger;

  constructor(path: string, logger: Logger) {
    this.#files = new StateFiles(path, SAVED_LEGS, logger);
    this.#logger = logger;
    this.#files.read();
  }

  /** Another daemon may have changed the files. */
  readAgain(): void {
    this.#files.read();
  }

  get all(): SavedLegs[] {
    return [...this.#files.all.values()];
  }

  of(uuid: string, targetSectors?: number, kept?: KeptLegs): MemoryLegs {
    return new MemoryLegs({ uuid, targetSectors }, this, kept);
  }

  /** Changes a mirror's state file, after all earlier changes. False: the mirror must not be written yet. */
  change(of: MirrorKey, next: (before: SavedLegs | null) => SavedLegs): Promise<boolean> {
    return this.#files.enqueue(() => {
      const before = findSavedLegs(this.all, of);
      return this.#keep(before, next(before));
    });
  }

  async #keep(before: SavedLegs | null, saved: SavedLegs): Promise<boolean> {
    const name =
      [...this.#files.all].find(([, found]) => found === before)?.[0] ?? this.#freeName(saved.uuid);
    const isKept = mustBeDurable(saved) || isResyncKnown(saved);
    try {
      if (isKept) await this.#files.write(name, saved);
      else if (before !== null) await this.#files.remove(name);
    } catch (error) {
      const mayGoOn = before === null ? !mustBeDurable(saved) : covers(before, saved);
      this.#logger[mayGoOn ? 'warn' : 'error'](
        { uuid: saved.uuid, err: error },
        `it cannot be saved which leg of a mirror lacks data${mayGoOn ? '' : ': writes to it wait'}; make stateDir writable`,
      );
      return mayGoOn;
    }
    return true;
  }

  #freeName(text: string): string {
    const name = stateFileNameOf(text);
    return this.#files.all.has(name) ? this.#freeName(name) : name;
  }
}

/** A device has failed or is missing: no write may be acknowledged before the state file is on stable media. */
const mustBeDurable = ({ devices, inTable, failedLog, stamp }: SavedLegs): boolean =>
  failedLog !== undefined ||
  stamp !== undefined ||
  inTable === 1 ||
  devices.some(({ staleSince, isNew }) => staleSince !== null && !isNew);

/** A leg is being copied, and the next boot could identify it. */
const isResyncKnown = ({ devices }: SavedLegs): boolean =>
  devices.some(({ isNew }) => isNew) && devices.every(({ identity }) => identity !== null);

/** Whether the old state file is as safe as the new one: it trusts no leg and no image that the new one does not. */
function covers(before: SavedLegs, saved: SavedLegs): boolean {
  if (before.stamp !== undefined || saved.stamp !== undefined) return before.stamp === saved.stamp;
  const entries = matchLegs(before, saved.devices, saved.boot);
  const complete = entries.filter((_, i) => saved.devices[i]?.staleSince === null);
  return before.devices.every((leg) => leg.staleSince !== null || complete.includes(leg));
}

type Table = Pick<SavedLegs, 'uuid' | 'targetSectors'>;

/** A table's legs in the runtime state. A whole mirror has no state file, and an ended table cannot be surveyed. */
interface KeptLegs {
  readonly record: RuntimeRecord | null;
  /** The previous daemon has served this table. */
  readonly isRestored: boolean;
}

/** The state file of one table's mirror. */
export class MemoryLegs {
  /** The legs of the live table. Null: the daemon has not read them, or a log device records them. */
  legs: RecordedLegs | null = null;
  #of: MirrorKey;
  #writes = 0;
  readonly #table: Table;
  readonly #directory: LegsDirectory;
  readonly #restored: SavedLegs | null;
  #kept: RuntimeRecord | null;

  constructor(table: Table, directory: LegsDirectory, kept?: KeptLegs) {
    this.#kept = kept?.record ?? null;
    // An earlier table may have had this name.
    if (kept?.isRestored === false) this.#kept?.write(null);
    this.#restored = kept?.isRestored === true ? parseJson(SavedLegsSchema, this.#kept?.read() ?? '') : null;
    this.#table = table;
    this.#of = { uuid: table.uuid, devices: [] };
    this.#directory = directory;
  }

  /** Some mirror has a state file. A table must be checked before it is used, as it may be that mirror's. */
  get hasStale(): boolean {
    return this.#directory.all.length > 0;
  }

  /** Identifies the mirror, so that a state file from a start with another uuid is found. */
  identify(mirror: string | null, devices: MirrorKey['devices']): void {
    this.#of = { uuid: this.#table.uuid, mirror: mirror ?? undefined, devices };
  }

  get mirror(): string | null {
    return this.#of.mirror ?? null;
  }

  get saved(): SavedLegs | null {
    return findSavedLegs(this.#directory.all, this.#of);
  }

  /** {@link legs} as the previous daemon had them. Null also if it has made one stale in the state file since. */
  get restoredLegs(): RecordedLegs | null {
    const restored = this.#restored;
    const saved = restored && this.saved;
    return restored !== null && (saved === null || covers(restored, saved)) ? restored : null;
  }

  get isWriting(): boolean {
    return this.#writes > 0;
  }

  /** Saves the legs. From then on every image of the mirror is outdated. */
  async record(legs: RecordedLegs, failedDevice?: string): Promise<boolean> {
    const isKept = await this.#change(legs, (before) => {
      // The state file must stay while an outdated image exists.
      const device = failedDevice ?? (before?.stamp === undefined ? undefined : '');
      const since = Math.floor(Date.now() / 1000);
      return { failedLog: before?.failedLog ?? (device === undefined ? undefined : { device, since }) };
    });
    if (!isKept) return false;
    this.legs = legs;
    const { devices, inTable, boot } = legs;
    this.#kept?.write({ ...this.#table, devices, inTable, boot });
    return true;
  }

  /** The table is gone. */
  discard(): void {
    this.#kept?.write(null);
    this.#kept = null;
  }

  /** Saves the stamp of the image that is the mirror's log from now on, and that records its legs. */
  async delegateToImage(stamp: number, legs: RecordedLegs): Promise<boolean> {
    const isKept = await this.#change(legs, () => ({ stamp }));
    if (isKept) this.legs = null;
    return isKept;
  }

  async #change(
    { devices, inTable, boot }: RecordedLegs,
    logOf: (before: SavedLegs | null) => Pick<SavedLegs, 'failedLog' | 'stamp'>,
  ): Promise<boolean> {
    this.#writes++;
    const isKept = await this.#directory.change(this.#of, (before) => {
      const mirror = this.#of.mirror ?? before?.mirror;
      return { ...this.#table, mirror, devices, inTable, boot, ...logOf(before) };
    });
    this.#writes--;
    return isKept;
  }
}
