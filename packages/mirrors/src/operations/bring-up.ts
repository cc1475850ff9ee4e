import type { Connection } from '@dmlog/control';
import { hasUncheckedTable, requireVerifiedTable } from '../checks/shared-start.js';
import type { Declaration } from '../declarations/schema.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withStartLock } from '../environment/start-lock.js';
import { withLockedTables } from '../environment/table-lock.js';
import { finishSwitch, innerDirectories } from '../tables/direct-reads.js';
import { removeEmptyDevice } from '../tables/labelled-tables.js';
import { liveLinesOf } from '../tables/live-table.js';
import type { DryRun } from './create.js';
import { startBare } from './start-bare.js';
import { type StartFlags, startLabelled } from './start-labelled.js';
import { finishSwitchOver } from './switch-over.js';

interface BringUpFlags extends StartFlags {
  /** Leave a mirror with `atBoot = false` down. It may be in use on another node. */
  readonly needsAtBoot?: boolean;
}

/** Starts a declared mirror unless it is up, and returns whether it was. Every command starts mirrors through this. */
export function bringUp(
  declaration: Declaration,
  flags: BringUpFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<boolean> {
  const { name } = declaration;
  const work = async (): Promise<boolean> => {
    await finishInterrupted(declaration, flags, connect, environment);
    const lines = await liveLinesOf(name, environment);
    if (lines !== null && flags.dryRun !== true) await finishSwitchOver(name, lines, environment);
    if (lines !== null) return true;
    if (flags.needsAtBoot === true && declaration.atBoot === false)
      environment.out(`${name} stays down: it has atBoot = false\n`);
    else
      await (declaration.labelled === true ? startLabelled : startBare)(
        declaration,
        flags,
        connect,
        environment,
      );
    return false;
  };
  return flags.dryRun === true ? work() : withStartLock(name, environment, work);
}

/**
 * Completes or removes what an interrupted command has left of a mirror's devices.
 *
 * @throws CommandFailure if clusterd refuses the table of an interrupted start.
 */
export async function finishInterrupted(
  { name, uuid = '', labelled, clustered }: Declaration,
  { dryRun }: DryRun,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  if (dryRun === true) return;
  await removeEmptyDevice(name, environment);
  if (labelled && clustered && (await hasUncheckedTable(name, uuid, connect, environment)))
    await requireVerifiedTable(name, uuid, connect, environment);
  if (innerDirectories(name, environment).length === 0) return;
  if (await withLockedTables(environment, () => finishSwitch(name, environment)))
    environment.out(
      `${name}: an interrupted command had left its devices half made; they are repaired now\n`,
    );
}
