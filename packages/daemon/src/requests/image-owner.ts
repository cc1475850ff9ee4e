import type { LogRegistry } from '@dmlog/log';
import type { Served } from './served.js';

/** Whose image it is when a log is resumed. */
export const ImageVerdict = {
  /** The resumed log's. */
  OURS: 0,
  /**
   * Another table's log owns the image. The resumed log belongs to a table that is not in use yet, or not any
   * more, and must leave the image alone.
   */
  ANOTHERS: 1,
  /** The image is not free yet: a write of the other log is under way. The kernel is to ask again. */
  LATER: 2,
} as const;
export type ImageVerdict = (typeof ImageVerdict)[keyof typeof ImageVerdict];

/**
 * Decides which log may write the image when a log is resumed.
 *
 * Two tables of one uuid share a log device, and the kernel suspends one before it resumes the other. But it
 * does not repeat a POSTSUSPEND that finds no daemon, so a restarted daemon may take both logs for live. The
 * log that was resumed later is right then, because a table that was exchanged is never resumed again.
 *
 * RESUME alone does not tell that the tables were exchanged. A table that is only loaded asks for the sync
 * count (wakeup_mirrord() at the end of mirror_ctr()). If no daemon hears that, the kernel reconnects and
 * resumes its log, while the other table is in use. But a loaded table never asks of regions. So, if another
 * log seems live, a first RESUME counts only when its log `isUsed`: it was asked of regions. The kernel is
 * told that the log is unknown, and resumes it once more.
 */
export function settleImage(logs: LogRegistry<Served>, resumed: Served, isUsed: boolean): ImageVerdict {
  const isFirst = resumed.log.state === 'constructed';
  if (!isFirst && resumed.log.state !== 'suspended') return ImageVerdict.OURS;
  for (const [, other] of logs.entries()) {
    if (
      other.imageKeeper === resumed.imageKeeper ||
      other.device !== resumed.device ||
      other.log.state !== 'live'
    )
      continue;
    if (!isFirst || !isUsed) return ImageVerdict.ANOTHERS;
    if (!other.giveUpImage()) return ImageVerdict.LATER;
  }
  return ImageVerdict.OURS;
}
