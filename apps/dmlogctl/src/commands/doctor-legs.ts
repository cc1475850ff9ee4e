import type { LogStatus } from '@dmlog/daemon';
import type { Environment } from '../environment.js';
import type { ProcessFinding } from './doctor-process.js';
import { missingTroubles, replaceAdvice } from './leg-advice.js';
import { legTrouble, lookAtMirrors, type MirrorView } from './live-mirrors.js';

/** The legs of mirrors with logs of a daemon, by the kernel's own letters. */
export async function legFindings(
  environment: Environment,
  logs: readonly LogStatus[],
): Promise<ProcessFinding[]> {
  const missing = (mirrors: readonly MirrorView[]): ProcessFinding[] =>
    missingTroubles(logs, mirrors).map(({ isBad, what, advice }) => [
      isBad ? 'problem' : 'note',
      what,
      advice,
    ]);
  try {
    const mirrors = await lookAtMirrors(environment, logs);
    const failed = mirrors.flatMap((mirror): ProcessFinding[] => {
      const trouble = legTrouble(mirror);
      if (trouble === null) return [];
      return [
        ['problem', trouble.what, trouble.advice],
        ['note', `${mirror.name} may need another disk`, replaceAdvice(mirror, logs)],
      ];
    });
    const found = [...missing(mirrors), ...failed];
    return found.some(([level]) => level === 'problem')
      ? found
      : [['ok', 'all legs are alive', ''], ...found];
  } catch (error) {
    const what = `the kernel does not tell how the legs are: ${(error as Error).message}`;
    return [
      ...missing([]),
      ['note', what, 'run this as root, with dmsetup installed and, in a cluster, with quorum'],
    ];
  }
}
