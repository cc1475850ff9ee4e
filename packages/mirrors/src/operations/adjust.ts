import type { Connection } from '@dmlog/control';
import { legsIn, type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { hasDirectReads, standInPath } from '@dmlog/device-mapper/internal';
import { readDeclaration } from '../declarations/files.js';
import { type Declaration, logsOf } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { requireDirectReadsPossible, switchDirectReads } from '../tables/direct-reads.js';
import { areWritesSwitched, switchDirectWrites } from '../tables/direct-writes.js';
import { requireBare } from '../tables/labelled-tables.js';
import { nodeOfNumber } from '../tables/live-mirrors.js';
import { mirrorLinesOf, readMirror } from '../tables/live-table.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { withRequiredReads } from '../tables/required-reads.js';
import { adjustLive } from './adjust-legs.js';
import { deviceBusy } from './attach.js';
import { bringUp } from './bring-up.js';
import { adjustLogs } from './change-logs.js';
import { clearInterruptedChange } from './interrupted-change.js';
import { adjustNeedsLog } from './needs-log.js';
import { adjustLog } from './replace-log.js';
import { type DeclaredFlags, eachDeclared } from './up.js';

/** `adjust`: makes live mirrors match their declarations, and starts those that are down. */
export function adjust(
  names: readonly string[],
  flags: DeclaredFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  return eachDeclared(names, flags, environment, async (name, directory) => {
    const declaration = await readDeclaration(directory, name);
    if (!(await bringUp(declaration, { ...flags, needsAtBoot: true }, connect, environment))) return;
    await requireNotLvm(name, 'adjust', environment);
    const isBare = declaration.labelled !== true;
    if (isBare) requireBare(name, 'its declaration lacks labelled = true', environment);
    if (isBare && flags.dryRun !== true)
      await clearInterruptedChange(name, [...declaration.legs, ...logsOf(declaration)], environment);
    const changes = [
      ...(isBare ? await adjustLog(declaration, flags, environment) : []),
      ...(await adjustLogs(declaration, flags, connect, environment)),
      ...(declaration.directWrites === true ? [] : await adjustWrites(declaration, flags, environment)),
      ...(isBare ? (await adjustLive(declaration, flags, connect, environment)).changes : []),
      ...(await adjustNeedsLog(declaration, flags, environment)),
      ...(await adjustReads(await withRequiredReads(declaration, environment), flags, environment)),
      ...(declaration.directWrites === true ? await adjustWrites(declaration, flags, environment) : []),
    ];
    environment.out(
      changes.length === 0
        ? `${name} is as declared\n`
        : changes.map((text) => `${name}: ${text}\n`).join(''),
    );
  });
}

/** Switches both direct reads and direct writes. */
export async function switchDirectPaths(
  name: string,
  isOn: boolean,
  environment: MirrorEnvironment,
): Promise<void> {
  for (const step of isOn ? [adjustReads, adjustWrites] : [adjustWrites, adjustReads])
    await step({ name, legs: [], directWrites: isOn }, {}, environment);
}

/** Switches direct reads on or off, on this machine. Returns what changed. */
async function adjustReads(
  { name, directWrites = false, directReads = directWrites }: Declaration,
  { dryRun = false }: DeclaredFlags,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const isAsDeclared = (mirror: MirrorLine | null): boolean =>
    mirror === null || hasDirectReads(mirror.log) === directReads;
  if (isAsDeclared(parseMirrorLine((await mirrorLinesOf(name, environment))[0] ?? ''))) return [];
  return withLockedTables(environment, async () => {
    const device = await readMirror(name, environment);
    const [line = ''] = device.lines;
    const mirror = parseMirrorLine(line);
    if (mirror === null || isAsDeclared(mirror)) return [];
    if (device.state !== 'live') throw deviceBusy(device.name);
    const lacksLeg = legsIn(line).some(
      (leg) => nodeOfNumber(environment.sysfsRoot, leg.device) === standInPath(name),
    );
    if (directReads) requireDirectReadsPossible(name, mirror, lacksLeg);
    await switchDirectReads(name, device, environment, dryRun);
    return dryRun ? [] : [`direct reads are ${directReads ? 'on' : 'off'}`];
  });
}

/** The same for direct writes. */
async function adjustWrites(
  { name, directWrites = false }: Declaration,
  { dryRun = false }: DeclaredFlags,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const isAsDeclared = ([line = '']: readonly string[]): boolean => {
    const mirror = parseMirrorLine(line);
    return mirror === null || areWritesSwitched(name, mirror, directWrites, environment);
  };
  if (isAsDeclared(await mirrorLinesOf(name, environment))) return [];
  return withLockedTables(environment, async () => {
    const device = await readMirror(name, environment);
    if (isAsDeclared(device.lines)) return [];
    if (device.state === 'busy') throw deviceBusy(device.name);
    await switchDirectWrites(name, device, directWrites, environment, dryRun);
    return dryRun ? [] : [`direct writes are ${directWrites ? 'on' : 'off'}`];
  });
}
