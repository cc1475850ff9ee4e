/** `mirror log`, and what `adjust` does to log devices: changes a live mirror and its declaration. */

import { persistentName } from '@dmlog/block-device';
import type { Connection } from '@dmlog/control';
import { liveDeclaration } from '../checks/declared-legs.js';
import { MISSING } from '../checks/mirror-devices.js';
import { ExitCode, refusal } from '../common/failure.js';
import {
  declaredNames,
  fileOf,
  MIRRORS_DIRECTORY,
  readDeclaration,
  redeclare,
} from '../declarations/files.js';
import { type Declaration, logsOf } from '../declarations/schema.js';
import { numberOrNull, orMissing, probeDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import type { CopySet } from '../log-copies/copy-set.js';
import { requireBare } from '../tables/labelled-tables.js';
import { mirrorLinesOf } from '../tables/live-table.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { updateUdevRules } from '../udev/hide.js';
import { clearInterruptedChange } from './interrupted-change.js';
import { idIn, type LiveLog, liveCopies, planAdd, removeCopy, requireOtherCopy } from './log-devices.js';
import { type LogFlags, replaceLog } from './replace-log.js';

interface ChangeFlags extends LogFlags {
  /** The device gets a further copy of the log. */
  readonly add?: boolean;
  /** The device loses its copy. */
  readonly remove?: boolean;
}

/** Without `add` and `remove` the device takes the place of one that has failed. */
export async function changeLog(
  name: string,
  path: string,
  flags: ChangeFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  if (flags.add === true && flags.remove === true) throw refusal('give --add or --remove, not both');
  await mirrorLinesOf(name, environment);
  await requireNotLvm(name, 'log', environment);
  requireBare(name, 'its log is on its legs, and needs no device', environment);
  if (flags.dryRun !== true) await clearInterruptedChange(name, [path], environment);
  const log = { name, connect, environment };
  const copies = await liveCopies(log);
  if (copies === null && flags.add !== true && flags.remove !== true)
    return replaceLog(name, path, flags, environment);
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  if (!(await declaredNames(directory)).includes(name))
    throw refusal(
      `${name} is not declared, and only dmlogctl up starts a mirror with several log devices: write ${fileOf(directory, name)}`,
    );
  const declaration = await readDeclaration(directory, name);
  if (flags.remove === true) await remove(log, declaration, copies, path, flags);
  else await add(log, declaration, copies, path, flags);
  if (flags.dryRun === true) return ExitCode.OK;
  await updateUdevRules(environment);
  if (declaration.clustered === true)
    environment.out(`${name}: copy ${fileOf(directory, name)} to the other nodes\n`);
  return ExitCode.OK;
}

async function add(
  log: LiveLog,
  declaration: Declaration,
  copies: CopySet | null,
  path: string,
  flags: ChangeFlags,
): Promise<void> {
  const { name, environment } = log;
  const device = await probeDevice(path, environment);
  const known = await idIn(copies, device.number);
  const [old] = flags.add === true ? [] : (copies?.missing ?? []).filter((id) => id !== known);
  if (known !== null && copies?.missing.includes(known) === true)
    throw refusal(
      `${path} is a log device of ${name} already, and is failing. To try it again: --remove, then --add`,
    );
  if (flags.add !== true && old === undefined)
    throw refusal(`all log devices of ${name} work. To add another, give --add`);
  const step = known === null ? await planAdd(log, device, flags.force === true) : null;
  if (flags.dryRun === true)
    return environment.out(`# the daemon would keep a copy of the log of ${name} on ${path}\n`);
  const paths = logsOf(declaration);
  const isDeclared = (await Promise.all(paths.map(numberOrNull))).includes(device.number);
  const persistent =
    (await persistentName(path, device.number)) ??
    (path.startsWith('/dev/') ? path : `/dev/block/${device.number}`);
  const logs = isDeclared ? paths : [...paths, persistent];
  // The file comes first: a start has to wait for the new device as soon as that may have the only copy.
  await declare(log, logs, path);
  await step?.();
  environment.out(`${name}: its log has a copy on ${path}\n`);
  if (old !== undefined) await drop(log, logs, old);
}

async function remove(
  log: LiveLog,
  declaration: Declaration,
  copies: CopySet | null,
  path: string,
  { dryRun }: ChangeFlags,
): Promise<void> {
  const { name, environment } = log;
  if (copies === null) throw refusal(`${name} has no second log device`);
  const paths = logsOf(declaration);
  const named = await idAt(copies, path);
  const ids = await Promise.all(paths.map((other) => idAt(copies, other)));
  const dead = copies.missing.filter((id) => !ids.includes(id));
  const id = named ?? (path === MISSING ? copies.missing[0] : paths.includes(path) ? dead[0] : undefined);
  if (id === undefined)
    throw refusal(
      `${path} is not a log device of ${name}. For a device that is gone, write its declared name, or "${MISSING}"`,
    );
  requireOtherCopy(name, copies, id);
  if (dryRun === true)
    return environment.out(`# the daemon would stop writing the log of ${name} to ${path}\n`);
  await drop(
    log,
    paths.filter((other) => other !== path),
    id,
  );
  environment.out(`${name}: ${path} no longer has a copy of its log\n`);
}

/** Removes a device, and declares the remaining devices, by these paths where possible. */
async function drop(log: LiveLog, paths: readonly string[], id: string): Promise<void> {
  await removeCopy(log, id);
  const copies = (await liveCopies(log)) as CopySet;
  const ids = await Promise.all(paths.map((path) => idAt(copies, path)));
  const logs = paths.filter((_, i) => ids[i] !== null || copies.missing.length > 0);
  for (const { label, deviceNumber } of copies.devices) {
    const node = `/dev/block/${deviceNumber}`;
    if (!ids.includes(label.leg)) logs.push((await persistentName(deviceNumber, deviceNumber)) ?? node);
  }
  await declare(log, logs);
}

const declare = ({ name, environment }: LiveLog, logs: readonly string[], taken?: string): Promise<void> =>
  redeclare(environment.mirrorsDirectory ?? MIRRORS_DIRECTORY, name, { logs }, taken);

async function idAt(copies: CopySet | null, path: string): Promise<string | null> {
  const number = await numberOrNull(path);
  return number === null ? null : idIn(copies, number);
}

/** Gives a live mirror the declared `logs`. Returns what changed. */
export async function adjustLogs(
  { name, logs = [] }: Declaration,
  { dryRun = false, force = false }: LogFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<string[]> {
  if (logs.length === 0) return [];
  const log = { name, connect, environment };
  const { log: only } = await liveDeclaration(name, environment);
  const numbers = await Promise.all(logs.map(numberOrNull));
  let copies = await liveCopies(log);
  if (copies === null && (only === undefined || !numbers.includes(only))) return [];
  const changes: string[] = [];
  const report = (text: string): void =>
    dryRun ? environment.out(`# ${name}: ${text}\n`) : void changes.push(text);
  for (const [i, path] of logs.entries()) {
    if (numbers[i] === only || (await idAt(copies, path)) !== null) continue;
    const device = await orMissing(probeDevice(path, environment));
    if (device === null || device.content === 'unreadable') continue;
    const step = await planAdd(log, device, force);
    if (!dryRun) await step();
    report(`its log has a copy on ${path}`);
    copies = await liveCopies(log);
  }
  const ids = await Promise.all(logs.map((path) => idAt(copies, path)));
  // A declared name that leads nowhere may be that of any missing device.
  for (const id of ids.includes(null) ? [] : (copies?.roster.ids ?? [])) {
    if (ids.includes(id)) continue;
    if (!dryRun) await removeCopy(log, id);
    report('a log device that is not declared was removed');
  }
  return changes;
}
