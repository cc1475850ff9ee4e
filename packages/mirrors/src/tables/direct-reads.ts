/**
 * Builds and removes the three devices of a mirror with direct reads. At first reads pass through the mirror.
 * Only the daemon sends them to legs.
 */

import { existsSync } from 'node:fs';
import { POLL_MS, pollFor, textIn } from '@dmlog/base';
import {
  type Dmsetup,
  isDeviceAbsent,
  type LiveDevice,
  legsIn,
  type MirrorLine,
  parseLines,
  parseMirrorLine,
} from '@dmlog/device-mapper';
import {
  acknowledgesWithout,
  hasDirectReads,
  hasDirectWrites,
  type InnerRole,
  indirectLine,
  innerName,
  innerUuid,
  isClustered,
  loadAndResume,
  loadTable,
  logDeviceOf,
  mangledName,
  outerLine,
  resumeCommand,
  routedOuterLine,
  suspendCommand,
  withDirectReads,
} from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { commandLine, tableLine } from '../common/shell-line.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { deviceLinesOf, hasMirror, mapperDirectoryOf, numberCommand } from './live-table.js';

export const SLOW_READS = 'read a page at a time, many times slower than from a disk';

const ROLES: readonly InnerRole[] = ['routes', 'reads', 'writes'];
/** The removal of a mirror waits for its log to be written, and its growth for its writes. */
const WAIT_MS_MAX = 60_000;

/** Runs dmsetup, or prints what it would run. */
export interface Builder {
  readonly run: Dmsetup;
  /** A device as a table names it. */
  placeOf(name: string): Promise<string>;
}

export function builderOf({ dmsetup, out }: MirrorEnvironment, isDryRun: boolean): Builder {
  if (isDryRun)
    return {
      run: async (args, input) => {
        out(input === undefined ? commandLine(args) : tableLine(args, parseLines(input)));
        return '';
      },
      placeOf: async (name) => `/dev/mapper/${mangledName(name)}`,
    };
  return {
    run: dmsetup,
    placeOf: async (name) => (await dmsetup(numberCommand(name))).trim(),
  };
}

/** The beginning of the command that makes an inner device. */
export function createInner(name: string, role: InnerRole, { log }: MirrorLine): string[] {
  return ['create', innerName(name, role), '--uuid', innerUuid(log.uuid ?? '', role)];
}

/** @throws CommandFailure if the daemon could never send the reads of this mirror to its legs. */
export function requireDirectReadsPossible(name: string, mirror: MirrorLine, lacksLeg: boolean): void {
  const lack =
    acknowledgesWithout(mirror) && !lacksLeg
      ? 'handle_errors'
      : isClustered(mirror.log) && logDeviceOf(mirror.log) === null
        ? 'a log device, as it is clustered'
        : null;
  if (lack !== null)
    throw new CommandFailure(ExitCode.USAGE, `for direct reads ${name} needs ${lack}; nothing was changed`);
}

/** Makes the devices above the mirror `<name>-dmlog-writes`. Those that are there already stay. */
export async function buildOuter(
  name: string,
  mirror: MirrorLine,
  environment: MirrorEnvironment,
  isDryRun = false,
): Promise<void> {
  const { run, placeOf } = builderOf(environment, isDryRun);
  const sectors = Number(mirror.lengthSectors);
  const make = (device: string, create: readonly string[], line: string) =>
    run([...create, '--table', line]).catch(async (error: unknown) => {
      const lines = await deviceLinesOf(device, environment);
      if (lines === null) throw error;
      // An interrupted `dmsetup create` leaves a device without a table.
      if (lines.length === 0) await loadAndResume(run, { name: device, readOnly: false }, [line]);
    });
  const [reads, writes] = [innerName(name, 'reads'), await placeOf(innerName(name, 'writes'))];
  await make(reads, createInner(name, 'reads', mirror), indirectLine(sectors, writes));
  const inner = { reads: await placeOf(reads), writes };
  const routes = hasDirectWrites(mirror.log) ? innerName(name, 'routes') : null;
  if (routes !== null) await make(routes, createInner(name, 'routes', mirror), indirectLine(sectors, writes));
  const outer =
    routes === null
      ? outerLine(sectors, inner.reads, writes)
      : routedOuterLine(sectors, inner, await placeOf(routes));
  await make(name, ['create', name], outer);
  await run(deferredRemoval(name, routes === null ? ['reads', 'writes'] : ROLES));
}

/** Has the kernel remove the inner devices as soon as no table has them. */
export const deferredRemoval = (name: string, roles: readonly InnerRole[]): string[] => [
  'remove',
  '--deferred',
  ...roles.map((role) => innerName(name, role)),
];

/** The sysfs directories of a mirror's inner devices. Each stays until its device's removal has ended. */
export const innerDirectories = (name: string, { sysfsRoot }: MirrorEnvironment): string[] =>
  ROLES.flatMap((role) => mapperDirectoryOf(innerName(name, role), sysfsRoot) ?? []);

/** Removes the inner devices after the outer device. `directories` were listed before its removal. */
export async function removeInner(
  name: string,
  directories: readonly string[],
  environment: MirrorEnvironment,
): Promise<void> {
  for (const role of directories.length === 0 ? [] : ROLES)
    await environment.dmsetup(['remove', '--deferred', innerName(name, role)]).catch((error: unknown) => {
      if (!isDeviceAbsent(error)) throw error;
    });
  // Another device may have got the number of one that is gone, and has a name then.
  const isThere = (directory: string): boolean =>
    existsSync(directory) && !isOtherDevice(directory, name, environment);
  await waitFor(
    async () => !directories.some(isThere),
    `${innerName(name, 'writes')} is still there, as something has it open (lsof, dmsetup ls --tree). The kernel removes it when it is closed`,
    environment,
  );
}

function isOtherDevice(directory: string, name: string, environment: MirrorEnvironment): boolean {
  return textIn(`${directory}/dm/name`) !== '' && !innerDirectories(name, environment).includes(directory);
}

/** The daemon gives the outer device the length of the mirror. */
export function untilGrown(name: string, sectors: number, environment: MirrorEnvironment): Promise<void> {
  return waitFor(
    async () => (await deviceLinesOf(name, environment))?.[0]?.startsWith(`0 ${sectors} `) === true,
    `${name} does not have its new size yet: see dmlogctl doctor`,
    environment,
  );
}

export async function waitFor(
  isDone: () => Promise<boolean>,
  late: string,
  { signal }: MirrorEnvironment,
  pollMs: number = POLL_MS.step,
): Promise<void> {
  const probe = async () => (await isDone()) || undefined;
  if (!(await pollFor(probe, WAIT_MS_MAX, { pollMs, signal })))
    throw new CommandFailure(ExitCode.NOT_DONE, late);
}

/**
 * Switches direct reads on or off while the mirror is in use. Call it under the table lock.
 *
 * The log moves from one device to another. At no moment do two live tables have it, and the last command
 * resumes both devices: I/O goes on even if this process ends.
 */
export async function switchDirectReads(
  name: string,
  device: LiveDevice,
  environment: MirrorEnvironment,
  isDryRun: boolean,
): Promise<void> {
  const builder = builderOf(environment, isDryRun);
  const mirror = parseMirrorLine(device.lines[0] ?? '') as MirrorLine;
  const directories = innerDirectories(name, environment);
  try {
    await (hasDirectReads(mirror.log) ? switchOff : switchOn)(name, device, mirror, builder);
  } catch (error) {
    await finishSwitch(name, environment).catch(() => {});
    throw error;
  }
  if (!isDryRun) await removeInner(name, directories, environment);
}

async function switchOn(
  name: string,
  { lines: [line = ''], readOnly }: LiveDevice,
  mirror: MirrorLine,
  { run, placeOf }: Builder,
): Promise<void> {
  const [reads, writes] = [innerName(name, 'reads'), innerName(name, 'writes')];
  const sectors = Number(mirror.lengthSectors);
  // A suspended device holds I/O only if it has a table. The legs behind its end are never reached: they give
  // the outer device their sector size and write cache.
  const legs = legsIn(line).map((leg, i) => `${sectors + 8 * i} 8 linear ${leg.device} 0`);
  const create = (role: InnerRole) => [
    ...createInner(name, role, mirror),
    ...(readOnly ? ['--readonly'] : []),
  ];
  await run(create('writes'), `${[`0 ${sectors} error`, ...legs].join('\n')}\n`);
  await run(create('reads'), `${indirectLine(sectors, await placeOf(writes))}\n`);
  await run(suspendCommand(writes, { flushes: true }));
  await loadTable(run, { name: writes, readOnly }, [withDirectReads(line, true)]);
  await loadTable(run, { name, readOnly }, [outerLine(sectors, await placeOf(reads), await placeOf(writes))]);
  await run(deferredRemoval(name, ['reads', 'writes']));
  await run([...resumeCommand(name), writes]);
}

async function switchOff(
  name: string,
  { name: writes, lines: [line = ''], readOnly }: LiveDevice,
  { lengthSectors }: MirrorLine,
  { run }: Builder,
): Promise<void> {
  await loadTable(run, { name, readOnly }, [withDirectReads(line, false)]);
  await run(suspendCommand(name));
  await loadTable(run, { name: writes, readOnly }, [`0 ${lengthSectors} error`]);
  await run([...resumeCommand(writes), name]);
}

/**
 * Completes or undoes the work of a command that was interrupted while it built or switched the devices. True
 * if there was such work. Call it under the table lock.
 */
export async function finishSwitch(name: string, environment: MirrorEnvironment): Promise<boolean> {
  const { dmsetup } = environment;
  const directories = innerDirectories(name, environment);
  if (directories.length === 0) return false;
  const writes = innerName(name, 'writes');
  const [outer, inner] = [await deviceLinesOf(name, environment), await deviceLinesOf(writes, environment)];
  const loaded = async (device: string) => parseLines(await dmsetup(['table', '--inactive', device]));
  const mirror = parseMirrorLine(inner?.[0] ?? '');
  if (outer === null) {
    if (mirror !== null) await buildOuter(name, mirror, environment);
    return mirror !== null;
  }
  if (hasMirror(outer)) {
    if (!hasMirror(await loaded(name))) await dmsetup(['clear', name]);
    await removeInner(name, directories, environment);
  } else if (!hasMirror(await loaded(name))) {
    if (mirror !== null || !hasMirror(await loaded(writes))) return false;
    await dmsetup(resumeCommand(writes));
  } else if (mirror === null) {
    await dmsetup(resumeCommand(name));
    await removeInner(name, directories, environment);
  } else {
    for (const device of [writes, name]) await dmsetup(['clear', device]);
    await dmsetup(resumeCommand(name));
  }
  return true;
}
