import type { Legs } from './legs.js';
import type { LogDisk } from './log-disk.js';
import type { VolumeParameters } from './parameters.js';

/**
 * A mirror as all nodes that have it see it: its parts, and the objects that are told what happens to it.
 * `Device` is the mirror on one machine.
 */
export interface Volume<Device> {
  readonly parameters: VolumeParameters;
  /** As its tables are to have it now. */
  readonly regionCount: number;
  /** What is read and written: before a mirror is cut, no more than what is left of it. */
  readonly regionsInUse: number;
  readonly legs: Legs;
  /** Null for core logs. */
  readonly disk: LogDisk | null;
  /** The others go on without this machine. Unless it is fenced, they cannot know of a flush that it fails. */
  readonly isOut: (device: Device) => boolean;
  /** Asked when data sets out to a leg, and told to {@link onWritten}: see `Outcasts`. */
  readonly partingsOf: (device: Device) => number;
  /** Data of a node has reached a leg. */
  readonly onWritten: (device: Device, region: number, partings: number) => void;
  /** A node has written a block of the log device. */
  readonly onImageWritten: (device: Device, offset: number) => void;
  /** Nobody can say what a read here returns: the others have taken the machine for dead. */
  readonly readsAnything: (device: Device, region: number) => boolean;
}
