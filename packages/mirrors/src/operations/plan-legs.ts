/** Compares the legs of a live bare mirror with its declaration. */

import { currentBoot } from '@dmlog/block-device/internal';
import type { TableLeg } from '@dmlog/device-mapper';
import { missingLegs } from '@dmlog/legs/internal';
import type { FoundLeg, RecordedLeg } from '@dmlog/log';
import type { DeclaredDevices } from '../checks/declared-legs.js';
import type { KnownLegs } from '../checks/known-legs.js';
import { compareLeg, hasLegIdOnly } from '../checks/leg-comparison.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { type Declaration, isKernelName } from '../declarations/schema.js';
import type { ProbedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';

/** The disks that a `leg` command names. It overwrites no other disk, even with `--force`. */
export interface NamedLegs {
  /** Paths that are new to the declaration. They mean the devices that they lead to now. */
  readonly typed: readonly string[];
  readonly added: ProbedDevice | null;
  /** Null also if that disk is gone. */
  readonly removed: ProbedDevice | null;
}

export interface LegsPlan {
  readonly kept: readonly (TableLeg & { readonly found: ProbedDevice })[];
  readonly added: readonly ProbedDevice[];
  /** Legs that come back. The log has the regions that they lack, and they hold the rest. */
  readonly returned: readonly ProbedDevice[];
  readonly removed: readonly TableLeg[];
  /** Missing legs that are not declared any more. */
  readonly forgotten: readonly RecordedLeg[];
  /** The declared paths that the next table lacks. */
  readonly away: readonly string[];
}

/** @param command null: every declared disk is to be a leg. */
export async function planLegs(
  { name, legs: paths, clustered }: Declaration,
  found: DeclaredDevices,
  { live, command }: { readonly live: readonly TableLeg[]; readonly command: NamedLegs | null },
  environment: MirrorEnvironment,
): Promise<LegsPlan> {
  const devices = paths.map((path, i) => {
    const [named, known] = [found.named[i], found.legs[i]];
    // If the path may change at each boot, the disk with the recorded id is used, wherever it is.
    const isByRecord = isKernelName(path) && !command?.typed.includes(path) && known?.leg?.identity != null;
    const device = (isByRecord ? known : (named ?? known)) ?? null;
    // The record offers any of its legs for a path that leads nowhere, also the one that is to leave.
    return device !== named && device?.number === command?.removed?.number ? null : device;
  });
  const isLive = ({ number }: ProbedDevice): boolean => live.some(({ device }) => device === number);
  const isMissing = (device: ProbedDevice): boolean =>
    !isLive(device) && device.leg !== undefined && knows(found.known, device.leg);
  // Only clusterd can take a leg back on all nodes.
  const wanted = devices.flatMap((device) =>
    device === null || (clustered && isMissing(device)) ? [] : device,
  );
  const source = live.flatMap(({ device }) => wanted.find(({ number }) => number === device) ?? [])[0];
  // An id alone does not show that a disk has what the log calls clean.
  const returned: ProbedDevice[] = [];
  for (const device of wanted) {
    if (source === undefined || !isMissing(device)) continue;
    const isCopy = (await compareLeg(source, device, found.log, environment)) === 'copy';
    if (isCopy && !(await hasLegIdOnly(source, device, found.log, environment))) returned.push(device);
  }
  const isToAdd = (device: ProbedDevice): boolean =>
    command === null
      ? !(isMissing(device) && device.content === 'unreadable')
      : device.number === command.added?.number;
  // No disk is overwritten only because it has the id of a leg.
  const declared = wanted.filter(
    (leg) => isLive(leg) || returned.includes(leg) || (found.named.includes(leg) && isToAdd(leg)),
  );
  const kept = live.flatMap((leg) => {
    const its = declared.find(({ number }) => number === leg.device);
    return its === undefined ? [] : { ...leg, found: its };
  });
  const others = declared.filter((leg) => !isLive(leg));
  const added = others.filter((device) => !returned.includes(device));
  if (kept.length === 0) {
    const now = live.map(({ device }) => device).join(', ');
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} has the legs ${now}, and none of them is declared: there would be nothing to copy from; nothing was changed`,
    );
  }
  // A leg that is away keeps its place until another one is declared: the daemon takes it back.
  const isWaiting = others.length === 0 && declared.length < paths.length;
  const undeclared = live.filter(({ device }) => !kept.some((leg) => leg.device === device));
  const removed = undeclared.filter(({ device }) => !isWaiting || device === command?.removed?.number);
  const present = kept.flatMap(({ found, device }) => (found.leg?.isStandIn === true ? [] : device));
  const isWhole = new Set(present).size === paths.length;
  const forgotten = (found.known === null ? [] : missingLegs(found.known)).filter(
    ({ identity }) =>
      isWhole || (identity !== null && identity === command?.removed?.leg?.identity && added.length === 0),
  );
  const away = paths.filter((_, i) => !declared.some((leg) => leg === devices[i]));
  return { kept, added, returned, removed, forgotten, away };
}

/**
 * Whether the log tracks what this very device lacks. A device without an id is known by its number, for one
 * boot. A new disk must never be mistaken for an old disk, because it would not get a full resync.
 */
function knows(record: KnownLegs | null, { identity, deviceNumber, sequence }: FoundLeg): boolean {
  if (record === null) return false;
  if (identity !== null) return record.legs.includes(identity);
  const isSame = (leg: FoundLeg): boolean =>
    leg.identity === null && leg.deviceNumber === deviceNumber && leg.sequence === sequence;
  return sequence !== null && record.boot === currentBoot() && record.devices.some(isSame);
}
