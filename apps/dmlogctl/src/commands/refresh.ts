import { type LogStatus, withPluggedLegs } from '@dmlog/daemon';
import {
  allTables,
  type ChangeLines,
  completeLegsFirst,
  devicesOf,
  mirrorNameOf,
  parseMirrorLine,
  type Reload,
  readDevice,
  reloadMirrors,
  resumeCommand,
} from '@dmlog/device-mapper';
import type { Connection } from '../connection.js';
import type { Environment } from '../environment.js';
import { CommandFailure, ExitCode } from '../exit-codes.js';
import { inTurn } from '../in-turn.js';
import { refusalOf } from '../refusal.js';
import { commandLine, loadLine, shellWord } from '../shell-line.js';
import type { DryRun } from './mirror.js';
import { namedLogs, requireQuorum } from './named-logs.js';

const PLUGGED =
  ', with disks that were pulled and plugged again. If they lost power, writes since the last fsync may be gone: unmount the file system, and check it';

export interface RefreshFlags extends DryRun {
  readonly all?: boolean;
}

/** `refresh`: reloads the tables of these logs, given by name or uuid. The mirrors may stay mounted. */
export async function refresh(
  connection: Connection,
  names: readonly string[],
  flags: RefreshFlags,
  environment: Environment,
): Promise<number> {
  const { dmsetup, out } = environment;
  const { status } = await connection.status();
  const chosen = flags.all === true ? status.logs : await namedLogs(status.logs, names, dmsetup);
  if (chosen.length === 0)
    throw new CommandFailure(ExitCode.USAGE, 'name the logs to refresh, or give --all');
  for (const log of chosen) requireQuorum(log);
  const uuids = [...new Set(chosen.map(({ uuid }) => uuid))];
  const plugged = new Set<string>();
  const change: ChangeLines = async (lines, name) => {
    const ordered = await completeLegsFirst(dmsetup, name, lines);
    const next = await Promise.all(ordered.map((line) => withPluggedLegs(line, legsOf(line, chosen))));
    if (next.some((line, i) => line !== ordered[i])) plugged.add(name);
    return next;
  };
  if (flags.dryRun === true) {
    for (const { name, lines } of devicesOf(uuids, await allTables(dmsetup))) {
      const device = await readDevice(dmsetup, name, lines);
      out(loadLine(device, await change(device.lines, name)) + commandLine(resumeCommand(name)));
    }
    return ExitCode.OK;
  }
  const sinceMs = Date.now();
  const devices = await inTurn(environment, () => reloadMirrors(dmsetup, uuids, change));
  for (const { name, uuids: its, outcome } of devices)
    if (outcome === 'reloaded')
      out(`${mirrorNameOf(name)} (${its.join(', ')}): table reloaded${plugged.has(name) ? PLUGGED : ''}\n`);
  const failed = devices.flatMap((device) => (device.outcome === 'failed' ? device.uuids : []));
  requireAll(uuids, devices, failed.length === 0 ? null : await refusalOf(connection, failed, sinceMs));
  return ExitCode.OK;
}

function legsOf(line: string, logs: readonly LogStatus[]): NonNullable<LogStatus['legs']> {
  const uuid = parseMirrorLine(line)?.log.uuid;
  return logs.find((log) => log.uuid === uuid && log.state === 'live')?.legs ?? [];
}

/** Fails where a log was not reloaded, after all others were. */
function requireAll(uuids: readonly string[], devices: readonly Reload[], refusal: string | null): void {
  const found = new Set(devices.flatMap((device) => device.uuids));
  const problems = devices.flatMap(({ name, uuids: its, outcome, error }) => {
    const what = `${mirrorNameOf(name)} (${its.join(', ')})`;
    if (outcome === 'failed') return [`${what} was not reloaded: ${error?.message}`];
    if (outcome === 'reloaded') return [];
    return [
      `${what} is suspended, or a different table waits in it (dmsetup info ${shellWord(name)}), so it was left as it is: somebody is at work on it, or a command broke off. Then \`${commandLine(resumeCommand(name)).trim()}\` makes it live, \`${commandLine(['clear', name]).trim()}\` drops what waits; try again after that`,
    ];
  });
  if (refusal !== null) problems.push(refusal);
  const exitCode = devices.some(({ outcome }) => outcome === 'failed') ? ExitCode.SYSTEM : ExitCode.NOT_DONE;
  const lost = uuids.filter((uuid) => !found.has(uuid));
  if (lost.length > 0) {
    problems.push(
      `no mirror of this machine has the log ${lost.join(', ')}: it was removed while no daemon ran, or its table names another log: see dmsetup table --target mirror`,
    );
  }
  if (problems.length > 0)
    throw new CommandFailure(lost.length > 0 ? ExitCode.NO_INPUT : exitCode, problems.join('\n'));
}
