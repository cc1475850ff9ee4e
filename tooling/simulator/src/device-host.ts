import type { GroupMember, SimulatedNetwork } from '@dmlog/cluster';
import type { DirtyLog } from '@dmlog/log';
import type { Coverage } from './coverage.js';
import type { KernelShared } from './kernel/shared.js';
import type { Parameters } from './parameters.js';
import type { Random } from './random.js';

/** What every part of a simulation may use of its run. */
export interface Run {
  readonly parameters: Parameters;
  readonly network: SimulatedNetwork | null;
  readonly random: Random;
  readonly coverage: Coverage;
  readonly nowMs: () => number;
  readonly story: ((line: string) => void) | null;
  readonly fail: (error: unknown) => void;
}

/** What devices and checks see of a `DaemonProcess`. */
export interface DaemonView<Device> {
  readonly ready: boolean;
  servedLogs(uuid: string): readonly DirtyLog[];
  logOf(luid: number): DirtyLog | null;
  isInGroupAs(member: GroupMember): boolean;
  writesImage(device: Device): boolean;
}

/** What a device sees of its `Machine`. */
export interface DeviceHost<Device> {
  readonly nodeId: number;
  readonly bootId: string;
  readonly around: Run;
  readonly kernelShared: KernelShared;
  readonly daemon: DaemonView<Device> | null;
  readonly isDaemonQuiet: boolean;
  readonly paused: boolean;
  readonly off: boolean;
  readonly slow: boolean;
  readonly knowledgeLost: boolean;
  readonly failsAtHandOver: boolean;
  isToHandOver: boolean;
  isWitness: boolean;
  readonly stir: () => void;
}
