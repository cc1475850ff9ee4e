/** Checks that an opened device can take the image of a log. */

import { imageBytes, judgeHeader, type LogParameters, readHeader } from '@dmlog/log';
import { Errno } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { type OpenedStore, RefusedError } from '../devices/opened-store.js';

/**
 * Refuses an image of another format, which the log would overwrite. A read error is left to RESUME: the log
 * then starts out of sync.
 */
export async function refuseForeignImage(
  parameters: LogParameters,
  opened: OpenedStore,
  { allocateImage, logger }: { allocateImage: (bytes: number) => Uint8Array; logger: Logger },
): Promise<void> {
  const head = allocateImage(opened.logicalBlockBytes);
  const error = await new Promise<Error | null>((resolve) => opened.store.readImage(head, resolve));
  if (error !== null) return;
  const verdict = judgeHeader(readHeader(head));
  if (verdict.kind === 'refused')
    throw new RefusedError(`${parameters.device}: ${verdict.reason}`, Errno.EINVAL);
  if (verdict.kind === 'blank') {
    logger.info({ device: parameters.device }, 'no log image on the device yet: a new one will be made');
  }
}

/** Larger blocks suit the device better, but the last one must not reach past its end. */
export function blockBytesFor({ regionCount }: LogParameters, opened: OpenedStore): number {
  const fits = imageBytes(regionCount, opened.blockBytes) <= opened.sizeBytes;
  return fits ? opened.blockBytes : opened.logicalBlockBytes;
}
