/** Seeds in which a daemon reaches only a stale leg, and has missed the event that made it stale. */
import type { LabelledDisk } from './disk.js';
import type { LabelHost } from './host.js';
import type { OperatorSite } from './operator.js';
import type { StaleLegFault } from './parameters.js';

const LEG_CHANCE = 0.01;
const DROP_CHANCE = 0.1;

/** The legs that some label has in this state. */
export const legsListedAs = (wanted: 'leaving' | 'out', { disks }: OperatorSite): LabelledDisk[] =>
  disks.filter((disk) =>
    disks.some(({ label }) =>
      label?.legs.some(({ id, state }) => id === disk.label?.leg && state === wanted),
    ),
  );

export const isStopped = ({ mapper, daemon }: LabelHost): boolean => mapper.isOpen && daemon === null;

export function drawStaleLegFault(
  site: OperatorSite,
): StaleLegFault | 'cutPath' | 'repair' | 'reload' | null {
  const { random, hosts, disks, ledger, parameters } = site;
  if (!hosts.every(({ mapper, isCutOff }) => mapper.isOpen && !isCutOff)) return null;
  if (hosts.some(isStopped)) return random.chance(LEG_CHANCE) ? 'loseDropper' : null;
  const working = disks.filter(({ worksForAll }) => worksForAll);
  const stale = working.filter((disk) => !ledger.hasAllData(disk));
  if (working.length === disks.length && stale.length === 0)
    return random.chance(LEG_CHANCE) ? (parameters.staleLegCause ?? null) : null;
  if (parameters.clustered) {
    const isDropping =
      hosts.some(({ diskIo }) => diskIo.isWriting) && legsListedAs('leaving', site).length > 0;
    return isDropping && random.chance(DROP_CHANCE) ? 'loseDropper' : null;
  }
  if (!random.chance(LEG_CHANCE)) return null;
  const isRebuilding = hosts.some(({ mapper }) =>
    mapper.table?.paths.some(({ disk }) => stale.includes(disk as LabelledDisk)),
  );
  return !isRebuilding ? 'repair' : stale.length < working.length ? 'loseSources' : 'reload';
}
