import { persistentName } from '@dmlog/block-device';
import type { Connection } from '@dmlog/control';
import { parseMirrorLine } from '@dmlog/device-mapper';
import { MISSING } from '../checks/mirror-devices.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { declaredNames, fileOf, MIRRORS_DIRECTORY, writeDeclaration } from '../declarations/files.js';
import { type Declaration, formatDeclaration } from '../declarations/schema.js';
import { probeDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { mirrorLinesOf } from '../tables/live-table.js';
import { updateUdevRules } from '../udev/hide.js';
import { type CreateFlags, createMirror } from './create.js';

export interface SaveFlags extends CreateFlags {
  /** Declare the mirror, too. */
  readonly save?: boolean;
}

/** `mirror create`, and with `--save` its declaration. */
export async function createAndSave(
  name: string,
  { save, ...flags }: SaveFlags,
  connection: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const isSaved = save === true && flags.dryRun !== true;
  const directory = environment.mirrorsDirectory ?? MIRRORS_DIRECTORY;
  if (isSaved && (await declaredNames(directory)).includes(name)) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is declared already, in ${fileOf(directory, name)}: dmlogctl up ${name} starts it; nothing was made`,
    );
  }
  if (isSaved && [...flags.leg, flags.log].includes(MISSING)) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `a declaration names all legs: make the mirror without --save, or write ${fileOf(directory, name)} with the missing one in it; nothing was made`,
    );
  }
  const exitCode = await createMirror(name, flags, connection, environment);
  if (!isSaved) return exitCode;
  const declaration = await declarationOf(name, flags, environment);
  await writeDeclaration(directory, name, formatDeclaration(declaration));
  environment.out(`${name} is declared in ${fileOf(directory, name)}\n`);
  await updateUdevRules(environment);
  return ExitCode.OK;
}

/** The mirror that was just made, with persistent device names, and with the length and uuid that it has. */
async function declarationOf(
  name: string,
  { leg, log, regionSize, clustered, integratedFlush, directReads, directWrites }: CreateFlags,
  environment: MirrorEnvironment,
): Promise<Declaration> {
  const persistent = async (path: string): Promise<string> => {
    const { number } = await probeDevice(path, environment);
    const found = await persistentName(path, number);
    if (found === null)
      environment.error(
        `dmlogctl: ${path} has no persistent name: after a reboot this path may lead to another disk. Partitions (/dev/disk/by-partuuid) and logical volumes have persistent names\n`,
      );
    return found ?? (path.startsWith('/dev/') ? path : `/dev/block/${number}`);
  };
  const [line = ''] = await mirrorLinesOf(name, environment);
  const made = parseMirrorLine(line);
  const legs: string[] = [];
  for (const path of leg) legs.push(await persistent(path));
  return {
    name,
    legs,
    ...(log === undefined ? {} : { log: await persistent(log) }),
    ...(made?.log.uuid === undefined ? {} : { uuid: made.log.uuid }),
    ...(made === null ? {} : { size: `${made.lengthSectors}s` }),
    regionSize,
    ...(clustered === undefined ? {} : { clustered }),
    ...(integratedFlush === undefined ? {} : { integratedFlush }),
    ...(directReads === undefined ? {} : { directReads }),
    ...(directWrites === undefined ? {} : { directWrites }),
  };
}
