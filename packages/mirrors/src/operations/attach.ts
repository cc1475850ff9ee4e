import { randomUUID } from 'node:crypto';
import type { Connection } from '@dmlog/control';
import {
  completeLegsFirst,
  formatMirrorLine,
  type LiveDevice,
  type MirrorLine,
  parseLines,
  parseMirrorLine,
  parseMirrorStatus,
  readDevice,
  reloadDevice,
  type TableLog,
} from '@dmlog/device-mapper';
import {
  hasDirectReads,
  hasLogCopies,
  loadAndResume,
  NEEDS_LOG,
  resumeCommand,
  suspendCommand,
} from '@dmlog/device-mapper/internal';
import { requireUuid } from '../checks/mirror-checks.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { commandLine, shellQuote, switchLines } from '../common/shell-line.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { requireBare } from '../tables/labelled-tables.js';
import { mirrorLinesOf } from '../tables/live-table.js';
import type { DryRun } from './create.js';
import { type NewLogs, withReason } from './explain-failure.js';

export interface AttachFlags extends DryRun {
  readonly uuid?: string;
  readonly integratedFlush?: boolean;
}

/** `mirror attach`: from the kernel's own log to the daemon's, mounted. */
export async function attachMirror(
  name: string,
  flags: AttachFlags,
  connection: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  if (flags.uuid !== undefined) requireUuid(flags.uuid);
  const uuids: string[] = [];
  const attach = ({ kind, args }: TableLog): TableLog | null => {
    if (kind === 'userspace') return null;
    if (kind !== 'core' && kind !== 'disk') {
      throw new CommandFailure(
        ExitCode.DATA,
        `${name} has a log of kind ${kind}: only core, disk and userspace can be moved`,
      );
    }
    if (flags.uuid !== undefined && uuids.length > 0)
      throw new CommandFailure(
        ExitCode.USAGE,
        `${name} has several mirrors, each needs a uuid: leave --uuid out`,
      );
    const uuid = flags.uuid ?? randomUUID();
    uuids.push(uuid);
    return { kind: 'userspace', uuid, integratedFlush: flags.integratedFlush === true, type: kind, args };
  };
  return withLockedTables(environment, () =>
    moveLogs(name, flags, environment, { of: 'daemon', move: attach, made: { connection, uuids } }),
  );
}

/** `mirror handover`: from the daemon's log back to the kernel's own. */
export function detachMirror(name: string, flags: DryRun, environment: MirrorEnvironment): Promise<number> {
  const detach = ({ kind, type, args }: TableLog): TableLog | null => {
    if (kind !== 'userspace') return null;
    if (type === 'core' || type === 'disk')
      return { kind: type, args: args.filter((argument) => argument !== NEEDS_LOG) };
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} has a log of type ${type}: the kernel has no clustered logs; make it a local mirror first, on one node, with the mirror removed on all others`,
    );
  };
  return withLockedTables(environment, () =>
    moveLogs(name, flags, environment, { of: 'kernel', move: detach }),
  );
}

interface Move {
  /** Who keeps the logs afterwards. */
  readonly of: 'daemon' | 'kernel';
  /** Returns null for a log that needs no move. */
  readonly move: (log: TableLog) => TableLog | null;
  readonly made?: NewLogs;
}

/**
 * Gives the mirrors of a live device other logs, and keeps the rest of the table. Kernel and daemon share the
 * image format of a disk log, so the kernel reloads those tables in one step. A core log's state is lost.
 * The device is therefore suspended, and the new log starts in sync only if the old log was fully in sync.
 */
async function moveLogs(
  name: string,
  flags: DryRun,
  environment: MirrorEnvironment,
  { of, move, made }: Move,
): Promise<number> {
  const { dmsetup, out } = environment;
  const typed = await mirrorLinesOf(name, environment);
  requireBare(name, 'only the daemon keeps a log on the legs', environment);
  const log = parseMirrorLine(typed[0] ?? '')?.log;
  if (log !== undefined && hasLogCopies(log))
    throw new CommandFailure(
      ExitCode.USAGE,
      `the log of ${name} has copies, which only the daemon keeps; nothing was changed`,
    );
  if (log !== undefined && hasDirectReads(log))
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} has direct reads, which need a log of the daemon. To switch them off: remove directReads and directWrites from its declaration, then dmlogctl adjust ${shellQuote(name)}; nothing was changed`,
    );
  const device = await readDevice(dmsetup, name, typed);
  const moved = device.lines.map((line) => {
    const mirror = parseMirrorLine(line);
    const log = mirror === null ? null : move(mirror.log);
    if (mirror === null || log === null) return line;
    return formatMirrorLine({ ...mirror, log });
  });
  if (moved.every((line, i) => line === device.lines[i]))
    throw new CommandFailure(ExitCode.USAGE, `${name} already uses the ${of}'s log`);
  if (device.state === 'busy') throw deviceBusy(name);
  const next = await completeLegsFirst(dmsetup, name, moved);
  const hasMemory = next.some((line) => isInMemory(parseMirrorLine(line)));
  const sinceMs = Date.now();
  const failure = async (error: unknown): Promise<CommandFailure> =>
    error instanceof CommandFailure ? error : withReason(error as Error, sinceMs, made);
  if (hasMemory) {
    if (device.state !== 'live') throw deviceBusy(name);
    await reloadSuspended(device, next, flags, environment, failure);
  } else if (flags.dryRun === true) out(switchLines(device, next));
  else {
    const isDone = await reloadDevice(dmsetup, device, () => next).catch(async (error: unknown) => {
      throw keptTable(name, await failure(error));
    });
    if (!isDone) throw deviceBusy(name);
  }
  return ExitCode.OK;
}

const isInMemory = (mirror: MirrorLine | null): boolean =>
  mirror !== null && (mirror.log.type ?? mirror.log.kind) === 'core';

async function reloadSuspended(
  device: LiveDevice,
  lines: readonly string[],
  flags: DryRun,
  { dmsetup, out }: MirrorEnvironment,
  failure: (error: unknown) => Promise<CommandFailure>,
): Promise<void> {
  const { name } = device;
  // Writes that the kernel holds after a leg failure pass to the next table, instead of ending with an I/O
  // error.
  const suspend = suspendCommand(name, { freezes: true });
  if (flags.dryRun === true) {
    const { next, warnings } = withNosyncIfInSync(name, lines, await dmsetup(['status', name]));
    out(warnings + commandLine(suspend) + switchLines(device, next));
    return;
  }
  await dmsetup(suspend);
  try {
    const { next, warnings } = withNosyncIfInSync(name, lines, await dmsetup(['status', name]));
    out(warnings);
    await loadAndResume(dmsetup, device, next);
  } catch (error) {
    // Whatever failed, the mirror must not stay suspended. It resumes with its old table.
    await dmsetup(resumeCommand(name)).catch((cause: unknown) => {
      throw new CommandFailure(
        ExitCode.SYSTEM,
        `${(error as Error).message}; then ${(cause as Error).message}: ${name} IS SUSPENDED, and all its I/O waits. Nothing is lost; \`${commandLine(['resume', name]).trim()}\` resumes it`,
        { cause },
      );
    });
    throw keptTable(name, await failure(error));
  }
}

/** Adds `nosync` to each core log whose mirror is fully in sync by the status of the suspended device. */
function withNosyncIfInSync(
  name: string,
  lines: readonly string[],
  status: string,
): { readonly next: readonly string[]; readonly warnings: string } {
  const statuses = parseLines(status).map(parseMirrorStatus);
  let warnings = '';
  const next = lines.map((line) => {
    const mirror = parseMirrorLine(line);
    if (mirror === null || !isInMemory(mirror)) return line;
    const its = statuses.find((one) => one?.start === mirror.start);
    if (its === undefined || its === null) {
      throw new CommandFailure(
        ExitCode.SYSTEM,
        `dmsetup status says ${JSON.stringify(status.trim())}, which is not the status of a mirror`,
      );
    }
    const letters = its.legs.map(({ health }) => health).join('');
    if (its.inSync === its.regions && /^A+$/.test(letters))
      return formatMirrorLine({ ...mirror, log: { ...mirror.log, args: [...mirror.log.args, 'nosync'] } });
    warnings += `${name}: ${its.inSync} of ${its.regions} regions are in sync, legs ${letters}: all will be copied again\n`;
    return line;
  });
  return { next, warnings };
}

export function deviceBusy(name: string): CommandFailure {
  return new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} is suspended, or has an inactive table (dmsetup info ${shellQuote(name)}): another command is changing it, or was interrupted. Nothing was changed; \`${commandLine(resumeCommand(name)).trim()}\` makes it live, \`${commandLine(['clear', name]).trim()}\` drops the inactive table`,
  );
}

/** The same failure, with the state that the mirror is left in. */
function keptTable(name: string, cause: CommandFailure): CommandFailure {
  const message = `${cause.message}; ${name} keeps its old table. If it also has an inactive table (dmsetup info), \`${commandLine(['clear', name]).trim()}\` drops that`;
  return new CommandFailure(cause.exitCode, message, { cause });
}
