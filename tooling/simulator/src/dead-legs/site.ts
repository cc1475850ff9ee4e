import type { SimulatedNetwork } from '@dmlog/cluster';
import type { Coverage } from '../coverage.js';
import type { Bio } from '../kernel/bio.js';
import type { LogDisk } from '../log-disk.js';
import type { Random } from '../random.js';
import type { Disk } from './disk.js';
import type { Harm } from './harm.js';
import type { Ledger } from './ledger.js';
import type { LegParameters } from './parameters.js';

/** What the machines of a world with dying legs share. */
export interface Site {
  readonly parameters: LegParameters;
  readonly random: Random;
  readonly coverage: Coverage;
  readonly network: SimulatedNetwork | null;
  readonly logDisk: LogDisk;
  /** The disks that the operator has declared as legs. */
  readonly disks: Disk[];
  /** Disks that every boot finds, too. */
  readonly otherDisks?: readonly Disk[];
  readonly ledger: Ledger;
  readonly harm: Harm;
  /** The machines, with their reads and writes that have not ended. */
  readonly hosts: readonly {
    readonly bios: ReadonlySet<Bio>;
    readonly nodeId: number;
    readonly isCutOff: boolean;
    readonly mapper: { readonly isOpen: boolean };
  }[];
  readonly nowMs: number;
  /** Null where nobody listens. */
  readonly story: ((line: string) => void) | null;
  /** Answers a daemon that has lost a node. */
  readonly askFence: (nodeId: number, answer: (error: Error | null) => void) => void;
  readonly fail: (error: unknown) => void;
}
