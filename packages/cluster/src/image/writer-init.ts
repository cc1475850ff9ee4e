import type { LogParameters, SyncMode } from '@dmlog/log';
import { REGION_SIZE_SECTORS_MIN } from '@dmlog/log/internal';
import type { KeptClears } from './unwritten-clears.js';

export interface ImageWriterInit {
  readonly parameters: LogParameters;
  /** Unit of writes, in bytes. */
  readonly blockBytes: number;
  /** Memory that outlives the process for what the image may lack, with what an earlier one left. */
  readonly kept?: KeptClears | null;
}

/** Gives a region count in place of parameters. The image is believed without a check of its mirror. */
export interface PlainImageInit extends Omit<ImageWriterInit, 'parameters'> {
  readonly regionCount: number;
  readonly syncMode: SyncMode;
}

export const parametersOf = ({ regionCount, syncMode }: PlainImageInit): LogParameters => ({
  typeName: 'clustered-disk',
  kind: 'disk',
  clustered: true,
  device: null,
  targetSectors: regionCount * REGION_SIZE_SECTORS_MIN,
  regionSizeSectors: REGION_SIZE_SECTORS_MIN,
  regionCount,
  syncMode,
  argumentText: '',
});
