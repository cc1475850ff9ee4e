import type { Connection, LogStatus } from '@dmlog/control';
import {
  allTables,
  type ChangeLines,
  completeLegsFirst,
  hasLostWrites,
  legsIn,
  parseLines,
  parseMirrorLine,
  parseMirrorStatus,
  type Reload,
  readDevice,
  reloadMirrors,
  withLegs,
} from '@dmlog/device-mapper';
import {
  acknowledgesWithout,
  devicesOf,
  isClustered,
  isLabelled,
  mirrorNameOf,
  resumeCommand,
  withHealthyFirst,
} from '@dmlog/device-mapper/internal';
import { withStaleSecond } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { commandLine, shellQuote, switchLines } from '../common/shell-line.js';
import { askSoundLegs, askSources, refusalOf } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { namedLogs, requireQuorum } from '../tables/named-logs.js';
import { withPluggedLegs } from '../tables/replugged-legs.js';
import type { DryRun } from './create.js';

const PLUGGED =
  ', with disks that were unplugged and plugged in again. If they lost power, writes since the last fsync may be gone: unmount the file system, and check it';

class AwaitsRepair extends CommandFailure {
  constructor() {
    super(
      ExitCode.NOT_DONE,
      'its I/O waits for a leg with all data, or for the witness. Repair that first: a reload would fail the I/O, or wait with it. If the device is lost for good, reboot, and run dmlogctl up --force',
    );
  }
}

export interface RefreshFlags extends DryRun {
  readonly all?: boolean;
}

/** `refresh`: reloads the tables of these logs, given by name or uuid. The mirrors may stay mounted. */
export async function refresh(
  connection: Connection,
  names: readonly string[],
  flags: RefreshFlags,
  environment: MirrorEnvironment,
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
    // The daemon may have changed the table while this command waited for the lock.
    const { logs } = (await connection.status()).status;
    const bare = await orderBare(
      name,
      await completeLegsFirst(dmsetup, name, lines),
      connection,
      environment,
    );
    const ordered = await orderLabelled(name, bare, logs, environment);
    const next = await Promise.all(
      ordered.map((line) => {
        const log = liveLogOf(line, logs);
        return withPluggedLegs(line, log?.legs ?? [], log?.deviceStatus === 'D', () =>
          askSources(connection, log?.luid),
        );
      }),
    );
    if (next.some((line, i) => line !== ordered[i])) plugged.add(name);
    else if (lines.some((line) => liveLogOf(line, logs)?.awaitsRepair === true)) throw new AwaitsRepair();
    return next;
  };
  if (flags.dryRun === true) {
    for (const { name, lines } of devicesOf(uuids, await allTables(dmsetup))) {
      const device = await readDevice(dmsetup, name, lines);
      out(switchLines(device, await change(device.lines, name)));
    }
    return ExitCode.OK;
  }
  const sinceMs = Date.now();
  const devices = await withLockedTables(environment, () => reloadMirrors(dmsetup, uuids, change));
  for (const { name, uuids: its, outcome } of devices)
    if (outcome === 'reloaded')
      out(`${mirrorNameOf(name)} (${its.join(', ')}): table reloaded${plugged.has(name) ? PLUGGED : ''}\n`);
  const failed = devices.flatMap((device) => (device.outcome === 'failed' ? device.uuids : []));
  requireAll(uuids, devices, failed.length === 0 ? null : await refusalOf(connection, failed, sinceMs));
  return ExitCode.OK;
}

/**
 * The next table copies from its first leg, and a leg that has failed may have lost its cache. Without failover no drop
 * has put another leg first.
 */
async function orderBare(
  name: string,
  lines: readonly string[],
  connection: Connection,
  { dmsetup }: MirrorEnvironment,
): Promise<readonly string[]> {
  const ordered: string[] = [];
  for (const [at, line] of lines.entries()) {
    const log = parseMirrorLine(line)?.log;
    const isBare = log?.type === 'disk' && !isLabelled(log);
    const sound = isBare ? await askSoundLegs(() => connection, log.uuid) : [];
    const status = sound.length === 0 ? '' : parseLines(await dmsetup(['status', '--noflush', name]))[at];
    const letters = parseMirrorStatus(status ?? '')?.legs ?? [];
    const places = letters.flatMap((leg, i) => (sound.includes(leg.device) && !hasLostWrites(leg) ? i : []));
    ordered.push(withHealthyFirst(line, letters, places));
  }
  return ordered;
}

/**
 * As {@link orderBare}. The operator cannot reorder the legs of a labelled mirror by hand. The letters show
 * the failures that the kernel has seen, and the record those that the daemon has seen.
 */
async function orderLabelled(
  name: string,
  lines: readonly string[],
  logs: readonly LogStatus[],
  { dmsetup }: MirrorEnvironment,
): Promise<readonly string[]> {
  const [line = ''] = lines;
  const mirror = parseMirrorLine(line);
  if (mirror === null || !isLabelled(mirror.log) || isClustered(mirror.log) || acknowledgesWithout(mirror))
    return lines;
  const letters = parseMirrorStatus(await dmsetup(['status', '--noflush', name]))?.legs ?? [];
  const known = liveLogOf(line, logs)?.legs ?? [];
  const complete = legsIn(line).flatMap(({ device }, i) =>
    known.some(({ deviceNumber, state }) => deviceNumber === device && state === 'complete') ? i : [],
  );
  const sound = letters.flatMap((leg, at) =>
    complete.includes(at) && !hasLostWrites(leg) ? leg.device : [],
  );
  const legs = legsIn(withHealthyFirst(line, letters, complete));
  return [
    withLegs(
      line,
      withStaleSecond(legs, ({ device }) => sound.includes(device)),
      true,
    ),
  ];
}

function liveLogOf(line: string, logs: readonly LogStatus[]): LogStatus | undefined {
  const uuid = parseMirrorLine(line)?.log.uuid;
  return logs.find((log) => log.uuid === uuid && log.state === 'live');
}

/** Fails where a log was not reloaded, after all others were. */
function requireAll(uuids: readonly string[], devices: readonly Reload[], refusal: string | null): void {
  const found = new Set(devices.flatMap((device) => device.uuids));
  const problems = devices.flatMap(({ name, uuids: its, outcome, error }) => {
    const what = `${mirrorNameOf(name)} (${its.join(', ')})`;
    if (outcome === 'failed') return [`${what} was not reloaded: ${error?.message}`];
    if (outcome === 'reloaded') return [];
    return [
      `${what} is suspended, or has a different inactive table (dmsetup info ${shellQuote(name)}), so it was left as it is: another command is changing it, or was interrupted. If it was, \`${commandLine(resumeCommand(name)).trim()}\` makes it live, \`${commandLine(['clear', name]).trim()}\` drops the inactive table; try again after that`,
    ];
  });
  if (refusal !== null) problems.push(refusal);
  const hasFailed = ({ outcome, error }: Reload): boolean =>
    outcome === 'failed' && !(error instanceof AwaitsRepair);
  const exitCode = devices.some(hasFailed) ? ExitCode.SYSTEM : ExitCode.NOT_DONE;
  const lost = uuids.filter((uuid) => !found.has(uuid));
  if (lost.length > 0) {
    problems.push(
      `no mirror of this machine has the log ${lost.join(', ')}: it was removed while no daemon ran, or its table names another log: see dmsetup table --target mirror`,
    );
  }
  if (problems.length > 0)
    throw new CommandFailure(lost.length > 0 ? ExitCode.NO_INPUT : exitCode, problems.join('\n'));
}
