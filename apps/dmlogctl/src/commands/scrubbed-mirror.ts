import type { LegPlace } from '../leg-reader.js';

/** A mirror with a log of the daemon, as it is scrubbed. */
export interface ScrubbedMirror {
  readonly name: string;
  readonly uuid: string;
  readonly lengthSectors: number;
  readonly regionSectors: number;
  readonly legs: readonly LegPlace[];
  /** In the daemon's words: `disk`, `clustered-core`. */
  readonly logType: string;
}
