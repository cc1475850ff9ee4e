/** Removes a mirror's devices. */

import { writeFile } from 'node:fs/promises';
import { errorText, namesIn, textIn } from '@dmlog/base';
import { absentOf } from '@dmlog/legs/internal';
import { ExitCode } from '../common/failure.js';
import { commandLine } from '../common/shell-line.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { unlessStarting } from '../environment/start-lock.js';
import { thisOwner } from '../labels/disks.js';
import { MirrorDisks, scanDisks } from '../labels/found-disks.js';
import { dropLogAnchor } from '../log-copies/anchor.js';
import { innerDirectories, removeInner } from '../tables/direct-reads.js';
import { anchoredAs, logHoldersOf, removeAnchor, removeTableless } from '../tables/labelled-tables.js';
import { deviceLinesOf, isUp, mapperDirectoryOf, mirrorLinesOf } from '../tables/live-table.js';
import type { DryRun } from './create.js';
import { change } from './explain-failure.js';

/** `mirror remove`. */
export async function removeMirror(
  name: string,
  flags: DryRun,
  environment: MirrorEnvironment,
): Promise<number> {
  const inner = innerDirectories(name, environment);
  if (inner.length === 0) await mirrorLinesOf(name, environment);
  // udev opens the device for a moment after each close of a writer.
  const partitions = mappedPartitions(name, environment);
  const command = ['remove', '--retry', ...partitions, name];
  if (flags.dryRun === true) {
    environment.out(commandLine(command));
    return ExitCode.OK;
  }
  // Extents that are hot at the removal stay dirty: the kernel forgets whether their last writes have failed.
  const isLabelled = anchoredAs(name, environment) !== null;
  if (inner.length > 0 && !isLabelled) await environment.coolExtents?.(name);
  if (isLabelled && (await environment.settleLegs?.(name)) === false)
    environment.error(
      `dmlogctl: a leg of ${name} may have lost writes, and is not dropped yet. The kernel's log names it. If no other node has ${name} up, start it from another leg: dmlogctl up ${name} --from <disk>\n`,
    );
  // A start that was ended half way leaves inner devices only.
  if (inner.length === 0 || (await deviceLinesOf(name, environment)) !== null)
    await change(environment, command).finally(
      () => partitions.length > 0 && remapPartitions(name, environment),
    );
  await removeInner(name, inner, environment);
  await releaseDisks(name, environment);
  return ExitCode.OK;
}

/** Removes what there is of a mirror. False: it was not up. */
export async function takeDown(
  name: string,
  flags: DryRun,
  environment: MirrorEnvironment,
): Promise<boolean> {
  if (
    flags.dryRun !== true &&
    anchoredAs(name, environment) !== null &&
    logHoldersOf(name, environment).length === 0
  )
    await unlessStarting(name, environment, () => removeTableless(name, environment));
  const isThere = innerDirectories(name, environment).length > 0 || (await isUp(name, environment));
  if (isThere) await removeMirror(name, flags, environment);
  else if (flags.dryRun !== true) await releaseDisks(name, environment);
  return isThere;
}

/** After a mirror's removal: removes its anchor, and clears the owner in its labels. */
async function releaseDisks(name: string, environment: MirrorEnvironment): Promise<void> {
  await dropLogAnchor(name, environment);
  const mirror = anchoredAs(name, environment);
  if (mirror === null) return;
  await removeAnchor(name, environment);
  await unlessStarting(name, environment, () => clearOwner(name, mirror, environment));
}

async function clearOwner(name: string, mirror: string, environment: MirrorEnvironment): Promise<void> {
  const disks = new MirrorDisks(mirror, (await scanDisks(environment)).disks);
  if (disks.newest?.label.owner?.id !== thisOwner().id) return;
  await disks
    .withCopies({ isWritable: true }, async (copies) => {
      // A leg that is away may be the one with the newest label.
      const present = disks.legs.map(({ label }) => label.leg);
      if (absentOf((await copies.read()).label, present).length === 0)
        await copies.beginEpoch({ owner: null });
    })
    .catch((error: unknown) =>
      environment.error(
        `dmlogctl: the labels of ${name} still say that it is up on this machine: ${errorText(error)}\n`,
      ),
    );
}

/** Device-mapper names of the partitions that kpartx has mapped. They hold the mirror open. */
function mappedPartitions(mirror: string, { sysfsRoot }: MirrorEnvironment): string[] {
  const directory = mapperDirectoryOf(mirror, sysfsRoot);
  if (directory === undefined) return [];
  return namesIn(`${directory}/holders`)
    .filter((holder) => /^part\d+-/.test(textIn(`${sysfsRoot}/block/${holder}/dm/uuid`)))
    .map((holder) => textIn(`${sysfsRoot}/block/${holder}/dm/name`));
}

/** Has udev map the partitions again, after a removal that has failed halfway. */
async function remapPartitions(mirror: string, { sysfsRoot }: MirrorEnvironment): Promise<void> {
  const directory = mapperDirectoryOf(mirror, sysfsRoot);
  if (directory !== undefined) await writeFile(`${directory}/uevent`, 'change').catch(() => {});
}
