import type { Bio } from './bio.js';

/** DM_RAID1_*_ERROR, one bit each. */
export const LegError = { WRITE: 1, SYNC: 2, READ: 4 } as const;
export type LegError = (typeof LegError)[keyof typeof LegError];

/** I/O to the legs of a table, by their place in it. Ends are told later, never from inside these calls. */
export interface LegIo {
  /** Of a `FLUSH`: the leg's cache is flushed. */
  write(leg: number, bio: Bio, done: (ok: boolean) => void): void;
  read(leg: number, bio: Bio, done: (ok: boolean) => void): void;
  /** Copies a region from one leg to another. */
  copy(from: number, to: number, region: number, done: (readOk: boolean, writeOk: boolean) => void): void;
}

/** The legs of one table. */
export interface TableLegs {
  readonly count: number;
  readonly io: LegIo;
  /**
   * choose_mirror() reads the default leg while that works. With true, any working leg serves a region that
   * is in sync, so that a difference shows without a failure.
   */
  readonly readsAny: boolean;
}

/** device_status_char() for a leg with these errors. */
export function letterOf(errors: number): string {
  if (errors === 0) return 'A';
  if ((errors & LegError.WRITE) !== 0) return 'D';
  return (errors & LegError.SYNC) !== 0 ? 'S' : 'R';
}
