/** Makes and removes the anchor of a mirror's log devices. The daemon keeps its table. */

import { namesIn, textIn } from '@dmlog/base';
import { isDeviceAbsent } from '@dmlog/device-mapper';
import {
  anchoredDevices,
  anchoredLog,
  logAnchorLines,
  logAnchorName,
  logAnchorUuid,
} from '@dmlog/device-mapper/internal';
import { commandLine, shellQuote } from '../common/shell-line.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { deviceLinesOf, mapperDirectoryOf, numberCommand } from '../tables/live-table.js';
import type { CopyDevice } from './copy-devices.js';

export interface Anchored {
  readonly id: string;
  /** A device with a current copy comes first. */
  readonly devices: readonly Pick<CopyDevice, 'deviceNumber' | 'roomBytes'>[];
}

function anchorOf(name: string, { sysfsRoot }: MirrorEnvironment): { id: string; isHeld: boolean } | null {
  const directory = mapperDirectoryOf(logAnchorName(name), sysfsRoot);
  const id = directory === undefined ? null : anchoredLog(textIn(`${directory}/dm/uuid`));
  return id === null ? null : { id, isHeld: namesIn(`${directory}/holders`).length > 0 };
}

/** Null: no table of the mirror names an anchor. */
export async function liveAnchor(
  name: string,
  environment: MirrorEnvironment,
): Promise<{ readonly id: string; readonly numbers: string[] } | null> {
  const anchor = anchorOf(name, environment);
  if (anchor?.isHeld !== true) return null;
  const lines = await deviceLinesOf(logAnchorName(name), environment);
  return { id: anchor.id, numbers: anchoredDevices(lines ?? []) };
}

const createCommand = (name: string, id: string): string[] => [
  ...['create', logAnchorName(name), '--uuid', logAnchorUuid(id)],
];

/** Returns the anchor's `major:minor`. */
export async function makeLogAnchor(
  name: string,
  { id, devices }: Anchored,
  { dmsetup }: MirrorEnvironment,
): Promise<string> {
  await dmsetup(createCommand(name, id), `${logAnchorLines(devices).join('\n')}\n`);
  return (await dmsetup(numberCommand(logAnchorName(name)))).trim();
}

/** What a dry run prints in the place of {@link makeLogAnchor}. */
export const anchorLine = (name: string, { id, devices }: Anchored): string =>
  `printf '%s\\n' ${logAnchorLines(devices).map(shellQuote).join(' ')} | ${commandLine(createCommand(name, id))}`;

export const hasUnusedLogAnchor = (name: string, environment: MirrorEnvironment): boolean =>
  anchorOf(name, environment)?.isHeld === false;

/** Removes an anchor that no table names any more: it would keep its devices from any other use. */
export async function dropLogAnchor(name: string, environment: MirrorEnvironment): Promise<void> {
  if (!hasUnusedLogAnchor(name, environment)) return;
  await environment.dmsetup(['remove', '--retry', logAnchorName(name)]).catch((error: unknown) => {
    if (!isDeviceAbsent(error)) throw error;
  });
}
