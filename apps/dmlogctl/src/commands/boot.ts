/** The commands that systemd and Pacemaker call to learn what is declared. */

import { mkdir, writeFile } from 'node:fs/promises';
import { ExitCode, formatDeclaration } from '@dmlog/mirrors';
import {
  declaredMirrors,
  enabledDaemon,
  hideDevices,
  MIRRORS_DIRECTORY,
  readDeclaration,
  THIS_HOST,
  unitSettings,
} from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';

/** `hide`: writes the udev rules for the devices that belong to declared mirrors. */
export async function hide({ host = THIS_HOST, mirrorsDirectory, out }: Environment): Promise<number> {
  const { plan } = await hideDevices(host, mirrorsDirectory ?? MIRRORS_DIRECTORY);
  for (const { name, declared, seen, former } of plan) {
    const paths = [...declared, ...seen, ...former.map(({ path }) => `${path} (former)`)];
    out(`${name}: ${paths.join(' ')}\n`);
  }
  return ExitCode.OK;
}

/** `show`: the declaration as dmlogctl reads it, one key a line. */
export async function show(name: string, { mirrorsDirectory, out }: Environment): Promise<number> {
  out(formatDeclaration(await readDeclaration(mirrorsDirectory ?? MIRRORS_DIRECTORY, name)));
  return ExitCode.OK;
}

/** `units`: writes the drop-ins that have systemd start the declared mirrors. */
export async function units(
  directory: string,
  { host = THIS_HOST, mirrorsDirectory }: Environment,
): Promise<number> {
  const mirrors = await declaredMirrors(mirrorsDirectory ?? MIRRORS_DIRECTORY);
  for (const [unit, lines] of unitSettings(mirrors, enabledDaemon(host))) {
    await mkdir(`${directory}/${unit}.d`, { recursive: true });
    await writeFile(`${directory}/${unit}.d/50-dmlog.conf`, ['[Unit]', ...lines, ''].join('\n'));
  }
  return ExitCode.OK;
}
