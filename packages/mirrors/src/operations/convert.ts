import { errorText, removeFile } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import {
  formatMirrorLine,
  type LiveDevice,
  legsIn,
  type MirrorLine,
  parseMirrorLine,
  reloadDevice,
  withLegs,
} from '@dmlog/device-mapper';
import {
  acknowledgesWithout,
  isClustered,
  isLabelled,
  loadTable,
  resumeCommand,
  suspendCommand,
} from '@dmlog/device-mapper/internal';
import { type Label, type Layout, LogCopies } from '@dmlog/legs/internal';
import { RECORD_LEGS_MAX } from '@dmlog/log/internal';
import { requireFit } from '../checks/device-fit.js';
import { liveSectorBytes } from '../checks/new-legs.js';
import { CommandFailure, ExitCode, refusal } from '../common/failure.js';
import {
  declaredNames,
  fileOf,
  MIRRORS_DIRECTORY,
  readDeclaration,
  textOf,
  writeDeclaration,
} from '../declarations/files.js';
import { formatDeclaration, parseDeclaration } from '../declarations/schema.js';
import { numberOf, numberOrNull } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { copiesAccess, thisOwner } from '../labels/disks.js';
import { unlabelDisk } from '../labels/format.js';
import { finishSwitch } from '../tables/direct-reads.js';
import { areWritesSwitched } from '../tables/direct-writes.js';
import { anchoredAs, removeAnchor, requireBare } from '../tables/labelled-tables.js';
import { mirrorLinesOf, readMirror } from '../tables/live-table.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { updateUdevRules } from '../udev/hide.js';
import { switchDirectPaths } from './adjust.js';
import { deviceBusy } from './attach.js';
import {
  declarationOf,
  type LabelledFlags,
  labelNewDisks,
  layoutOf,
  probeNewDisks,
  requireDaemon,
  type WipedDisks,
  wipeNewDisks,
} from './create-labelled.js';
import { clearInterruptedChange } from './interrupted-change.js';
import { finishSwitchOver, firstLabelledLine, requireAllInSync, requireCopied } from './switch-over.js';
import { waitInSync } from './wait.js';

export interface ConvertFlags extends Pick<LabelledFlags, 'witness' | 'force'> {
  /** Seconds that the copy may take. */
  readonly timeout: number;
}

/**
 * `convert`: moves a bare mirror to labelled disks while it is in use. The disks are further legs of the bare
 * mirror until they have all data. Only then do they get their labels.
 */
export async function convertMirror(
  name: string,
  paths: readonly string[],
  flags: ConvertFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  await finishSwitchOver(name, await mirrorLinesOf(name, environment), environment);
  if (await lacksDirectPaths(name, paths, environment)) return finishConversion(name, environment);
  await clearInterruptedChange(name, paths, environment);
  const line = await convertible(name, paths, environment);
  await requireDaemon(connect(), false);
  const disks = await probeNewDisks(name, paths, flags, environment);
  const lengthSectors = Number(line.lengthSectors);
  const layout = layoutOf(disks.legs, `${lengthSectors}s`);
  const sectorBytes = await liveSectorBytes(legsIn(formatMirrorLine(line)), environment);
  for (const leg of disks.legs) requireFit(leg, { name, lengthSectors, sectorBytes });
  await waitInSync(connect(), [line.log.uuid ?? name], flags, environment);
  await withHeldDisks([...disks.legs, disks.witness], async () => {
    const wiped = await wipeNewDisks(name, disks, layout, null);
    const numbers = disks.legs.map(({ number }) => number);
    await withLockedTables(environment, () => addLegs(name, numbers, layout, environment));
    environment.out(`${name} is copied to ${paths.join(' and ')}\n`);
    try {
      // An old leg that has died meanwhile is not waited for.
      for (const [at, added] of numbers.entries()) {
        const quiet = at === 0 ? environment : { ...environment, out: () => {} };
        await waitInSync(connect(), [line.log.uuid ?? name], { ...flags, added }, quiet);
      }
      // The log gets another uuid, and those of inner devices come from it.
      await switchDirectPaths(name, false, environment);
      await withLockedTables(environment, async () =>
        switchOver(await readMirror(name, environment), wiped, environment),
      );
    } catch (cause) {
      const message = `${errorText(cause)}. ${name} is still bare: dmlogctl adjust ${name} takes the new disks out again`;
      throw new CommandFailure(ExitCode.NOT_DONE, message, { cause });
    }
  });
  return finishConversion(name, environment);
}

/** An earlier run has given the mirror these labelled disks, and ended before its last step. */
async function lacksDirectPaths(
  name: string,
  paths: readonly string[],
  environment: MirrorEnvironment,
): Promise<boolean> {
  const { mirrorsDirectory: directory = MIRRORS_DIRECTORY } = environment;
  if (anchoredAs(name, environment) === null || !(await declaredNames(directory)).includes(name))
    return false;
  await withLockedTables(environment, () => finishSwitch(name, environment));
  const [text = ''] = await mirrorLinesOf(name, environment);
  const line = parseMirrorLine(text);
  const numbers = await Promise.all(paths.map(numberOrNull));
  if (line === null || !isLabelled(line.log) || !legsIn(text).every(({ device }) => numbers.includes(device)))
    return false;
  const { directWrites } = await readDeclaration(directory, name);
  return directWrites === true && !areWritesSwitched(name, line, true, environment);
}

async function finishConversion(name: string, environment: MirrorEnvironment): Promise<number> {
  await switchDirectPaths(name, true, environment);
  await updateUdevRules(environment);
  environment.out(
    `${name} is labelled now. Its old legs and log device are free, and hold old data: wipe them\n`,
  );
  return ExitCode.OK;
}

async function convertible(
  name: string,
  paths: readonly string[],
  environment: MirrorEnvironment,
): Promise<MirrorLine> {
  const [text = '', ...more] = await mirrorLinesOf(name, environment);
  requireBare(name, 'it needs no conversion', environment);
  await requireNotLvm(name, 'adjust', environment);
  const line = parseMirrorLine(text);
  if (line === null || more.length > 0) throw refusal(`${name} has several segments`);
  if (line.log.kind !== 'userspace')
    throw refusal(`${name} uses the kernel's log: dmlogctl mirror attach ${name}`);
  if (isClustered(line.log)) throw refusal(`${name} is clustered, and only local mirrors can be converted`);
  if (acknowledgesWithout(line)) throw refusal(`${name} lacks a leg, or handle_errors`);
  const legs = legsIn(text).map(({ device }) => device);
  if (legs.length + paths.length > RECORD_LEGS_MAX)
    throw refusal(`old and new legs together are more than ${RECORD_LEGS_MAX}`);
  for (const path of paths)
    if (legs.includes(await numberOf(path)))
      throw refusal(
        `${path} is in the table of ${name}: name other disks, or take it out with dmlogctl adjust ${name}`,
      );
  return line;
}

async function addLegs(
  name: string,
  numbers: readonly string[],
  layout: Layout,
  environment: MirrorEnvironment,
): Promise<void> {
  const device = await readMirror(name, environment);
  await requireAllInSync(device, environment);
  const [text = ''] = device.lines;
  const line = parseMirrorLine(text) as MirrorLine;
  const added = numbers.map((number) => ({ device: number, offsetSectors: layout.dataOffsetSectors }));
  const copied = formatMirrorLine({ ...line, log: { ...line.log, args: [...line.log.args, 'sync'] } });
  const next = withLegs(copied, [...legsIn(text), ...added], true);
  if (!(await reloadDevice(environment.dmsetup, device, () => [next]))) throw deviceBusy(device.name);
}

/** The declaration decides which disks a boot takes. So no write may come between it and the new table. */
async function switchOver(
  device: LiveDevice,
  wiped: WipedDisks,
  environment: MirrorEnvironment,
): Promise<void> {
  const { name } = device;
  const { dmsetup, mirrorsDirectory: directory = MIRRORS_DIRECTORY } = environment;
  if (device.state !== 'live') throw deviceBusy(name);
  const numbers = wiped.legs.map(({ device: { number } }) => number);
  const before = (await declaredNames(directory)).includes(name) ? await textOf(directory, name) : null;
  const { atBoot, waitSeconds, spares, spareAfterSeconds } =
    before === null ? declarationOf(name, wiped.label) : parseDeclaration(before, fileOf(directory, name));
  const declaration = { ...declarationOf(name, wiped.label), atBoot, waitSeconds, spares, spareAfterSeconds };
  const table = await firstLabelledLine(declaration, wiped.label, numbers, environment);
  try {
    await dmsetup(suspendCommand(name));
    await requireCopied(device, numbers, environment);
    await labelNewDisks(wiped, 'full');
    await beginFirstEpoch(wiped.label, numbers, wiped.witness?.device.number ?? null);
    await writeDeclaration(directory, name, formatDeclaration(declaration));
    await loadTable(dmsetup, device, [table]);
  } catch (error) {
    if (before !== null) await writeDeclaration(directory, name, before);
    else await removeFile(fileOf(directory, name)).catch(() => {});
    await Promise.allSettled([...numbers.map(unlabelDisk), removeAnchor(name, environment)]);
    throw error;
  } finally {
    await dmsetup(resumeCommand(name));
  }
}

async function beginFirstEpoch(
  { mirror, witnessDevice }: Label,
  numbers: readonly string[],
  witness: string | null,
): Promise<void> {
  const find = async (id: string) => (id === witnessDevice ? witness : null);
  const copies = new LogCopies(copiesAccess(mirror, { legs: async () => numbers, find, isWritable: true }));
  await copies.beginEpoch({ owner: thisOwner() }).finally(() => copies.close());
}
