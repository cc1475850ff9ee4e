/** A leg that nothing has happened to must serve all I/O and all copies. These are the exceptions. */

import { excuse } from '../excuses.js';
import type { Bio } from '../kernel/bio.js';
import type { DiskPath } from './disk.js';
import { keepsAllLegs } from './parameters.js';
import type { Site } from './site.js';

const recordsLegs = ({ parameters }: Site): boolean => keepsAllLegs(parameters) || 'layout' in parameters;

export function mayLoseBlock(site: Site, region: number): boolean {
  const { harm, ledger } = site;
  if (ledger.lostRegions.has(region) || harm.sound.every(({ bad }) => bad.has(region))) return true;
  return recordsLegs(site) ? harm.isFirstAlone && excuse('failed-target') : excuse('unrecorded-legs');
}

/** For I/O that has failed after several faults, under a table with these paths. */
export function mayFailIo(site: Site, { isWrite }: Bio, [first, ...others]: readonly DiskPath[]): boolean {
  if ('layout' in site.parameters) return false;
  if (!recordsLegs(site)) return excuse('unrecorded-legs');
  const { sound, isFirstAlone, readsTargetsLast } = site.harm;
  if (readsTargetsLast) return false;
  const isHarmed = (path?: DiskPath): boolean =>
    path?.isStandIn === false && !sound.some((disk) => disk === path.disk);
  const hasFailedTarget = others.some((path) => isHarmed(path) && (isFirstAlone || !path.works));
  return !isWrite && isHarmed(first) && hasFailedTarget && excuse('failed-target');
}
