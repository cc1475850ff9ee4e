/**
 * Checks that the simulator waives, and faults that it withholds. `simulate --without <name>` shows what
 * happens without an excuse.
 */

import { isHarsh, isLaterSeries, SERIES } from './families.js';

/** No mirror can do better, or no mirror with a userspace log. */
const FORCED = {
  'unfenced-read': 'Nothing stops a node that the others have lost from reading.',
  'unfenced-write':
    'Without fencing such a node can write late, and only it knows. So it does not die before it is back.',
  'last-core-member': 'A core log is only in memory. Its last member stays, and the power is not cut.',
  'reconnect-death':
    'The kernel takes a failed reconnect for "not in sync" (userspace_do_request). No daemon dies in one.',
  'exchanged-disk': 'No log can know of a disk that was exchanged before a table is resumed on it.',
  'lost-cache-read': 'A leg that has lost its cache returns old data before its error has arrived.',
  'lost-cache-witness':
    'A leg reports a lost cache once. If that report dies, nothing shows which leg is right. So no fault follows before the next table.',
  'no-handle-errors': 'Without `handle_errors` the kernel acknowledges what has failed, and tells no log.',
  'nameless-disks':
    'Nothing tells bare disks without an identity apart. The operator knows which was used last.',
  'lost-block': 'A block that no complete leg can read is gone. The daemon has reported it.',
  'survivor-death': 'The last leg does not die for good between its test and the record of the drop.',
  'last-leg-fsync': "The kernel acknowledges an fsync that a lone leg fails before its table's first write.",
  'separate-marks':
    'Older tables lack `integrated_flush`, so a FLUSH does not repeat its marks. After a lost state all regions count as written.',
  'no-dm-delay':
    "A kernel that lacks this required module has no direct reads. It reads a region under a write without asking, also from a rebuild's failed target. Only the first series has such kernels.",
  'unwritten-clear':
    'The image cannot tell an unwritten clear from the mark of an absent node. After all daemons were down, such a region is resynced.',
  'default-leg-read':
    'After a failed write the kernel reads that region from its default leg without asking the log, even if that leg is dead.',
  'dead-stale-read':
    'A table was loaded before its first and last legs died, and resumed after that. For a dirty region "in sync" would risk a read from the last leg, and "not in sync" fails it.',
} as const;

/** Faults of the product that md lacks, and gaps of the model. Each is to be mended, and its excuse removed. */
const OPEN = {
  'missed-write': 'Without failover, a returning kernel may read a leg that the others did not write.',
  'released-write': 'Without failover, a kernel writes one leg at a suspend, or below its hint.',
  'failed-target':
    "If a hand-written local table has a rebuild's target last, only its first leg is complete after that target has failed. Reads fail if that leg dies too.",
  'unrecorded-legs':
    'With a log in memory, or nameless or stacked legs, I/O fails if the first leg dies during a resync.',
} as const;

/** The product needs these no more, and harsh seeds are played without them. The other seeds keep their course. */
const RETIRED = {
  'start-before-fence': 'No mirror starts before a node that is cut off was fenced, as under Pacemaker.',
  'idle-kernel': 'Without failover, clusterd cannot wake an idle kernel, so the operator causes I/O.',
  'last-disk-member': 'Without failover, the last two members of a disk log lose no daemon or machine.',
} as const;

export type Excuse = keyof typeof FORCED | keyof typeof OPEN | keyof typeof RETIRED;
export const EXCUSES = Object.keys({ ...FORCED, ...OPEN, ...RETIRED }) as Excuse[];
export const kindOf = (name: Excuse): string =>
  name in FORCED ? 'forced' : name in OPEN ? 'open' : 'retired';

/** A thread plays one run at a time. */
let run = { seed: 0, withheld: [] as readonly Excuse[], used: new Set<Excuse>() };

/** Returns the set that collects the excuses of the run that begins now. */
export function beginExcuses(seed: number, withheld: readonly Excuse[]): ReadonlySet<Excuse> {
  const retired = isHarsh(seed) ? EXCUSES.filter((name) => name in RETIRED) : [];
  run = { seed, withheld: [...withheld, ...retired], used: new Set() };
  return run.used;
}

export const playsLaterSeries = (): boolean => isLaterSeries(run.seed);

/** Whether the run's seed is of this series or a later one. */
export const playsSeries = (series: number): boolean => run.seed > series * SERIES;

/** Call it last in a condition, when all else calls for the excuse. False: this run is played without it. */
export function excuse(name: Excuse): boolean {
  if (run.withheld.includes(name)) return false;
  run.used.add(name);
  return true;
}
