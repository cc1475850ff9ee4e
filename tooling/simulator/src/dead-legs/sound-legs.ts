/** A leg that nothing has happened to must serve all I/O and all copies. These are the exceptions. */

import { excuse } from '../excuses.js';
import type { Bio } from '../kernel/bio.js';
import type { DiskPath } from './disk.js';
import { keepsAllLegs } from './parameters.js';
import type { Site } from './site.js';
import type { Table } from './table.js';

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

/** The first and last legs of a bare table were dead at its resume, and still are. The last may come back. */
export function risksStaleRead(site: Site, { isWrite, region }: Bio, table: Table | null): boolean {
  if (isWrite || table === null || 'layout' in site.parameters) return false;
  if (table.hasBegunWithEnd || table.hasAcknowledgedWrite) return false;
  const [first, last] = [table.paths[0], table.paths.at(-1)];
  const isDead = table.paths.length > 2 && first?.works === false && last?.works === false;
  return isDead && last.disk !== null && !site.logDisk.isClean(region);
}
