/**
 * LVM keeps the legs and the log of its mirrors in its own metadata. After a change behind its back, the next
 * activation brings the old table back, and may copy a stale leg over a complete one.
 */

import { isLvmUuid, mapperUuidOf } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { logHolderOf } from './live-table.js';

/** What LVM's own commands are for each change, by the volume's name. */
const COMMANDS = {
  replace: (volume: string) => `lvconvert --repair ${volume} for a failed leg, pvmove for one that works`,
  add: (volume: string) => `lvconvert -m +1 ${volume} <new PV>`,
  remove: (volume: string) => `lvconvert -m -1 ${volume} <old PV>`,
  log: (volume: string) => `lvconvert --repair ${volume}, or lvconvert --mirrorlog disk ${volume} <PV>`,
  adjust: (volume: string) =>
    `lvconvert ${volume} for legs and log, lvextend for the size. Remove the declaration, too`,
  source: (volume: string) =>
    `lvconvert -m -1 ${volume} <PV of the wrong leg>, then lvconvert -m +1 ${volume} <PV>`,
} as const;

export type LvmChange = keyof typeof COMMANDS;

export async function belongsToLvm(
  name: string,
  environment: Pick<MirrorEnvironment, 'dmsetup' | 'sysfsRoot'>,
): Promise<boolean> {
  return isLvmUuid(await mapperUuidOf(environment.dmsetup, await logHolderOf(name, environment)));
}

/** @throws CommandFailure if the live mirror belongs to LVM. */
export async function requireNotLvm(
  name: string,
  change: LvmChange,
  environment: Pick<MirrorEnvironment, 'dmsetup' | 'sysfsRoot'>,
): Promise<void> {
  if (!(await belongsToLvm(name, environment))) return;
  throw new CommandFailure(
    ExitCode.USAGE,
    `${name} belongs to LVM, which would undo the change at the next activation, and could lose data then. Use ${COMMANDS[change](volumeOf(name))}; nothing was changed`,
  );
}

/** `my-vg/lv` of `my--vg-lv`, and of its layers such as `my--vg-lv-real` and `my--vg-lv_mlog`. */
function volumeOf(name: string): string {
  const [, group, volume] = /^((?:[^-]|--)+)-((?:[^-]|--)+)/.exec(name) ?? [];
  if (group === undefined || volume === undefined) return '<vg>/<lv>';
  return `${group}/${volume.replace(/_(mlog|mimage).*$/, '')}`.replaceAll('--', '-');
}
