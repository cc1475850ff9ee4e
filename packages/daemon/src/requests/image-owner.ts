import { CoreLog, type LogRegistry } from '@dmlog/log';
import type { Served } from './served.js';

/** Which log owns the image when a log is resumed. */
export const ImageVerdict = {
  /** The resumed log owns the image. */
  OURS: 0,
  /**
   * Another table's log owns the image. The resumed log belongs to a table that is not in use yet, or not any
   * more, and must leave the image alone.
   */
  OTHER_TABLE: 1,
  /** The image is not free yet: a write of the other log is under way. The kernel is to ask again. */
  LATER: 2,
} as const;
export type ImageVerdict = (typeof ImageVerdict)[keyof typeof ImageVerdict];

/**
 * Decides which log may write the image when a log is resumed.
 *
 * Two tables of one uuid share a log device, and the kernel suspends one before it resumes the other. But it
 * does not repeat a POSTSUSPEND that finds no daemon, so a restarted daemon may take both logs for live. The
 * log that was resumed later owns the image then, because a table that was replaced is never resumed again.
 *
 * RESUME alone does not prove a reload. A table that is only loaded asks for the sync count (wakeup_mirrord()
 * at the end of mirror_ctr()). If no daemon receives that, the kernel reconnects and resumes its log, while
 * the other table is in use. But a loaded table never sends a request about regions. So, if another log seems
 * live, a first RESUME counts only when its log `isUsed`: it has got such a request. The kernel gets the
 * answer that the log is unknown, and resumes it once more.
 */
export function settleImage(logs: LogRegistry<Served>, resumed: Served, isUsed: boolean): ImageVerdict {
  const isFirst = resumed.log.state === 'constructed';
  if (!isFirst && resumed.log.state !== 'suspended') return ImageVerdict.OURS;
  for (const [, other] of logs.entries()) {
    if (other.imageKeeper === resumed.imageKeeper || other.device !== resumed.device) continue;
    // A replaced table reconnects for its last FLUSH, while the next one reads the image. Clustered logs take turns
    // in their group. After a restart the next log is `constructed` again, though the image may have its record.
    const isBeginning = other.log.state === 'resuming' && !other.parameters.clustered;
    const mayHaveBegun = other.log.state === 'constructed' && !isUsed && !other.parameters.clustered;
    if (!isFirst && (isBeginning || mayHaveBegun)) return ImageVerdict.OTHER_TABLE;
    // Both tables may reconnect at once. The other log then counts as live, and gives way only after its read.
    if (isBeginning && (resumed.hasReconnected === true || hasLostState(resumed)))
      return isUsed ? ImageVerdict.LATER : ImageVerdict.OTHER_TABLE;
    if (other.log.state !== 'live') continue;
    if (!isFirst || !isUsed) return ImageVerdict.OTHER_TABLE;
    if (!other.giveUpImage()) return ImageVerdict.LATER;
    if (!hasLostState(resumed) || hasLostState(other)) continue;
    // A table that was loaded after the loss is the later one. It has yet to be resumed, and must read the image then.
    other.discard();
    logs.remove(other.name);
  }
  return ImageVerdict.OURS;
}

const hasLostState = ({ log }: Served): boolean => log instanceof CoreLog && log.hasLostState;

/**
 * As {@link settleImage}, for two tables of a local mirror that share no log device. True: this RESUME may be of a table
 * that is only loaded. Its log would take the failover of the legs from the live one.
 */
export function mayBeOnlyLoaded(logs: LogRegistry<Served>, resumed: Served, isUsed: boolean): boolean {
  if (isUsed || resumed.hasReconnected !== true || resumed.log.state !== 'constructed') return false;
  return logs.withUuid(resumed.name.uuid).some(({ log }) => log.state === 'live');
}
