import type { Connection } from '@dmlog/control';
import {
  createAndSave,
  fileOf,
  MIRRORS_DIRECTORY,
  type SaveFlags,
  SLOW_READS,
} from '@dmlog/mirrors/internal';
import { adviseOnBoot } from '../doctor/next-boot.js';
import type { Environment } from '../shell/environment.js';

/** `mirror create`: makes the mirror, then says what is left to do. */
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
