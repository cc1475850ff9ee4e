/** Gives a log device to a mirror that goes on without its own. The daemon writes a new log there. */

import { exchangeTable, parseMirrorLine, readDevice, resumeCommand, withLogOn } from '@dmlog/device-mapper';
import { findNote, imageBytes, type LegNote } from '@dmlog/log';
import type { Declaration } from '@dmlog/mirrors';
import { followDeclarations } from '../boot/hide.js';
import { declaredNames, MIRRORS_DIRECTORY, redeclare, textOf, writeDeclaration } from '../declarations.js';
import { findDeclared, liveDeclaration } from '../declared-legs.js';
import { areTwins, requireWritable, twinsRefusal } from '../device-fit.js';
import type { Environment } from '../environment.js';
import { CommandFailure, ExitCode } from '../exit-codes.js';
import { inTurn } from '../in-turn.js';
import { recordOn } from '../known-legs.js';
import { lastingName } from '../lasting-names.js';
import { mirrorLinesOf, readMirror } from '../live-table.js';
import { requireNotLvm } from '../lvm-mirrors.js';
import { requireApart, requireEmpty } from '../mirror-checks.js';
import { commandLine, loadLine } from '../shell-line.js';
import { lookAtDevice, type TypedDevice } from '../typed-device.js';
import type { DryRun } from './mirror.js';
import { atWork } from './mirror-log.js';

/** The largest logical block of a log device. */
const BLOCK_BYTES_MAX = 4096;

interface LogFlags extends DryRun {
  /** Overwrite what is on the device. */
  readonly force?: boolean;
}

/** `mirror log`. */
export async function giveLog(
  name: string,
  word: string,
  flags: LogFlags,
  environment: Environment,
): Promise<number> {
  await mirrorLinesOf(name, environment);
  await requireNotLvm(name, 'log', environment);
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
  environment: Environment,
): Promise<string[]> {
  const { log, note } = await findDeclared(declaration, environment);
  if (note?.failedLog === undefined || declaration.log === undefined) return [];
  if (log === null) return [`its log stays in memory, as ${declaration.log} is missing or cannot be read`];
  return (await planMove(declaration.name, log, flags, environment))();
}

/** Checks everything, and returns the step that exchanges the table. @throws CommandFailure */
async function planMove(
  name: string,
  log: TypedDevice,
  flags: LogFlags,
  environment: Environment,
): Promise<() => Promise<string[]>> {
  const { dmsetup, out } = environment;
  const { note, named } = await findDeclared(await liveDeclaration(name, environment), environment);
  const device = await readMirror(name, environment);
  const [line = '', ...more] = device.lines;
  const mirror = parseMirrorLine(line);
  if (note?.failedLog === undefined || mirror?.log.type !== 'core' || more.length > 0)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is no mirror of one segment whose log device has failed (dmlogctl status); nothing was changed`,
    );
  const legs = named.filter((leg) => leg !== null);
  requireApart({ legs, log });
  requireWritable(log);
  for (const leg of legs) if (areTwins(leg, log)) throw twinsRefusal(leg, log);
  if (flags.force !== true && !isOwnLog(log, note)) requireEmpty(log, name);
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
    if (!(await inTurn(environment, exchange))) throw atWork(device.name);
    return [`its log is on ${log.word} now`];
  };
}

/** Whether the device holds an earlier log of the note's mirror. */
function isOwnLog(log: TypedDevice, note: LegNote): boolean {
  const devices = recordOn(log)?.devices ?? [];
  return log.holders.length === 0 && findNote([note], { mirror: note.mirror, devices }) !== null;
}
