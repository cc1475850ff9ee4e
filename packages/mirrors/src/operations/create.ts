import { randomUUID } from 'node:crypto';
import { errorText, SECTOR_BYTES } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import { formatMirrorLine, parseMirrorLine, type TableLog } from '@dmlog/device-mapper';
import {
  dropStandIn,
  LOG_COPIES,
  logAnchorName,
  makeStandIn,
  mangledName,
  standInCommand,
  standInPath,
  withDirectReads,
  withDirectWrites,
  withLogDevice,
} from '@dmlog/device-mapper/internal';
import { absentOf } from '@dmlog/legs/internal';
import { clearBareLegs, clearSharedFindings, distrustUnservedLog, hasBareLegs } from '../checks/bare-legs.js';
import { requireDataKept } from '../checks/device-fit.js';
import { recordFaultOf } from '../checks/known-legs.js';
import { requireShortArguments, requireTableArgument, requireUuid } from '../checks/mirror-checks.js';
import { type CheckedDevices, checkedDevices, type DeviceFlags, MISSING } from '../checks/mirror-devices.js';
import {
  requireAdmitted,
  requireFounder,
  requireSharedLegSupport,
  requireUnserved,
} from '../checks/shared-start.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { commandLine } from '../common/shell-line.js';
import { parseBytes } from '../common/sizes.js';
import type { TypedDevice } from '../devices/block-device.js';
import { refusalOf } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { unlessStarting } from '../environment/start-lock.js';
import { thisOwner } from '../labels/disks.js';
import { MirrorDisks, scanDisks } from '../labels/found-disks.js';
import { anchorLine, dropLogAnchor, makeLogAnchor } from '../log-copies/anchor.js';
import {
  buildOuter,
  createInner,
  innerDirectories,
  removeInner,
  requireDirectReadsPossible,
} from '../tables/direct-reads.js';
import { anchoredAs, removeAnchor } from '../tables/labelled-tables.js';
import { deviceLinesOf, dmsetupExitCode, isUp, mirrorLinesOf } from '../tables/live-table.js';
import { clusteredUuid } from '../tables/log-group.js';
import { mappedPartitions, remapPartitions } from '../udev/partitions.js';

/** The default of the kernel's tools. */
export const REGION_SIZE_DEFAULT = '512K';

export interface DryRun {
  /** Print the commands and change nothing. */
  readonly dryRun?: boolean;
}

export interface CreateFlags extends DryRun, DeviceFlags {
  readonly regionSize: string;
  readonly size?: string;
  readonly integratedFlush?: boolean;
  readonly directReads?: boolean;
  readonly directWrites?: boolean;
  readonly handleErrors: boolean;
  /** The operator has chosen the first leg as the right one. */
  readonly isSourceChosen?: boolean;
}

/** `mirror create`: makes a mirror with a userspace log, which current LVM cannot do. */
export async function createMirror(
  name: string,
  typed: CreateFlags,
  connection: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  if (typed.leg.length < 2)
    throw new CommandFailure(ExitCode.USAGE, 'a mirror has at least two legs: give --leg twice');
  const flags = { ...typed, leg: typed.leg.filter((leg) => leg !== MISSING) };
  if (flags.leg.length < typed.leg.length && !(flags.leg.length === 1 && typed.leg.length === 2))
    throw new CommandFailure(ExitCode.USAGE, `"${MISSING}" can only replace one of two legs`);
  if (flags.directWrites === true && flags.log === undefined)
    throw new CommandFailure(ExitCode.USAGE, `for direct writes ${name} needs a log device: give --log`);
  if (flags.uuid !== undefined) requireUuid(flags.uuid);
  const regionSectors = regionSectorsOf(flags.regionSize);
  const devices = await probe(name, flags, environment);
  const isAlone = devices.legs.length === 1;
  const lengthSectors = await lengthOf(flags, devices.legs, environment);
  if (lengthSectors < regionSectors) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `the mirror has ${lengthSectors * SECTOR_BYTES} bytes, less than a region (${flags.regionSize})`,
    );
  }
  const { checked } = devices;
  if (checked !== undefined && checked.before?.targetSectors !== lengthSectors)
    requireDataKept({ legs: checked.legs, lengthSectors, regionSectors, hasSize: flags.size !== undefined });
  // The nodes of a cluster have to give the same arguments, and another node may be copying already.
  const mistaken = flags.sync === undefined && flags.clustered !== true ? checked?.mistaken?.word : undefined;
  const sync = mistaken === undefined ? flags.sync : 'sync';
  const log = logOf(name, { ...flags, ...(sync === undefined ? {} : { sync }) }, regionSectors, devices.log);
  const line = {
    start: '0',
    lengthSectors: String(lengthSectors),
    log,
    rest: [
      String(Math.max(2, devices.legs.length)),
      ...devices.legs.flatMap((leg) => [leg.word, '0']),
      // Every write to the stand-in fails, so that table must not have handle_errors.
      ...(isAlone ? [standInPath(mangledName(name)), '0'] : flags.handleErrors ? ['1', 'handle_errors'] : []),
    ],
  };
  const isDirect = flags.directReads === true || flags.directWrites === true;
  const table = withDirectWrites(
    withDirectReads(formatMirrorLine(line), isDirect),
    flags.directWrites === true,
  );
  const made = parseMirrorLine(table) ?? line;
  requireShortArguments(made);
  if (isDirect) requireDirectReadsPossible(name, line, isAlone);
  if (isDirect && (await deviceLinesOf(name, environment)) !== null)
    throw new CommandFailure(ExitCode.SYSTEM, `there is a device ${name} already (dmsetup ls)`);
  const command = (anchor: string | null): string[] => [
    ...(isDirect ? createInner(name, 'writes', line) : ['create', name]),
    ...['--table', anchor === null ? table : withLogDevice(table, anchor)],
  ];
  const copies = made.log.args.includes(LOG_COPIES) ? flags.logCopies : undefined;
  const lacksLog = devices.log?.word === logStandIn(name);
  const standIns = [...(isAlone ? [name] : []), ...(lacksLog ? [logName(name)] : [])];
  if (flags.dryRun === true) {
    for (const absent of standIns) environment.out(commandLine(standInCommand(absent, lengthSectors)));
    if (copies !== undefined) environment.out(anchorLine(name, copies));
    environment.out(commandLine(command(copies === undefined ? null : `<number of ${logAnchorName(name)}>`)));
    if (isDirect) await buildOuter(name, made, environment, true);
    return ExitCode.OK;
  }
  const repeatsLeg = new Set(devices.legs.map(({ word }) => word)).size < devices.legs.length;
  if (checked?.isShared === true && repeatsLeg) await requireSharedLegSupport(name, connection());
  const { log: logDevice = null, findings = [] } = checked ?? {};
  const settlesFindings = logDevice !== null && findings.length > 0;
  const mustFound =
    flags.sync === 'sync' &&
    flags.clustered === true &&
    (flags.isSourceChosen === true ||
      recordFaultOf(logDevice, null) !== null ||
      settlesFindings ||
      (await hasBareLegs(name, environment)));
  if (mustFound) await requireUnserved(name, log.uuid ?? '', environment);
  if (mustFound && settlesFindings) await distrustUnservedLog(logDevice, log.uuid ?? '', environment);
  for (const absent of standIns) await makeStandIn(environment.dmsetup, absent, lengthSectors);
  try {
    const anchor = copies === undefined ? null : await makeLogAnchor(name, copies, environment);
    await change(environment, command(anchor), { connection, uuids: [log.uuid ?? ''] });
  } catch (error) {
    await dropLogAnchor(name, environment).catch(() => {});
    throw error;
  } finally {
    for (const absent of standIns) await dropStandIn(environment.dmsetup, absent);
  }
  if (checked?.isShared === true) await requireAdmitted(name, environment);
  if (mustFound) await requireFounder(name, log.uuid ?? '', connection(), environment);
  if (isDirect) await buildOuter(name, made, environment);
  if (flags.sync === 'sync') await clearBareLegs(name, environment);
  if (settlesFindings) await clearSharedFindings(logDevice, findings, environment);
  if (mistaken !== undefined)
    environment.out(
      `${mistaken} is not a copy of the first leg, although the log says so: all regions are copied\n`,
    );
  return ExitCode.OK;
}

function regionSectorsOf(text: string): number {
  const sectors = parseBytes(text, '--region-size') / SECTOR_BYTES;
  if (Number.isInteger(Math.log2(sectors)) && sectors >= 2) return sectors;
  throw new CommandFailure(ExitCode.USAGE, `--region-size ${text}: give a power of two of at least 1K`);
}

/** A device's word in the table, and its size where that is known. */
interface Place {
  readonly word: string;
  readonly sizeBytes?: number;
}

interface Places {
  readonly legs: readonly Place[];
  readonly log: Place | null;
  /** Absent: the devices cannot be probed. */
  readonly checked?: CheckedDevices;
}

async function probe(name: string, flags: CreateFlags, environment: MirrorEnvironment): Promise<Places> {
  const cannotProbe = environment.lookAtDevice === undefined;
  for (const path of flags.leg) if (path === '' || cannotProbe) requireTableArgument(path, '--leg');
  if (flags.log !== undefined && (flags.log === '' || cannotProbe)) requireTableArgument(flags.log, '--log');
  if (cannotProbe)
    return {
      legs: flags.leg.map((path) => ({ word: path })),
      log: flags.log === undefined ? null : { word: flags.log },
    };
  const checked = await checkedDevices(name, flags, environment);
  // The daemon finds the stand-in dead, and records that the mirror's log is outdated.
  const standIn = flags.log === MISSING && !checked.hasLogFailed ? { word: logStandIn(name) } : null;
  return {
    legs: checked.legs.map(placeOf),
    log: checked.log === null ? standIn : placeOf(checked.log),
    checked,
  };
}

const logName = (mirror: string): string => `${mirror}-log`;
const logStandIn = (mirror: string): string => standInPath(mangledName(logName(mirror)));

/**
 * The kernel splits tables at spaces and treats a backslash as an escape. A path with either is replaced by
 * the device number. So is a relative path, which the daemon would resolve differently.
 */
function placeOf({ word, number, sizeBytes }: TypedDevice): Place {
  return { word: /[\s\\]/.test(word) || !/^(\/|\d+:\d+$)/.test(word) ? number : word, sizeBytes };
}

async function lengthOf(
  { size }: CreateFlags,
  legs: readonly Place[],
  { deviceBytes }: MirrorEnvironment,
): Promise<number> {
  const wanted = size === undefined ? null : parseBytes(size, '--size');
  const known = legs.flatMap(({ sizeBytes }) => (sizeBytes === undefined ? [] : [sizeBytes]));
  if (wanted !== null && known.length === 0) return Math.floor(wanted / SECTOR_BYTES);
  const sizes = known.length > 0 ? known : await Promise.all(legs.map(({ word }) => deviceBytes(word)));
  const smallest = Math.min(...sizes);
  if (wanted !== null && wanted > smallest) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `--size ${size} is ${wanted} bytes, and the smallest leg has ${smallest}: without --size the mirror gets all of it`,
    );
  }
  return Math.floor((wanted ?? smallest) / SECTOR_BYTES);
}

function logOf(name: string, flags: CreateFlags, regionSectors: number, device: Place | null): TableLog {
  const kind = device === null ? 'core' : 'disk';
  const isClustered = flags.clustered === true;
  return {
    kind: 'userspace',
    uuid: flags.uuid ?? (isClustered ? clusteredUuid(name) : randomUUID()),
    integratedFlush: flags.integratedFlush === true,
    type: isClustered ? `clustered-${kind}` : kind,
    args: [
      ...(device === null ? [] : [device.word]),
      String(regionSectors),
      ...(flags.sync === undefined ? [] : [flags.sync]),
      ...(device === null || flags.logCopies === undefined ? [] : [LOG_COPIES]),
    ],
  };
}

/** `mirror remove`. */
export async function removeMirror(
  name: string,
  flags: DryRun,
  environment: MirrorEnvironment,
): Promise<number> {
  const inner = innerDirectories(name, environment);
  if (inner.length === 0) await mirrorLinesOf(name, environment);
  // udev opens the device for a moment after each close of a writer.
  const partitions = mappedPartitions(name, environment);
  const command = ['remove', '--retry', ...partitions, name];
  if (flags.dryRun === true) {
    environment.out(commandLine(command));
    return ExitCode.OK;
  }
  // Extents that are hot at the removal stay dirty: the kernel forgets whether their last writes have failed.
  if (inner.length > 0) await environment.coolExtents?.(name);
  // A start that was ended half way leaves inner devices only.
  if (inner.length === 0 || (await deviceLinesOf(name, environment)) !== null)
    await change(environment, command).finally(
      () => partitions.length > 0 && remapPartitions(name, environment),
    );
  await removeInner(name, inner, environment);
  await releaseDisks(name, environment);
  return ExitCode.OK;
}

/** Removes what there is of a mirror. False: it was not up. */
export async function takeDown(
  name: string,
  flags: DryRun,
  environment: MirrorEnvironment,
): Promise<boolean> {
  const isThere = innerDirectories(name, environment).length > 0 || (await isUp(name, environment));
  if (isThere) await removeMirror(name, flags, environment);
  else if (flags.dryRun !== true) await releaseDisks(name, environment);
  return isThere;
}

/** After a mirror's removal: removes its anchor, and clears the owner in its labels. */
async function releaseDisks(name: string, environment: MirrorEnvironment): Promise<void> {
  await dropLogAnchor(name, environment);
  const mirror = anchoredAs(name, environment);
  if (mirror === null) return;
  await removeAnchor(name, environment);
  await unlessStarting(name, environment, () => clearOwner(name, mirror, environment));
}

async function clearOwner(name: string, mirror: string, environment: MirrorEnvironment): Promise<void> {
  const disks = new MirrorDisks(mirror, (await scanDisks(environment)).disks);
  if (disks.newest?.label.owner?.id !== thisOwner().id) return;
  await disks
    .withCopies({ isWritable: true }, async (copies) => {
      // A leg that is away may be the one with the newest label.
      const present = disks.legs.map(({ label }) => label.leg);
      if (absentOf((await copies.read()).label, present).length === 0)
        await copies.beginEpoch({ owner: null });
    })
    .catch((error: unknown) =>
      environment.error(
        `dmlogctl: the labels of ${name} still say that it is up on this machine: ${errorText(error)}\n`,
      ),
    );
}

/** The logs that a command makes, and the daemon that may refuse them. */
export interface NewLogs {
  readonly connection: () => Connection;
  readonly uuids: readonly string[];
}

/** Runs dmsetup. If it fails, the message includes the daemon's reason. */
async function change(
  { dmsetup }: MirrorEnvironment,
  args: readonly string[],
  logs?: NewLogs,
): Promise<void> {
  const sinceMs = Date.now();
  try {
    await dmsetup(args);
  } catch (cause) {
    throw await withReason(cause as Error, sinceMs, logs);
  }
}

/** Adds the reason to a failure of dmsetup, if the reason can be found. */
export async function withReason(cause: Error, sinceMs: number, logs?: NewLogs): Promise<CommandFailure> {
  return new CommandFailure(dmsetupExitCode(cause), await explanation(cause.message, sinceMs, logs), {
    cause,
  });
}

async function explanation(message: string, sinceMs: number, logs?: NewLogs): Promise<string> {
  if (/resource busy/i.test(message)) {
    return /create ioctl/.test(message)
      ? `${message}; a device with this name already exists (dmsetup ls)`
      : `${message}; it is in use: unmount it, or stop what has it open (lsof)`;
  }
  const reason = logs === undefined ? null : await refusalOf(logs.connection(), logs.uuids, sinceMs);
  if (reason === null) return `${message}; the kernel's log (dmesg) and the daemon's say why`;
  return `${reason}. dmsetup said: ${message} (see dmesg for the kernel's message)`;
}
