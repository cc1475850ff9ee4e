import { namesIn, textIn } from '@dmlog/base';
import {
  declaredNames,
  MIRRORS_DIRECTORY,
  probeDevice,
  readDeclaration,
  requireEmpty,
} from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { CheckResult } from './facts.js';

/** Finds declarations that cannot be read, and spares that would not be taken. */
export async function spareFindings(environment: Environment): Promise<CheckResult[]> {
  const { mirrorsDirectory = MIRRORS_DIRECTORY, procRoot } = environment;
  const found: CheckResult[] = [];
  let hasSpares = false;
  for (const name of await declaredNames(mirrorsDirectory).catch(() => [])) {
    try {
      const { spares = [], spareLogs = [] } = await readDeclaration(mirrorsDirectory, name);
      for (const path of [...spares, ...spareLogs]) {
        hasSpares = true;
        requireEmpty(await probeDevice(path, environment), name);
      }
    } catch (error) {
      const what = `the declaration of ${name}, or a spare in it, cannot be used: ${(error as Error).message}`;
      found.push([
        'problem',
        what,
        'correct the file; a spare must be present, unused and empty (wipefs)',
        'declaration',
      ]);
    }
  }
  const isMonitor = (pid: string): boolean =>
    /dmlogctl.*\0monitor(\0|$)/.test(textIn(`${procRoot}/${pid}/cmdline`));
  if (hasSpares && !namesIn(procRoot).some(isMonitor))
    found.push([
      'problem',
      'spares are declared, and no dmlogctl monitor runs to take them',
      'systemctl start dmlog-monitor',
    ]);
  return found;
}
