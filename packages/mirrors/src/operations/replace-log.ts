/** Gives a log device to a mirror that goes on without its own. The daemon writes a new log there. */

import { persistentName } from '@dmlog/block-device';
import { parseMirrorLine, readDevice, reloadDevice } from '@dmlog/device-mapper';
import { withLogOn } from '@dmlog/device-mapper/internal';
import { findSavedLegs, type SavedLegs } from '@dmlog/log/internal';
import { findDeclared, liveDeclaration } from '../checks/declared-legs.js';
import { haveSameId, requireLogRoom, requireWritable, sameIdRefusal } from '../checks/device-fit.js';
import { recordOn } from '../checks/known-legs.js';
import { contentOn } from '../checks/leg-comparison.js';
import { requireEmpty, requireNoOverlap } from '../checks/mirror-checks.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { switchLines } from '../common/shell-line.js';
import {
  declaredNames,
  MIRRORS_DIRECTORY,
  readDeclaration,
  redeclare,
  textOf,
  writeDeclaration,
} from '../declarations/files.js';
import { type Declaration, logsOf } from '../declarations/schema.js';
import { orMissing, type ProbedDevice, probeDevice } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import { blankLog } from '../devices/log-head.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { readMirror } from '../tables/live-table.js';
import { updateUdevRules } from '../udev/hide.js';
import { deviceBusy } from './attach.js';
import type { DryRun } from './create.js';
import { hadCopy } from './log-devices.js';

export interface LogFlags extends DryRun {
  /** Overwrite what is on the device. */
  readonly force?: boolean;
}

/** `mirror log`, of a bare mirror without copies of its log. */
export async function replaceLog(
  name: string,
  path: string,
  flags: LogFlags,
  environment: MirrorEnvironment,
): Promise<number> {
  const log = await probeDevice(path, environment);
  const move = await planMove(name, log, flags, environment);
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  const isRedeclared = flags.dryRun !== true && (await declaredNames(directory)).includes(name);
  const before = isRedeclared ? await textOf(directory, name) : null;
  // The file comes first: once the log is on the new device, a boot with the old one is refused.
  if (isRedeclared) {
    const persistent = (await persistentName(path, log.number)) ?? path;
    const { logs } = await readDeclaration(directory, name);
    const change =
      logs === undefined ? { log: persistent } : { logs: await logsWith(logs, log, persistent, environment) };
    await redeclare(directory, name, change, path);
  }
  try {
    for (const text of await move()) environment.out(`${name}: ${text}\n`);
  } catch (error) {
    if (before !== null) await writeDeclaration(directory, name, before);
    throw error;
  }
  if (isRedeclared) await updateUdevRules(environment);
  return ExitCode.OK;
}

/** A new device takes the place of the first that does not work. */
async function logsWith(
  logs: readonly string[],
  { number }: ProbedDevice,
  persistent: string,
  environment: MirrorEnvironment,
): Promise<readonly string[]> {
  const found = await Promise.all(logs.map((path) => probeDevice(path, environment).catch(() => null)));
  if (found.some((device) => device?.number === number)) return logs;
  const dead = found.findIndex((device) => typeof device?.content !== 'object');
  return [persistent, ...logs.filter((_, i) => i !== dead)];
}

/** Takes a declared log device, if the mirror goes on without one. Returns what changed. */
export async function adjustLog(
  declaration: Declaration,
  flags: LogFlags,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const { name } = declaration;
  const paths = logsOf(declaration);
  const { saved } = await findDeclared(declaration, environment);
  if (saved?.failedLog === undefined || paths.length === 0) return [];
  for (const path of paths) {
    const log = await orMissing(probeDevice(path, environment));
    if (log !== null && log.content !== 'unreadable')
      return (await planMove(name, log, flags, environment))();
  }
  return [`its log stays in memory, as ${paths.join(' and ')} is missing or cannot be read`];
}

/** Checks everything, and returns the step that reloads the table. @throws CommandFailure */
async function planMove(
  name: string,
  log: ProbedDevice,
  flags: LogFlags,
  environment: MirrorEnvironment,
): Promise<() => Promise<string[]>> {
  const { dmsetup, out } = environment;
  const { saved, named } = await findDeclared(await liveDeclaration(name, environment), environment);
  const device = await readMirror(name, environment);
  const [line = '', ...more] = device.lines;
  const mirror = parseMirrorLine(line);
  if (saved?.failedLog === undefined || mirror?.log.type !== 'core' || more.length > 0)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is not a single-segment mirror whose log device has failed (dmlogctl status); nothing was changed`,
    );
  const legs = named.filter((leg) => leg !== null);
  requireNoOverlap({ legs, log });
  requireWritable(log);
  for (const leg of legs) if (haveSameId(leg, log)) throw sameIdRefusal(leg, log);
  const isOldCopy = log.holders.length === 0 && (await hadCopy(name, log));
  if (flags.force !== true && !isOldCopy && !isOwnLog(log, saved)) requireEmpty(log, name);
  requireLogRoom(log, name, Number(mirror.lengthSectors) / Number(mirror.log.args[0]));
  return async () => {
    if (flags.dryRun === true) {
      out(switchLines(device, [withLogOn(line, log.number)]));
      return [];
    }
    // The daemon may have changed the legs meanwhile.
    const reload = async (): Promise<boolean> =>
      reloadDevice(dmsetup, await readDevice(dmsetup, device.name), (lines) =>
        lines.map((one) => withLogOn(one, log.number)),
      );
    await withHeldDisks([log], async () => {
      // The daemon would refuse the header of a copy. The state file has made all copies outdated.
      if (contentOn(log).isCopy === true) await blankLog(log.number);
      if (!(await withLockedTables(environment, reload))) throw deviceBusy(device.name);
    });
    return [`its log is on ${log.path} now`];
  };
}

/** Whether the device holds an earlier log of the state file's mirror. */
function isOwnLog(log: ProbedDevice, saved: SavedLegs): boolean {
  const devices = recordOn(log)?.devices ?? [];
  return log.holders.length === 0 && findSavedLegs([saved], { mirror: saved.mirror, devices }) !== null;
}
