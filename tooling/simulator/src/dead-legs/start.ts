/** With which legs the operator starts the mirror. */

import type { NamedLeg } from '@dmlog/block-device/internal';
import { chooseLegs, recordWithout } from '@dmlog/legs';
import { withStaleSecond } from '@dmlog/legs/internal';
import { type ImageRecord, type RecordedLegs, writeImageRecord } from '@dmlog/log';
import { isComplete, orderLegs } from '@dmlog/log/internal';
import { excuse } from '../excuses.js';
import type { Disk, DiskPath } from './disk.js';
import { ordersBareLegs } from './parameters.js';
import type { Site } from './site.js';

/** What a command knows when it begins. */
export interface Survey {
  readonly boot: string;
  /** Of the log device, with the legs of the state file if that device is outdated. */
  readonly record: ImageRecord | null;
  /** The daemon follows it even where {@link record} is null. */
  readonly stateFile: RecordedLegs | null;
  readonly isLogOutdated: boolean;
  /** The declared legs that are there, in the declared order. */
  readonly legs: readonly (NamedLeg & { readonly path: DiskPath })[];
}

export interface Start {
  /** In the order of the table. Empty: the mirror is not started. */
  readonly legs: readonly NamedLeg[];
  /** The table says `sync`. */
  readonly copiesAll?: boolean;
}

/** As `dmlogctl up` does, this records missing legs of a local mirror on the log device. */
export function prepareStart(site: Site, survey: Survey): Start {
  const { parameters, disks, random, coverage, logDisk, ledger } = site;
  const { record, boot } = survey;
  const legs = chooseLegs(record, survey.legs, []).legs.filter((leg) => leg !== null);
  const isWhole = legs.length === disks.length;
  const { order, standings } = orderLegs(record, legs, boot);
  if (parameters.clustered) {
    if (record === null) return { legs: isWhole ? legs : [] };
    return {
      legs:
        parameters.startsByHand && isWhole
          ? random.shuffled(legs)
          : sharedLegs(site, { ...survey, legs }, record),
    };
  }
  // While the kernel copies only the first leg is complete. If that has died, the operator has to overrule the record.
  const isDead = ({ name }: { name: string }): boolean =>
    disks.some((disk) => disk.name === name && disk.state === 'dead');
  if (
    !parameters.handlesErrors &&
    (record ?? survey.stateFile)?.devices.filter(isComplete).every(isDead) === true
  ) {
    const first = legs.find(({ path }) => ledger.isPastLimit || ledger.hasAllData(path.disk as Disk));
    ledger.copyAll();
    return { legs: first ? [first, ...legs.filter((leg) => leg !== first)] : [], copiesAll: true };
  }
  const isKnown = record !== null || (ledger.wasWhole && isWhole);
  if (parameters.startsByHand && parameters.haveIdentities && isKnown && (isWhole || legs.length === 1)) {
    const named = random.shuffled(legs);
    if (orderLegs(record, named, boot).order?.[0] !== 0) coverage.saw('boot with a stale leg first');
    return { legs: named };
  }
  // Only the log device knows which leg has all data.
  if (logDisk.cutFor.size > 0 && !survey.isLogOutdated) return { legs: [] };
  if (
    record === null ||
    standings.includes('unknown') ||
    (!parameters.haveIdentities && record.legs.length !== disks.length)
  ) {
    // Nothing tells: the operator finds out which disk was in use last.
    const takesAny = ledger.isPastLimit || (record !== null && !excuse('nameless-disks'));
    const first = legs.find(({ path }) => takesAny || ledger.hasAllData(path.disk as Disk));
    if (first === undefined) return { legs: [] };
    ledger.copyAll();
    // No note of a core log will name the leg that is left out.
    if (!isWhole) ledger.wasWhole = false;
    return { legs: [first, ...legs.filter((leg) => leg !== first)], copiesAll: !parameters.haveIdentities };
  }
  if (order === null || legs.length === 0) {
    coverage.saw('boot without a complete leg');
    return { legs: [] };
  }
  const next =
    isWhole || survey.isLogOutdated ? null : recordWithout(record, legs, boot, Math.floor(Date.now() / 1000));
  if (next !== null) {
    coverage.saw('boot with a leg missing');
    writeImageRecord(logDisk.media, next);
  }
  const places = ordersBareLegs(parameters)
    ? withStaleSecond(order, (i) => standings[i] === 'complete')
    : order;
  return { legs: places.flatMap((i) => legs[i] ?? []) };
}

/** The recorded legs that this node can read. The last one stands twice in the place of a missing one. */
function sharedLegs({ coverage }: Site, { legs, boot }: Survey, record: ImageRecord): NamedLeg[] {
  const used = record.legs
    .slice(0, record.inTable)
    .flatMap((identity) => legs.find((leg) => leg.identity === identity && leg.path.works) ?? []);
  const ordered = orderLegs(record, used, boot).order?.flatMap((i) => used[i] ?? []) ?? [];
  if (ordered.length > 0 && record.inTable < record.legs.length)
    coverage.saw('node joined a mirror that lacks a leg');
  return ordered.length === 1 || ordered.length < record.inTable
    ? [...ordered, ...ordered.slice(-1)]
    : ordered;
}
