import type { Site } from '../dead-legs/site.js';
import type { WitnessFile } from '../system/witness-file.js';
import type { LabelledDisk } from './disk.js';
import type { LabelLedger } from './ledger.js';
import type { LabelParameters } from './parameters.js';

/** What a machine keeps across its boots. */
export interface Machine {
  /** As in /etc/machine-id. */
  readonly id: string;
  readonly witnessFile: WitnessFile;
  /** The files in `stateDir`, by path. */
  readonly stateFiles: Map<string, string>;
}

/** What the machines of a world with a labelled mirror share. */
export interface LabelSite extends Site {
  readonly parameters: LabelParameters;
  /** All that are, were or are to be legs. */
  readonly disks: LabelledDisk[];
  /** The witness device, if there is one. */
  readonly otherDisks: readonly LabelledDisk[];
  readonly ledger: LabelLedger;
}
