import { errorText } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import { CommandFailure, ExitCode, exitCodeFor } from '../common/failure.js';
import { declaredNames, MIRRORS_DIRECTORY, readDeclaration } from '../declarations/files.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { updateUdevRules } from '../udev/hide.js';
import { bringUp } from './bring-up.js';
import { takeDown } from './remove.js';
import type { StartFlags } from './start-labelled.js';

export interface DeclaredFlags extends StartFlags {
  readonly all?: boolean;
}

/**
 * Runs `act` for each named mirror, or for all declared mirrors. A failure for one mirror does not stop the
 * others.
 */
export async function eachDeclared(
  names: readonly string[],
  { all, dryRun }: DeclaredFlags,
  environment: MirrorEnvironment,
  act: (name: string, directory: string) => Promise<void>,
): Promise<number> {
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  if ((all === true) === names.length > 0)
    throw new CommandFailure(ExitCode.USAGE, 'name the mirrors, or give --all');
  const chosen = all === true ? await declaredNames(directory) : names;
  if (chosen.length === 0) environment.out(`no mirrors are declared in ${directory}\n`);
  let exitCode: number = ExitCode.OK;
  for (const name of chosen) {
    try {
      await act(name, directory);
    } catch (error) {
      environment.error(`dmlogctl: ${errorText(error)}\n`);
      exitCode = exitCodeFor(error);
    }
  }
  if (dryRun !== true) await updateUdevRules(environment);
  return exitCode;
}

/** `up`: makes the declared mirrors that are not there yet. */
export function up(
  names: readonly string[],
  flags: DeclaredFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  if (flags.from !== undefined && names.length !== 1)
    throw new CommandFailure(
      ExitCode.USAGE,
      '--from names a leg of one mirror: name that mirror, and no other',
    );
  if (flags.shrink === true && names.length !== 1)
    throw new CommandFailure(ExitCode.USAGE, '--shrink cuts data off: name one mirror, and no other');
  return eachDeclared(names, flags, environment, async (name, directory) => {
    const declaration = await readDeclaration(directory, name);
    const wasUp = await bringUp(
      declaration,
      { ...flags, needsAtBoot: flags.all === true },
      connect,
      environment,
    );
    if (wasUp && flags.from !== undefined)
      throw new CommandFailure(
        ExitCode.USAGE,
        `${name} is up, so nothing was copied: take it down first, or use dmlogctl scrub ${name} --repair <leg>`,
      );
    if (wasUp) environment.out(`${name} is up\n`);
  });
}

/** `down`: removes mirrors that are there. Their declarations stay. */
export function down(
  names: readonly string[],
  flags: DeclaredFlags,
  environment: MirrorEnvironment,
): Promise<number> {
  return eachDeclared(names, flags, environment, async (name, directory) => {
    // A name without a file is a typing mistake.
    await readDeclaration(directory, name);
    if (!(await takeDown(name, flags, environment))) environment.out(`${name} is down\n`);
  });
}
