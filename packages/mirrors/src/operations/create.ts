import { randomUUID } from 'node:crypto';
import { SECTOR_BYTES } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import { formatMirrorLine, parseMirrorLine, type TableLog } from '@dmlog/device-mapper';
import {
  dropStandIn,
  LOG_COPIES,
  logAnchorName,
  makeStandIn,
  mangledName,
  NEEDS_LOG,
  standInCommand,
  standInPath,
  withDirectReads,
  withDirectWrites,
  withLogDevice,
} from '@dmlog/device-mapper/internal';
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
  requireVerifiedTable,
} from '../checks/shared-start.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { commandLine } from '../common/shell-line.js';
import { parseBytes } from '../common/sizes.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { anchorLine, dropLogAnchor, makeLogAnchor } from '../log-copies/anchor.js';
import { buildOuter, createInner, requireDirectReadsPossible } from '../tables/direct-reads.js';
import { deviceLinesOf } from '../tables/live-table.js';
import { clusteredUuid } from '../tables/log-group.js';
import { change } from './explain-failure.js';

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
  readonly needsLog?: boolean;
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
  const mistaken = flags.sync === undefined && flags.clustered !== true ? checked?.mistaken?.path : undefined;
  const sync = mistaken === undefined ? flags.sync : 'sync';
  const log = logOf(name, { ...flags, ...(sync === undefined ? {} : { sync }) }, regionSectors, devices.log);
  const line = {
    start: '0',
    lengthSectors: String(lengthSectors),
    log,
    rest: [
      String(Math.max(2, devices.legs.length)),
      ...devices.legs.flatMap((leg) => [leg.path, '0']),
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
  const lacksLog = devices.log?.path === logStandIn(name);
  const standIns = [...(isAlone ? [name] : []), ...(lacksLog ? [logName(name)] : [])];
  if (flags.dryRun === true) {
    for (const absent of standIns) environment.out(commandLine(standInCommand(absent, lengthSectors)));
    if (copies !== undefined) environment.out(anchorLine(name, copies));
    environment.out(commandLine(command(copies === undefined ? null : `<number of ${logAnchorName(name)}>`)));
    if (isDirect) await buildOuter(name, made, environment, true);
    return ExitCode.OK;
  }
  const repeatsLeg = new Set(devices.legs.map(({ path }) => path)).size < devices.legs.length;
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
  const sinceMs = Date.now();
  for (const absent of standIns) await makeStandIn(environment.dmsetup, absent, lengthSectors);
  try {
    await withHeldDisks([...(checked?.legs ?? []), logDevice], async () => {
      const anchor = copies === undefined ? null : await makeLogAnchor(name, copies, environment);
      await change(environment, command(anchor), { connection, uuids: [log.uuid ?? ''] });
    }).finally(async () => {
      for (const absent of standIns) await dropStandIn(environment.dmsetup, absent);
    });
    if (checked?.isShared === true)
      await requireAdmitted({ name, uuid: log.uuid ?? '', sinceMs }, connection, environment);
    if (checked?.isShared === true && flags.isDeclared === true)
      await requireVerifiedTable(name, log.uuid ?? '', connection, environment);
    if (mustFound) await requireFounder(name, log.uuid ?? '', connection(), environment);
  } catch (error) {
    await dropLogAnchor(name, environment).catch(() => {});
    throw error;
  }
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

/** A device as the table names it, and its size where that is known. */
interface Place {
  readonly path: string;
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
      legs: flags.leg.map((path) => ({ path })),
      log: flags.log === undefined ? null : { path: flags.log },
    };
  const checked = await checkedDevices(name, flags, environment);
  // The daemon finds the stand-in dead, and records that the mirror's log is outdated.
  const standIn = flags.log === MISSING && !checked.hasLogFailed ? { path: logStandIn(name) } : null;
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
function placeOf({ path, number, sizeBytes }: ProbedDevice): Place {
  return { path: /[\s\\]/.test(path) || !/^(\/|\d+:\d+$)/.test(path) ? number : path, sizeBytes };
}

async function lengthOf(
  { size }: CreateFlags,
  legs: readonly Place[],
  { deviceBytes }: MirrorEnvironment,
): Promise<number> {
  const wanted = size === undefined ? null : parseBytes(size, '--size');
  const known = legs.flatMap(({ sizeBytes }) => (sizeBytes === undefined ? [] : [sizeBytes]));
  if (wanted !== null && known.length === 0) return Math.floor(wanted / SECTOR_BYTES);
  const sizes = known.length > 0 ? known : await Promise.all(legs.map(({ path }) => deviceBytes(path)));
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
      ...(device === null ? [] : [device.path]),
      String(regionSectors),
      ...(flags.sync === undefined ? [] : [flags.sync]),
      ...(device === null || flags.logCopies === undefined ? [] : [LOG_COPIES]),
      ...(flags.needsLog === true ? [NEEDS_LOG] : []),
    ],
  };
}
