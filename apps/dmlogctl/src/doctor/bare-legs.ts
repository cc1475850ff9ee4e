/** Reports what a start on any node has noted on the log device of a clustered mirror. */

import { errorText } from '@dmlog/base';
import { anchoredAs, choice, declaredNames, MIRRORS_DIRECTORY, readFindings } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { Facts } from './facts.js';
import type { ProcessFinding } from './process.js';

/** Looks at the mirrors that are up on this node. A start of any other one reads the log device itself. */
export async function sharedBareLegFindings(
  { detachedReader, sysfsRoot, mirrorsDirectory = MIRRORS_DIRECTORY }: Environment,
  { kernel, status }: Pick<Facts, 'kernel' | 'status'>,
): Promise<ProcessFinding[]> {
  if (detachedReader === undefined) return [];
  const declared = await declaredNames(mirrorsDirectory).catch((): string[] => []);
  const found = (kernel?.mirrors ?? []).map(async ({ name, uuid, log }): Promise<ProcessFinding[]> => {
    const served = status?.logs.find((one) => one.uuid === uuid && one.state === 'live');
    if (served?.cluster === undefined || log?.device == null) return [];
    if (anchoredAs(name, { sysfsRoot }) !== null) return [];
    // Other checks report a log device that fails, hangs or is gone.
    if (served.failedLog !== undefined || served.deviceFaults?.some(({ role }) => role === 'log')) return [];
    const advice = choice({ name, isClustered: true, isDeclared: declared.includes(name) });
    try {
      return (await readFindings(await detachedReader(log.device)))
        .flatMap(({ findings }) => findings)
        .map((finding) => ['problem', `the legs of ${name} may differ: ${finding}`, advice, 'bare-leg']);
    } catch (error) {
      const what = `the log device of ${name} cannot be read on this node: ${errorText(error).replace(/\s+/g, ' ').trim()}`;
      return [['problem', what, "run this as root, or repair this node's path to the device"]];
    }
  });
  return (await Promise.all(found)).flat();
}
