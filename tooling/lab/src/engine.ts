import type { Disk } from './disk.js';
import { LabError } from './errors.js';
import type { GuestKernel } from './kernel.js';
import type { MachineProcessInit } from './machine-process.js';
import type { NetworkPlace } from './network.js';

/** What a scenario needs of a machine. The lab chooses the engine that has it. */
export interface Needs {
  /** Default: `DMLOG_LAB_PROCESSORS`, or 1. */
  readonly processors?: number;
  /** Debian's real-time kernel. */
  readonly realTime?: boolean;
  /** A plain Debian with its own kernel and Node, in place of the host's files. */
  readonly system?: DebianSystem;
}

export interface DebianSystem {
  /** `trixie` */
  readonly suite: string;
  readonly architecture: 'amd64' | 'arm64';
}

/** One machine, as an engine is told of it. */
export interface MachinePlan {
  readonly memoryMiB: number;
  /** The machine's own on the host. */
  readonly directory: string;
  /** The host's side of /run/lab. */
  readonly share: string;
  readonly disks: readonly Disk[];
  readonly network: NetworkPlace | undefined;
  readonly kernelArguments: readonly string[];
}

/** What runs a guest's kernel: User-Mode Linux, or QEMU. */
export interface Engine {
  readonly kernel: GuestKernel;
  /** Of the disks' nodes, before their letter. */
  readonly diskPrefix: string;
  readonly networkInterface: string;
  /** For guest/init.pl. */
  readonly bootValues: Readonly<Record<string, string>>;
  /** The process that is the machine. Descriptor 3 is its agent's line. */
  command(plan: MachinePlan): Pick<MachineProcessInit, 'file' | 'args' | 'environment'>;
}

const PROCESSORS_MAX = 8;

export function processorsOf({ processors }: Needs): number {
  const wanted = processors ?? process.env['DMLOG_LAB_PROCESSORS'] ?? 1;
  const count = Number(wanted);
  if (Number.isInteger(count) && count >= 1 && count <= PROCESSORS_MAX) return count;
  throw new LabError('ERR_LAB_USAGE', `a machine has 1 to ${PROCESSORS_MAX} processors, not "${wanted}"`);
}
