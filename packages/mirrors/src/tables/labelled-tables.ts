/** The devices of a labelled mirror. */

import { errorText, sleep, textIn } from '@dmlog/base';
import {
  formatMirrorLine,
  isDeviceAbsent,
  type MirrorLine,
  parseMirrorLine,
  withLegs,
} from '@dmlog/device-mapper';
import {
  anchorCommand,
  anchoredMirror,
  anchorName,
  dropStandIn,
  innerName,
  LABELLED,
  loadTable,
  makeStandIn,
  resumeCommand,
  withDirectReads,
  withDirectWrites,
} from '@dmlog/device-mapper/internal';
import type { Label } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { Declaration } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { createInner } from './direct-reads.js';
import { comesUp, deviceLinesOf, mapperDirectoryOf, numberCommand } from './live-table.js';

const BUSY_ATTEMPTS = 10;
const BUSY_PAUSE_MS = 200;

/** The id of the labelled mirror whose anchor has this name, or null. */
export function anchoredAs(name: string, { sysfsRoot }: Pick<MirrorEnvironment, 'sysfsRoot'>): string | null {
  const directory = mapperDirectoryOf(anchorName(name), sysfsRoot);
  return directory === undefined ? null : anchoredMirror(textIn(`${directory}/dm/uuid`));
}

/** Returns the number of the anchor. One that was left behind is used again. */
export async function makeAnchor(
  name: string,
  mirror: string,
  environment: MirrorEnvironment,
): Promise<string> {
  const { dmsetup } = environment;
  if (anchoredAs(name, environment) !== mirror) {
    await removeAnchor(name, environment);
    await dmsetup(anchorCommand(name, mirror));
  }
  return (await dmsetup(numberCommand(anchorName(name)))).trim();
}

export async function removeAnchor(name: string, environment: MirrorEnvironment): Promise<void> {
  if (anchoredAs(name, environment) !== null) await removeIfPresent(anchorName(name), environment);
}

async function removeIfPresent(device: string, { dmsetup }: MirrorEnvironment): Promise<void> {
  await dmsetup(['remove', '--retry', device]).catch((error: unknown) => {
    if (!isDeviceAbsent(error)) throw error;
  });
}

/** The devices that can hold the log of a labelled mirror, and exist. A start makes one of them first. */
export function logHoldersOf(name: string, environment: MirrorEnvironment): string[] {
  const names = anchoredAs(name, environment) === null ? [] : [innerName(name, 'writes'), name];
  return names.filter((device) => mapperDirectoryOf(device, environment.sysfsRoot) !== undefined);
}

/** Removes the device of a start that ended before its table was live. Call it under the lock of starts. */
export async function removeEmptyDevice(name: string, environment: MirrorEnvironment): Promise<void> {
  const [device, ...others] = logHoldersOf(name, environment);
  if (device === undefined) return removeTableless(name, environment);
  if (others.length > 0) return;
  const isEmpty = (await deviceLinesOf(device, environment))?.length === 0;
  if (isEmpty && !(await comesUp(name, environment))) await removeIfPresent(device, environment);
}

/** sysfs lacks a device that has never had a table. Call it under the lock of starts. */
export async function removeTableless(name: string, environment: MirrorEnvironment): Promise<void> {
  if (anchoredAs(name, environment) === null) return;
  for (const device of [innerName(name, 'writes'), name])
    if ((await deviceLinesOf(device, environment))?.length === 0) await removeIfPresent(device, environment);
}

export interface LabelledLegs {
  /** `major:minor`, in the order of the table. */
  readonly numbers: readonly string[];
  /** A leg is away that other nodes may still use. */
  readonly lacksLeg: boolean;
  /** The first leg is copied to the others, whatever the log says. */
  readonly copiesAll: boolean;
}

/** The line of a labelled mirror. `standIn` is the second leg if there is no other. */
export function labelledLine(
  { uuid = '', integratedFlush = true, directWrites = false, directReads = directWrites }: Declaration,
  { lengthSectors, regionSectors, dataOffsetSectors, isClustered }: Label,
  { numbers, copiesAll }: Omit<LabelledLegs, 'lacksLeg'>,
  { anchor, standIn = null }: { readonly anchor: string; readonly standIn?: string | null },
): string {
  const legs = numbers.map((device) => ({ device, offsetSectors: dataOffsetSectors }));
  if (standIn !== null) legs.push({ device: standIn, offsetSectors: 0 });
  const log = formatMirrorLine({
    start: '0',
    lengthSectors: String(lengthSectors),
    log: {
      ...{ kind: 'userspace', uuid, integratedFlush, type: isClustered ? 'clustered-disk' : 'disk' },
      args: [anchor, String(regionSectors), ...(copiesAll ? ['sync'] : []), LABELLED],
    },
    rest: [],
  });
  const line = withLegs(log, legs, standIn === null);
  return withDirectWrites(withDirectReads(line, directReads), directWrites);
}

/** Makes the device that has the log. With direct reads the devices above it are left to the caller. */
export async function makeLabelledMirror(
  declaration: Declaration,
  label: Label,
  legs: LabelledLegs,
  environment: MirrorEnvironment,
): Promise<MirrorLine> {
  const { name, directWrites = false, directReads = directWrites } = declaration;
  const { dmsetup } = environment;
  const isAlone = legs.numbers.length === 1;
  // A clustered mirror names a leg twice in the place of a missing one.
  const repeats = label.isClustered && (isAlone || legs.lacksLeg);
  const numbers = repeats ? [...legs.numbers, ...legs.numbers.slice(-1)] : legs.numbers;
  const anchor = await makeAnchor(name, label.mirror, environment);
  const standIn = isAlone && !repeats ? await makeStandIn(dmsetup, name, label.lengthSectors) : null;
  const table = labelledLine(declaration, label, { ...legs, numbers }, { anchor, standIn });
  const line = parseMirrorLine(table) as MirrorLine;
  const device = directReads ? innerName(name, 'writes') : name;
  let isMade = false;
  try {
    await dmsetup([...(directReads ? createInner(name, 'writes', line) : ['create', name]), '--notable']);
    isMade = true;
    // The resume may wait for a cluster, so it is not under the lock.
    await loadWhenFree(device, table, environment);
    await dmsetup(resumeCommand(device));
    return line;
  } catch (error) {
    if (isMade) await dmsetup(['remove', '--retry', device]).catch(() => {});
    if (logHoldersOf(name, environment).length === 0) await removeAnchor(name, environment).catch(() => {});
    throw error;
  } finally {
    if (standIn !== null) await dropStandIn(dmsetup, name);
  }
}

/** The daemon claims a missing leg while it tests it. That test can outlast a `down`. */
async function loadWhenFree(device: string, table: string, environment: MirrorEnvironment): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await withLockedTables(environment, () =>
        loadTable(environment.dmsetup, { name: device, readOnly: false }, [table]),
      );
    } catch (error) {
      if (attempt === BUSY_ATTEMPTS || !/resource busy/i.test(errorText(error))) throw error;
      await sleep(BUSY_PAUSE_MS);
    }
  }
}

/** @throws CommandFailure if the mirror is up, and labelled. */
export function requireBare(name: string, why: string, environment: MirrorEnvironment): void {
  if (anchoredAs(name, environment) === null) return;
  throw new CommandFailure(ExitCode.USAGE, `${name} is labelled: ${why}; nothing was changed`);
}
