/** The last step of `convert`, in which a suspended bare mirror gets its labelled table. */

import { flushDevices } from '@dmlog/block-device/internal';
import { type LiveDevice, legsIn, parseMirrorLine, parseMirrorStatus } from '@dmlog/device-mapper';
import { isLabelled, loadTable, resumeCommand, suspendCommand } from '@dmlog/device-mapper/internal';
import { absentOf, type Label } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { declaredNames, MIRRORS_DIRECTORY, readDeclaration } from '../declarations/files.js';
import type { Declaration } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { readLabelOf } from '../labels/disks.js';
import { anchoredAs, labelledLine, makeAnchor, removeAnchor } from '../tables/labelled-tables.js';
import { readMirror } from '../tables/live-table.js';

/** @throws CommandFailure unless all legs, and these among them, are alive and have all data. */
export async function requireAllInSync(
  { name }: LiveDevice,
  { dmsetup }: MirrorEnvironment,
  numbers: readonly string[] = [],
): Promise<void> {
  const status = parseMirrorStatus(await dmsetup(['status', '--noflush', name]));
  const isAlive = status?.legs.every(({ health }) => health === 'A') === true;
  const hasAll = numbers.every((number) => status?.legs.some(({ device }) => device === number));
  if (isAlive && hasAll && status.inSync === status.regions) return;
  throw new CommandFailure(ExitCode.NOT_DONE, 'a leg has failed in the meantime: see dmlogctl status');
}

/** Call it while the mirror is suspended. @throws unless these legs have all data on stable media. */
export async function requireCopied(
  device: LiveDevice,
  numbers: readonly string[],
  environment: MirrorEnvironment,
): Promise<void> {
  await requireAllInSync(device, environment, numbers);
  await flushDevices(numbers.map((deviceNumber) => ({ deviceNumber })));
}

/** Makes the anchor. Direct reads and writes are switched on later. */
export async function firstLabelledLine(
  declaration: Declaration,
  label: Label,
  numbers: readonly string[],
  environment: MirrorEnvironment,
): Promise<string> {
  const anchor = await makeAnchor(declaration.name, label.mirror, environment);
  const plain = { ...declaration, directReads: false, directWrites: false };
  return labelledLine(plain, label, { numbers, copiesAll: false }, { anchor });
}

/**
 * Ends a switch-over that was interrupted, and may have left the mirror suspended. The declaration decides whether the
 * mirror is labelled or stays bare.
 *
 * @param lines of the mirror's live table.
 */
export async function finishSwitchOver(
  name: string,
  lines: readonly string[],
  environment: MirrorEnvironment,
): Promise<void> {
  const { mirrorsDirectory: directory = MIRRORS_DIRECTORY } = environment;
  if (!isBare(lines) || anchoredAs(name, environment) === null) return;
  // A running command holds the lock for all of its switch-over.
  await withLockedTables(environment, async () => {
    const device = await readMirror(name, environment);
    const mirror = anchoredAs(name, environment);
    if (!isBare(device.lines) || mirror === null) return;
    const isDeclared = (await declaredNames(directory)).includes(name);
    const declaration = isDeclared ? await readDeclaration(directory, name) : null;
    if (declaration?.labelled !== true) await stayBare(device, name, environment);
    else await becomeLabelled(device, declaration, mirror, environment);
  });
}

function isBare([line = '']: readonly string[]): boolean {
  const log = parseMirrorLine(line)?.log;
  return log !== undefined && !isLabelled(log);
}

async function stayBare(device: LiveDevice, name: string, environment: MirrorEnvironment): Promise<void> {
  await removeAnchor(name, environment);
  if (device.state === 'busy') await environment.dmsetup(resumeCommand(device.name));
  environment.out(`${name}: its conversion was interrupted, and it is still bare\n`);
}

/** The operator may have resumed the bare table. Its new legs have had every write since. */
async function becomeLabelled(
  device: LiveDevice,
  declaration: Declaration,
  mirror: string,
  environment: MirrorEnvironment,
): Promise<void> {
  const { dmsetup } = environment;
  const { name } = declaration;
  const legs = legsIn(device.lines[0] ?? '');
  const labels = new Map<string, Label>();
  for (const { device: number } of legs) {
    const reading = await readLabelOf(number).catch(() => null);
    if (reading?.kind === 'label' && reading.label.mirror === mirror) labels.set(number, reading.label);
  }
  const [label] = labels.values();
  const present = [...labels.values()].map(({ leg }) => leg);
  // Only `convert` makes a bare table of old legs and all labelled ones.
  if (label === undefined || labels.size === legs.length || absentOf(label, present).length > 0)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} is declared as labelled, but has a bare table that is not that of its conversion: correct the declaration`,
    );
  const numbers = [...labels.keys()];
  const table = await firstLabelledLine(declaration, label, numbers, environment);
  try {
    await dmsetup(suspendCommand(device.name));
    await requireCopied(device, numbers, environment);
    await loadTable(dmsetup, device, [table]);
  } catch (error) {
    if (device.state !== 'busy') await dmsetup(resumeCommand(device.name));
    throw error;
  }
  await dmsetup(resumeCommand(device.name));
  environment.out(`${name}: its interrupted conversion is complete\n`);
}
