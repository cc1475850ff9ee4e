import type { Random } from './random.js';

/**
 * A busy file system: it keeps many reads and writes of many regions under way, so that the kernel's lists of
 * marks and clears get long. In between it has little to do for a while, and clears come to their end.
 */
export interface Rush {
  /** Reads and writes that are under way on a device at most. */
  readonly depth: number;
  /**
   * All at once, and the next when they have ended, as writeback does; else one follows when another has
   * ended.
   */
  readonly inWaves: boolean;
  readonly writeShare: number;
  /**
   * Chance that, after a question that was answered at once, or a read that has ended, the next one comes
   * before anything else happens: they take microseconds, and change nothing. A step ends at the latest with
   * what does change something, so that all is checked that is checked otherwise.
   */
  readonly haste: number;
  /** So many steps of rush come before so many others. */
  readonly busySteps: number;
  readonly idleSteps: number;
}

/**
 * Regions in a rush, where the mirror has so many: more than the kernel puts into one request
 * (MAX_FLUSH_GROUP_COUNT, 32).
 */
const REGIONS_MAX = 96;

export function drawRush(random: Random): Rush | null {
  if (random.chance(0.2)) return null;
  return {
    depth: random.pick([4, 32, 96, 96]),
    inWaves: random.chance(0.3),
    writeShare: random.pick([0.1, 0.2, 0.5, 0.9]),
    haste: random.pick([0, 0.9, 0.98, 0.98]),
    busySteps: random.pick([500, 1000, 4000]),
    idleSteps: random.pick([0, 50, 300]),
  };
}

/**
 * Regions that a rush comes to: the last ones of the mirror, which on a large log lie in two blocks of its
 * image.
 */
export function regionsOfRush(regionCount: number): number[] {
  const count = Math.min(regionCount, REGIONS_MAX);
  return Array.from({ length: count }, (_, i) => regionCount - count + i);
}
