import { Random } from './random.js';

/**
 * How often something happens per step to the disks of mirrors whose log is on a device: see `DiskFaults`.
 */
export interface DiskFaultParameters {
  /** An fsync of a file system. */
  readonly flushRate: number;
  /** A leg is to fail its next flush. */
  readonly lossRate: number;
  /** A leg is exchanged for an empty disk. */
  readonly exchangeRate: number;
  /** Disks have something that tells them from others. */
  readonly haveIdentities: boolean;
}

interface DrawnVolume {
  readonly kind: 'core' | 'disk';
}

/** The parameters of a run on which the faults of its disks depend. */
interface DrawnRun extends DrawnVolume {
  readonly others: readonly DrawnVolume[];
  readonly faultRate: number;
}

const STREAM = -6;
const CHANCE = 0.3;

/** Null: none. */
export function drawDiskFaults(
  seed: number,
  { kind, others, faultRate }: DrawnRun,
): DiskFaultParameters | null {
  const random = new Random(seed, STREAM);
  const hasDiskLog = kind === 'disk' || others.some((one) => one.kind === 'disk');
  if (!hasDiskLog || faultRate === 0 || !random.chance(CHANCE)) return null;
  return {
    flushRate: random.pick([0, 0.003, 0.03]),
    lossRate: random.pick([0.0003, 0.001, 0.003]),
    exchangeRate: random.pick([0, 0.0003, 0.001]),
    haveIdentities: random.chance(0.5),
  };
}
