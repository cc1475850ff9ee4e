/** A seed's millions say which kind of world it plays. These are the seeds before the first of each kind. */
export const FAMILIES = {
  /** Crashes, partitions, lost requests and state, hand-overs, failed flushes, swapped disks, resizing. */
  logs: 0,
  'dead legs': 1_000_000,
  fencing: 2_000_000,
  'shared dead legs': 3_000_000,
  'dead log and shared dead legs': 4_000_000,
  'hot extents and dead legs': 5_000_000,
  'hot extents and shared dead legs': 6_000_000,
  labels: 7_000_000,
  'shared labels': 8_000_000,
  /** A wild network, dying legs, caches, bad sectors, lost requests and state, and hand-overs in each run. */
  'all faults and dead legs': 9_000_000,
  'all faults and shared dead legs': 10_000_000,
  'all faults and labels': 11_000_000,
  'all faults and shared labels': 12_000_000,
  /** The only log device of one machine fails at any moment. Half of the runs have all other faults, too. */
  'dead log and dead legs': 13_000_000,
} as const;
export type Family = keyof typeof FAMILIES;

/** The families and their bands repeat after so many seeds, with other draws. */
export const SERIES = 100_000_000;

/** The first series keeps some favours of the model, so that its named seeds keep their course. */
export const isLaterSeries = (seed: number): boolean => seed > SERIES;

/** Whether the seed's number within its series is above `after`, and `last` at most. */
export const isInRange = (seed: number, after: number, last: number): boolean =>
  seed % SERIES > after && seed % SERIES <= last;

export function familyOf(seed: number): Family {
  return (Object.keys(FAMILIES) as Family[]).findLast((name) => seed % SERIES > FAMILIES[name]) ?? 'logs';
}

export const meetsAllFaults = (seed: number): boolean => familyOf(seed).startsWith('all faults');

/** Whether the seed's number within its family is above `after`, and `last` at most. */
export const isInBand = (seed: number, after: number, last: number): boolean =>
  seed % 1_000_000 > after && seed % 1_000_000 <= last;

/** In these seeds of each family, retired excuses do not hold, and with failover the kernel's events come late. */
export const isHarsh = (seed: number): boolean => isLaterSeries(seed) || isInBand(seed, 440_000, 500_000);

/** clusterd can read corosync's nodelist, as the real one always can. Other seeds keep their course without it. */
export const listsNodes = (seed: number): boolean => isHarsh(seed) || isInBand(seed, 544_000, 550_000);

/** Seed `n` of the first family, and the seeds that go with it: each other family plays a quarter as many. */
export function seedsOfRound(n: number): number[] {
  const place = n % SERIES;
  const others = n % 4 === 0 && familyOf(n) === 'logs' ? Object.values(FAMILIES).slice(1) : [];
  return [n, ...others.map((before) => n - place + before + place / 4)];
}
