/**
 * Linux below a daemon, as far as the daemon's code for legs and log devices uses it. In the bundle the other
 * files of this folder stand in for the modules that call the real one.
 */

import type { MapperDevice } from '@dmlog/daemon/internal';
import type { BlockWrite, LogDisk } from '../log-disk.js';
import type { Random } from '../random.js';
import type { StoreIo } from '../store-io.js';
import { currentOwner, type TimeOwner } from '../virtual-time.js';
import type { WitnessFile } from './witness-file.js';

/** A block device of one machine and one boot. */
export interface BlockDevice {
  /** `major:minor` */
  readonly number: string;
  /** Its files in sysfs. */
  readonly attributes: Readonly<Record<string, string>>;
  /** False: all I/O fails. */
  readonly works: boolean;
  /** The process that has it open with O_EXCL. No table can be loaded with it meanwhile. */
  claimedBy?: { readonly dead?: boolean } | null;
  /** False, too, where the region has a bad sector. */
  canRead(region: number): boolean;
  /** The numbers of the writes that a region holds. */
  read(region: number): readonly number[];
  write(block: number, value: number): void;
  /** False: it has failed, though the device works. */
  flush(): boolean;
  /** Writes and flushes of the mirror, as in its `stat`. */
  readonly writesEnded?: number;
  readonly readsEnded?: number;
}

/** What a labelled mirror needs of a system beyond that. */
export interface LabelledSystem {
  /** The regions of a disk begin here. */
  readonly dataOffsetBytes: number;
  readonly machineId: string;
  readonly witnessFile: WitnessFile;
  isData(position: number, length: number): boolean;
  /** Of any part of a disk that works. Both return the count of bytes. */
  read(device: BlockDevice, target: Uint8Array, position: number): number;
  write(device: BlockDevice, source: Uint8Array, position: number, isSynchronous: boolean): Promise<number>;
}

export interface System {
  /** The uuids of the device-mapper devices, by name. */
  readonly mapperUuids: ReadonlyMap<string, string>;
  /** Absent: the legs are bare. */
  readonly labelled?: LabelledSystem;
  /** See `MirrorIo`. */
  readonly eventLagMsMax?: number | undefined;
  readonly nodeId: number;
  readonly bootId: string;
  readonly random: Random;
  readonly logDisk: LogDisk;
  /** A block takes up to so long to reach the log device. */
  readonly logWriteMsMax: number;
  /** A write of the daemon takes up to so long to reach a leg. */
  readonly legWriteMsMax: number;
  /** Of a read of several regions by the daemon: it fails though the disk works, as at a weak sector. */
  readonly readErrorChance: number;
  /** Files on a disk that outlives a power cut, by path. */
  readonly files: Map<string, string>;
  readonly devices: ReadonlyMap<string, BlockDevice>;
  /** Numbers of the devices that the mirror's tables hold open. */
  readonly held: readonly string[];
  /** With direct reads, the device for reads: its live table, and the numbers of what it holds open. */
  readonly readDevice: { readonly line: string; readonly held: readonly string[] } | null;
  /** The mirror with its live table; null: there is none. */
  readonly mirror: (MapperDevice & { readonly line: string }) | null;
  /** Writes and flushes that are on their way to this leg, or are in this mirror. */
  writesInFlight(deviceNumber: string): number;
  /** Reads that are on their way to this leg. */
  readsInFlight(deviceNumber: string): number;
  /** A process of the daemon reads a region of the mirror. */
  readMirror(region: number): void;
  /** The legs lie on another mirror of the daemon, so it leaves all copies to the kernel. */
  readonly hasStackedLegs: boolean;
  onLogWritten(block: BlockWrite): void;
  /** A file of {@link files} has got its name. */
  onSaved(path: string): void;
  /** The daemon has failed to read this one region. */
  onUnreadable(device: BlockDevice, region: number): void;
  /** The daemon begins to write to a leg. Call the result for each region, just before it lands. */
  beginCopy(device: BlockDevice): (region: number) => void;
}

/** A process that may run on a {@link System}. */
export interface SystemUser extends TimeOwner {
  readonly dead?: boolean;
  readonly system: System | null;
  readonly io: StoreIo;
  /** Resolves with what `make` makes, in a step of its own. */
  later<T>(make: () => T): Promise<T>;
  dmsetup(args: readonly string[], input: string): Promise<string>;
}

export const LOG_NUMBER = '7:0';
export const MIRROR_NUMBER = '253:0';
export const READS_NUMBER = '253:100';
export const ROUTES_NUMBER = '253:102';

/** One for all: each error of its own would look at the stack. */
export const NO_ENTRY = Object.assign(new Error('ENOENT (simulated)'), { code: 'ENOENT' });

/** The system of the process that runs now; null: it has none. */
export function currentSystem(): System | null {
  return (currentOwner() as SystemUser | null)?.system ?? null;
}

/** The process that runs now. Throws where that has no system. */
export function caller(): SystemUser & { readonly system: System } {
  if (currentSystem() === null) throw new Error('a system call outside of every simulated system');
  return currentOwner() as SystemUser & { readonly system: System };
}

/** The same, where the mirror is labelled. */
export function labelledSystem(): LabelledSystem {
  const { labelled } = caller().system;
  if (labelled === undefined) throw new Error('a system call for labels, and the legs are bare');
  return labelled;
}
