import type { Logger } from '../base/logging.js';
import type { LegCare } from '../cluster-legs/care.js';
import type { SharedStandby } from '../cluster-log/standby.js';
import type { Steered } from '../fencing/gate.js';
import { stopStart } from '../legs/refusal.js';
import type { ImageRead } from '../logs/device-io.js';

interface Founder extends Steered {
  readonly care: LegCare | null;
  readonly standby: SharedStandby | null;
}

/** Looks at the table with which this node founds the log, and stops it if its first leg may be stale. */
export function judgeFounder(
  { uuid, replica, care, standby }: Founder,
  image: Uint8Array,
  logger: Logger,
): NonNullable<ImageRead['judge']> | null {
  if (care === null && standby === null) return null;
  return async (isRead, check) => {
    // A halted table may be older than the record, and is never resumed.
    if (care !== null && replica.mirror === 'suspended') return null;
    const found = isRead ? await check() : null;
    const subject = standby === null ? found : await standby.judge(isRead ? image : null, found);
    const doubt = subject?.doubt;
    if (care !== null && doubt?.rightFirst !== undefined) {
      const { ask, actAlone: act } = care.site;
      await stopStart({ ask, act }, logger, { uuid, why: doubt.reason, rightFirst: doubt.rightFirst });
    }
    return subject;
  };
}
