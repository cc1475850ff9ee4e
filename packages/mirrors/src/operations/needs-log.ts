/** The key `needsLog` of a declaration: the mirror never runs without its log device. */

import { parseMirrorLine, reloadDevice } from '@dmlog/device-mapper';
import { hasNeedsLog, withNeedsLog } from '@dmlog/device-mapper/internal';
import type { DeclaredDevices } from '../checks/declared-legs.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { switchLines } from '../common/shell-line.js';
import { type Declaration, logsOf } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { mirrorLinesOf, readMirror } from '../tables/live-table.js';
import { deviceBusy } from './attach.js';
import type { DryRun } from './create.js';

/** @throws CommandFailure if the start would have its log in memory, or wait for its device. `--force` too. */
export function requireNeededLog(declaration: Declaration, { log, logDoubt }: DeclaredDevices): void {
  const { name, needsLog } = declaration;
  if (needsLog !== true || log !== null) return;
  const why = logDoubt ?? `${logsOf(declaration).join(' and ')} is missing or cannot be read`;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} was not started: it needs its log, and ${why}. Bring the log device back. Or declare a new one on all machines, then: dmlogctl up ${name} --from <a leg with all data>`,
  );
}

/** Gives a live mirror's table the declared setting. Returns what changed. */
export async function adjustNeedsLog(
  { name, needsLog = false }: Declaration,
  { dryRun }: DryRun,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const mirror = parseMirrorLine((await mirrorLinesOf(name, environment))[0] ?? '');
  if (mirror?.log.kind !== 'userspace' || hasNeedsLog(mirror.log) === needsLog) return [];
  const change = (lines: readonly string[]): string[] => lines.map((line) => withNeedsLog(line, needsLog));
  return withLockedTables(environment, async () => {
    const device = await readMirror(name, environment);
    if (dryRun === true) environment.out(switchLines(device, change(device.lines)));
    else if (!(await reloadDevice(environment.dmsetup, device, change))) throw deviceBusy(device.name);
    return dryRun === true ? [] : [`it ${needsLog ? 'waits for' : 'goes on without'} a failed log device`];
  });
}
