/** Gives a log device to a mirror that goes on without its own. The daemon writes a new log there. */

import { lastingName } from '@dmlog/block-device';
import { exchangeTable, parseMirrorLine, readDevice } from '@dmlog/device-mapper';
import { resumeCommand, withLogOn } from '@dmlog/device-mapper/internal';
import { imageBytes } from '@dmlog/log';
import { findSavedLegs, type SavedLegs } from '@dmlog/log/internal';
import { findDeclared, liveDeclaration } from '../checks/declared-legs.js';
import { areTwins, requireWritable, twinsRefusal } from '../checks/device-fit.js';
import { recordOn } from '../checks/known-legs.js';
import { requireApart, requireEmpty } from '../checks/mirror-checks.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { commandLine, loadLine } from '../common/shell-line.js';
import {
  declaredNames,
  MIRRORS_DIRECTORY,
  redeclare,
  textOf,
  writeDeclaration,
} from '../declarations/files.js';
import type { Declaration } from '../declarations/schema.js';
import { lookAtDevice, type TypedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { requireBare } from '../tables/labelled-tables.js';
import { mirrorLinesOf, readMirror } from '../tables/live-table.js';
import { withLockedTables } from '../tables/locked-tables.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { followDeclarations } from '../udev/hide.js';
import { atWork } from './attach.js';
import type { DryRun } from './create.js';

/** The largest logical block of a log device. */
const BLOCK_BYTES_MAX = 4096;

interface LogFlags extends DryRun {
  /** Overwrite what is on the device. */
  readonly force?: boolean;
}

/** `mirror log`. */
export async function replaceLog(
  name: string,
  word: string,
  flags: LogFlags,
  environment: MirrorEnvironment,
): Promise<number> {
  await mirrorLinesOf(name, environment);
  await requireNotLvm(name, 'log', environment);
  requireBare(name, 'its log is on its legs, and needs no device', environment);
  const log = await (environment.lookAtDevice ?? lookAtDevice)(word);
  const move = await planMove(name, log, flags, environment);
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  const isRedeclared = flags.dryRun !== true && (await declaredNames(directory)).includes(name);
  const before = isRedeclared ? await textOf(directory, name) : null;
  // The file comes first: once the log is on the new device, a boot with the old one is refused.
  if (isRedeclared)
    await redeclare(directory, name, { log: (await lastingName(word, log.number)) ?? word }, word);
  try {
    for (const text of await move()) environment.out(`${name}: ${text}\n`);
  } catch (error) {
    if (before !== null) await writeDeclaration(directory, name, before);
    throw error;
  }
  if (isRedeclared) await followDeclarations(environment);
  return ExitCode.OK;
}

/** Takes the declared log device, if the mirror goes on without one. Returns what changed. */
export async function adjustLog(
  declaration: Declaration,
  flags: LogFlags,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const { log, saved } = await findDeclared(declaration, environment);
  if (saved?.failedLog === undefined || declaration.log === undefined) return [];
  if (log === null) return [`its log stays in memory, as ${declaration.log} is missing or cannot be read`];
  return (await planMove(declaration.name, log, flags, environment))();
}

/** Checks everything, and returns the step that exchanges the table. @throws CommandFailure */
async function planMove(
  name: string,
  log: TypedDevice,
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
      `${name} is no mirror of one segment whose log device has failed (dmlogctl status); nothing was changed`,
    );
  const legs = named.filter((leg) => leg !== null);
  requireApart({ legs, log });
  requireWritable(log);
  for (const leg of legs) if (areTwins(leg, log)) throw twinsRefusal(leg, log);
  if (flags.force !== true && !isOwnLog(log, saved)) requireEmpty(log, name);
  const needed = imageBytes(
    Math.ceil(Number(mirror.lengthSectors) / Number(mirror.log.args[0])),
    BLOCK_BYTES_MAX,
  );
  if (log.sizeBytes < needed)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${log.word} has ${log.sizeBytes} bytes, and the log of ${name} needs ${needed}; nothing was changed`,
    );
  return async () => {
    if (flags.dryRun === true) {
      out(loadLine(device, [withLogOn(line, log.number)]) + commandLine(resumeCommand(device.name)));
      return [];
    }
    // The daemon may have changed the legs meanwhile.
    const exchange = async (): Promise<boolean> =>
      exchangeTable(dmsetup, await readDevice(dmsetup, device.name), (lines) =>
        lines.map((one) => withLogOn(one, log.number)),
      );
    if (!(await withLockedTables(environment, exchange))) throw atWork(device.name);
    return [`its log is on ${log.word} now`];
  };
}

/** Whether the device holds an earlier log of the state file's mirror. */
function isOwnLog(log: TypedDevice, saved: SavedLegs): boolean {
  const devices = recordOn(log)?.devices ?? [];
  return log.holders.length === 0 && findSavedLegs([saved], { mirror: saved.mirror, devices }) !== null;
}
