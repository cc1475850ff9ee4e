import type { LegPlace, NamedLeg } from '@dmlog/block-device/internal';
import {
  formatMirrorLine,
  type LiveDevice,
  legsIn,
  parseMirrorLine,
  type TableLeg,
} from '@dmlog/device-mapper';
import {
  acknowledgesWithout,
  loadTable,
  resumeCommand,
  suspendCommand,
  withLogDevice,
} from '@dmlog/device-mapper/internal';
import { failedInTable, keyOf, type MirrorLegs, type TableFailure } from '@dmlog/legs/internal';
import { NO_TABLE_LOCK } from '@dmlog/mirrors/internal';
import type { Logger } from '../../base/logging.js';
import { withDaemonLock } from '../../devices/table-lock.js';
import { refuseStart } from '../../failover/block-stale-start.js';
import type { FailedReadListener } from '../../failover/leg-probe.js';
import { requireSameDisks } from '../../failover/leg-search.js';
import {
  linesWithLegs,
  mirrorLineOf,
  mirrorSectorsOf,
  readLegHealth,
  withMirrorLine,
} from '../../failover/tables.js';
import { KnownDevice, type NamedHost } from './known-device.js';
import type { NodeDevices } from './node-devices.js';
import { NodeLegs, type PausedHost } from './node-legs.js';

/** Nodes send this text to each other. */
export const LACKS_HANDLE_ERRORS = 'lacks handle_errors';

/** `isPulled`: the device is gone, even if its disk is back under another number. */
type SeenLeg = NamedLeg & { readonly isPulled?: boolean };

/** This node's table of a mirror. */
export interface SeenTable {
  readonly device: LiveDevice;
  readonly legs: readonly SeenLeg[];
  /** A leg is named twice, in the place of a missing one. */
  readonly repeatsLeg: boolean;
  /** Labels name its legs, alike on all nodes and by any path. Only dmlog chooses such legs. */
  readonly isLabelled: boolean;
  /**
   * A label cannot be read, and the table was never compared with the group's legs. That disk has the identity
   * of the expected leg, so that its failure can be reported. It may be a stale leg that recovers.
   */
  readonly isGuessed: boolean;
  /** Why clusterd cannot reload such a table safely. */
  readonly whyUnsupported: string | null;
}

/** Where this node's table has a leg of the group. */
export type TablePlace = LegPlace & { readonly identity: string; readonly isPulled: boolean };

/** What is known of a table without reading it. */
export interface ExpectedLegs {
  /** By place in the table, for disks that were pulled before this process saw them. */
  readonly identities: readonly string[];
  /** The table has, or had, the legs of a directive. */
  readonly wasVerified: boolean;
}

/**
 * `padded`: the right legs, and something in the place of a missing one that is not needed, or fails writes.
 * `unrelated`: none of the legs is known, as when this node sees the disks through another kind of device.
 */
export function fitOf(table: SeenTable, legs: MirrorLegs): 'same' | 'padded' | 'unrelated' | 'other' {
  if (table.isGuessed) return 'other';
  const real = table.legs.filter(({ isStandIn }) => !isStandIn).map(({ identity }) => identity);
  if ([...new Set(real)].join() === keyOf(legs) && table.legs[0]?.isStandIn === false)
    return real.length === table.legs.length && real.length === Math.max(2, legs.used.length)
      ? 'same'
      : 'padded';
  const hasKnownLeg = [...legs.used, ...legs.missing].some(({ id }) => real.includes(id));
  return hasKnownLeg || table.isLabelled ? 'other' : 'unrelated';
}

/** Reads, suspends and reloads this node's table of one clustered mirror. */
export class OwnTable {
  readonly legs: NodeLegs;
  readonly device: KnownDevice;
  readonly #devices: NodeDevices;
  readonly #uuid: string;
  readonly #logDevice: string;
  readonly #sectors: number;
  readonly #logger: Logger;
  readonly #onFailedRead: FailedReadListener;

  constructor(
    devices: NodeDevices,
    host: NamedHost & PausedHost,
    logDevice: string,
    logger: Logger,
    onFailedRead: FailedReadListener = () => {},
  ) {
    this.#onFailedRead = onFailedRead;
    this.#logger = logger;
    this.#devices = devices;
    this.#uuid = host.uuid;
    this.device = new KnownDevice(devices.ask, host);
    this.#logDevice = logDevice;
    const sectors = host.replica.parameters.targetSectors;
    this.#sectors = sectors;
    this.legs = new NodeLegs(devices, { uuid: host.uuid, sectors, logDevice, logger, io: host.io });
  }

  /** Null: no device has this log in its live table. */
  async read({ identities: expected, wasVerified }: ExpectedLegs): Promise<SeenTable | null> {
    const { search } = this.#devices;
    this.#devices.prepare?.();
    const device = await this.device.read();
    if (device === null) return null;
    const line = mirrorLineOf(device.lines, this.#uuid);
    const numbers = legsIn(line).map((leg) => leg.device);
    const present = await Promise.all(numbers.map((number) => search.look(number).catch(() => null)));
    // An outdated table has other legs in these places. A guess must not name a leg that works.
    const unseen = expected.filter((id) => !present.some((leg) => leg?.identity === id));
    const guess = (number: string): string | undefined =>
      unseen.find((id) => id === expected[numbers.indexOf(number)]) ?? unseen.at(-1);
    const legs: SeenLeg[] = numbers.map(
      (number, at) => present[at] ?? this.#unplugged(number, guess(number)),
    );
    for (const { identity, deviceNumber, isPulled } of legs)
      if (identity !== null && deviceNumber !== null && !(isPulled && this.legs.numbers.has(identity)))
        this.legs.found(identity, deviceNumber);
    const mirror = parseMirrorLine(line);
    const lacksHandleErrors =
      mirror !== null && acknowledgesWithout(mirror) && !legs.some((leg) => leg.isStandIn);
    const flaw =
      device.lines.length > 1 ? 'has several segments' : lacksHandleErrors ? LACKS_HANDLE_ERRORS : null;
    const whyUnsupported = this.device.belongsToLvm ? 'belongs to LVM' : flaw;
    const places = new Set(legsIn(line).map((leg) => `${leg.device} ${leg.offsetSectors}`));
    const isLabelled = this.#devices.labelled !== undefined;
    const isGuessed = isLabelled && !wasVerified && legs.some(({ isPulled }) => isPulled);
    return { device, legs, repeatsLeg: places.size < legs.length, isLabelled, isGuessed, whyUnsupported };
  }

  /** The devices that the live table holds for these legs. Null: it has other legs, or is gone. */
  async places(expected: ExpectedLegs, legs: MirrorLegs): Promise<TablePlace[] | null> {
    const table = await this.read(expected);
    if (table === null || fitOf(table, legs) !== 'same') return null;
    const held = legsIn(mirrorLineOf(table.device.lines, this.#uuid));
    return legs.used.map(({ id: identity, name }, at) => {
      const { device: deviceNumber, offsetSectors } = held[at] as TableLeg;
      return { identity, name, deviceNumber, offsetSectors, isPulled: table.legs[at]?.isPulled === true };
    });
  }

  /** A disk that was pulled has left sysfs. Its number stays taken while the table holds it. */
  #unplugged(deviceNumber: string, expected: string | undefined): SeenLeg {
    const identity = this.legs.identities.get(deviceNumber) ?? expected ?? null;
    return { identity, deviceNumber, sequence: null, name: '', isStandIn: false, isPulled: true };
  }

  /**
   * The legs that lost a write, by the kernel's letters, or that were pulled. If there are
   * none, those that failed a read: what is in doubt must not be copied from them. It waits for no leg.
   */
  async failed({ device, legs }: SeenTable): Promise<TableFailure> {
    const { ask, search } = this.#devices;
    const seen = await readLegHealth(ask, device, this.#uuid);
    const present = await Promise.all(
      legs.map((leg) => search.look(leg.deviceNumber ?? '').catch(() => null)),
    );
    const [lostWrites, failedAny] = [failedInTable(seen, true), failedInTable(seen, false)];
    const numberAt = (at: number): string => seen[at]?.deviceNumber ?? '';
    const lost = legs.filter((_, at) => present[at] === null || lostWrites.includes(numberAt(at)));
    const places = legsIn(mirrorLineOf(device.lines, this.#uuid));
    for (const [at, { device: deviceNumber, offsetSectors }] of places.entries())
      if (seen[at]?.health === 'R') this.#onFailedRead(this.#uuid, { deviceNumber, offsetSectors });
    const failed = lost.length > 0 ? lost : legs.filter((_, at) => failedAny.includes(numberAt(at)));
    return { ids: failed.flatMap(({ identity }) => identity ?? []), isOfReads: lost.length === 0 };
  }

  /**
   * Writes that the kernel holds go to the next table. A reload that is under way would resume the mirror, so it
   * ends first. `onTurn` is called then, and may throw.
   */
  async suspend({ device }: SeenTable, onTurn: () => void): Promise<void> {
    const { act, lock = NO_TABLE_LOCK } = this.#devices;
    await withDaemonLock(lock, this.#logger, this.#uuid, () => {
      onTurn();
      if (!this.device.stillHasLog(device)) throw new Error(`the log has left the device ${device.name}`);
      return act(suspendCommand(device.name));
    });
    this.device.suspended();
  }

  /** All legs must have been reached. Rejects if one has become another disk since. */
  async load({ device, legs: held }: SeenTable, legs: MirrorLegs): Promise<void> {
    const { act, search } = this.#devices;
    const added = legs.used
      .map((leg) => this.legs.onThisNode(leg))
      .filter((leg) => !held.some(({ deviceNumber }) => deviceNumber === leg.deviceNumber));
    const verify = added.length > 0 ? () => requireSameDisks(search.look, added) : undefined;
    await loadTable(act, device, this.#lines(device.lines, legs), verify);
  }

  /** Loads the device's table with another length, and with `legs` if given. All of those must have been reached. */
  async loadResized(device: LiveDevice, sectors: number, legs: MirrorLegs | null): Promise<void> {
    const lines = legs === null ? device.lines : this.#lines(device.lines, legs);
    await loadTable(this.#devices.act, device, this.#withLog(lines, sectors));
  }

  /** A table that an earlier daemon has loaded holds its legs, and a search by labels passes over those. */
  async clearInactive({ device }: SeenTable): Promise<void> {
    // During a growth this replica has no other table.
    if (mirrorSectorsOf(device.lines, this.#uuid) !== this.#sectors) return;
    if (this.#devices.labelled !== undefined) await this.#devices.act(['clear', device.name]);
  }

  async resume({ device }: SeenTable): Promise<void> {
    await this.#devices.act(resumeCommand(device.name));
  }

  /**
   * Removes the device while its RESUME waits. Returns what makes it anew with other legs, once RESUME was
   * answered. Null: the device is open, and stays.
   */
  async removeDuringResume(): Promise<((legs: MirrorLegs) => Promise<void>) | null> {
    const refused = await refuseStart(
      { ask: this.#devices.ask, act: this.#devices.actAlone },
      this.#uuid,
      null,
    );
    return refused?.kind === 'removed' ? (legs) => refused.again((lines) => this.#lines(lines, legs)) : null;
  }

  /**
   * The kernel wants two legs, so a lone leg is named twice. A stand-in that fails would put each written
   * region in doubt for all nodes.
   */
  #lines(lines: readonly string[], { used }: MirrorLegs): string[] {
    const legs = (used.length === 1 ? [...used, ...used] : used).map((leg) => this.legs.onThisNode(leg));
    return this.#withLog(linesWithLegs(lines, this.#uuid, legs, true), this.#sectors);
  }

  /** Log device and length choose the replica that serves a table. */
  #withLog(lines: readonly string[], sectors: number): string[] {
    return withMirrorLine(lines, this.#uuid, (line) => {
      const mirror = parseMirrorLine(withLogDevice(line, this.#logDevice));
      return mirror === null ? line : formatMirrorLine({ ...mirror, lengthSectors: String(sectors) });
    });
  }
}
