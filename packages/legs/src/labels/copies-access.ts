import type { LogContent } from './copy-content.js';
import type { Label } from './label.js';
import type { RawDisk } from './labelled-disk.js';
import type { WitnessAccess } from './witnesses.js';

/** The machine on which the copies are used. What it opens, `LogCopies` closes. */
export interface CopiesAccess extends WitnessAccess {
  /** The disks to begin with. */
  openLegs(): Promise<RawDisk[]>;
  /** The labels of the mirror on any disk, for a node that can read no leg of its table. Never rejects. */
  findLabels?(): Promise<readonly Label[]>;
  /** No other node knows the epoch. If this one does not, the absent legs or a witness have to show it. */
  isAlone?(): boolean;
  /** The table has a device whose label was never read. The record may take it for a leg that has a copy. */
  hasUnnamedLeg?(): boolean;
  /** Every leg may hold other data, even if it looked blank when it was labelled. */
  readonly assumesUsed?: boolean;
  /** Random, and hexadecimal. */
  newTag(): string;
  /** Reads a copy. Default: as a leg has it. */
  contentOn?(disk: RawDisk, label: Label): Promise<LogContent>;
  /** The disks that are to have a copy. Default: the legs that the record has in the table. */
  wanted?(label: Label): readonly string[];
  /** The record wants this leg, and its copy is out. */
  onFailed?(leg: string, error: unknown): void;
  /**
   * Such legs were not prepared for a first write. None: no source could be read. Called each time, before any copy
   * calls the region written.
   */
  onUnprepared?(legs: readonly string[], regions: readonly number[]): void;
}

/** False for a command that starts a mirror. It has checked the witness itself, and may overrule it. */
export const isInUse = ({ onFailed }: CopiesAccess): boolean => onFailed !== undefined;
