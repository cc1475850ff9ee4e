import type { SavedLegs } from '@dmlog/log/internal';
import { type Daemon as AnyDaemon, startDaemon } from './daemon.js';
import type { Machine } from './machine.js';
import { programPath } from './programs.js';

/** singled, running in a machine. */
export type Daemon = AnyDaemon<DaemonStatus>;

/** What scenarios read of `singled status --json`. */
export interface DaemonStatus {
  readonly pid: number;
  readonly legNotes?: readonly SavedLegs[];
  readonly transport: Readonly<Record<string, number | string>>;
  readonly logs: readonly {
    readonly uuid: string;
    /** `0x` and 16 hexadecimal digits. */
    readonly luid: string;
    readonly type: string;
    readonly state: string;
    readonly regionCount: number;
    readonly inSyncCount: number;
    readonly dirtyCount: number;
    readonly lazyCount: number;
    readonly recovering: number | null;
    readonly deviceStatus: string | null;
    readonly writes: number;
    readonly bytesWritten: number;
    readonly legFlushes: number;
    readonly needsTable?: string | null;
    readonly legs?: readonly { readonly name: string; readonly state: string }[];
    readonly requests: number;
  }[];
}

export interface SingledOptions {
  /** More command line arguments: `['--lazy-clear-ms', '0']`. */
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Faults, as `faulty-singled` understands them: another program is started then, built from the same parts.
   */
  readonly faults?: Readonly<Record<string, unknown>>;
  /** What is started instead of the built program: a path in the machine, such as a release's. */
  readonly path?: string;
  /** Default 4 minutes: node starts slowly in a guest under load. */
  readonly timeoutMs?: number;
}

const SINGLED = programPath('singled');
const FAULTY = programPath('faulty-singled');

/** Starts singled in `machine` and returns when it answers the kernel. */
export async function startSingled(machine: Machine, options: SingledOptions = {}): Promise<Daemon> {
  const { faults, ...rest } = options;
  const program = { cli: SINGLED, ready: 'serving dirty logs' };
  if (faults === undefined) return startDaemon(machine, program, rest);
  return startDaemon(
    machine,
    { ...program, startedInstead: FAULTY },
    { ...rest, env: { ...rest.env, DMLOG_FAULTS: JSON.stringify(faults) } },
  );
}
