import type { Connection } from '@dmlog/control';
import { CommandFailure, ExitCode } from '@dmlog/mirrors';
import {
  createAndSave,
  destroyLabelled,
  fileOf,
  MIRRORS_DIRECTORY,
  requireLabelled,
  type SaveFlags,
  SLOW_READS,
} from '@dmlog/mirrors/internal';
import { adviseOnBoot } from '../doctor/next-boot.js';
import type { Environment } from '../shell/environment.js';

/** `mirror create`: makes the mirror, then prints what is left to do. */
export async function mirrorCreate(
  name: string,
  flags: SaveFlags,
  connection: () => Connection,
  environment: Environment,
): Promise<number> {
  const exitCode = await createAndSave(name, flags, connection, environment);
  if (flags.dryRun === true) return exitCode;
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  if (flags.directReads !== true && flags.directWrites !== true && environment.terminal !== null) {
    const advice =
      flags.save === true
        ? `write directReads = true in ${fileOf(directory, name)}, then: dmlogctl adjust ${name}`
        : 'make the mirror with --direct-reads';
    environment.error(`dmlogctl: files on ${name} are ${SLOW_READS}\n  → ${advice}\n`);
  }
  if (flags.save === true) await adviseOnBoot(name, environment);
  return exitCode;
}

/** `destroy`, after a question. */
export async function destroy(
  name: string,
  { yes }: { readonly yes?: boolean },
  environment: Environment,
): Promise<number> {
  await requireLabelled(name, environment);
  if (yes !== true && !(await isConfirmed(name, environment)))
    throw new CommandFailure(ExitCode.NOT_DONE, `${name} stays as it is`);
  return destroyLabelled(name, environment);
}

async function isConfirmed(name: string, { terminal, out }: Environment): Promise<boolean> {
  if (terminal === null)
    throw new CommandFailure(
      ExitCode.USAGE,
      `all data of ${name} would be lost: give --yes; nothing was changed`,
    );
  out(`All data of ${name} will be lost. Go on? [y/N] `);
  const key = await new Promise<string>((resolve) => {
    const stop = terminal.onKey((pressed) => {
      stop();
      resolve(pressed);
    });
  });
  out('\n');
  return key.toLowerCase() === 'y';
}
