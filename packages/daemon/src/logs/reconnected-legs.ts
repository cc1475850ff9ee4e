/** The legs of a bare mirror whose kernel has reconnected. Its table is in use, and is about to be reloaded. */

import type { DiskLog } from '@dmlog/log';
import { distrustReason } from '@dmlog/log/internal';
import type { ImageRead } from './device-io.js';

/**
 * No daemon may have seen this table's RESUME, so a leg can be new. Nothing is in sync then. The record stays
 * as it is, and a wrong first leg is left to the reload.
 */
export function reconnectCheck({ image, parameters }: DiskLog): Pick<ImageRead, 'subjectOf' | 'judge'> {
  return {
    subjectOf: () => ({ ...parameters, syncMode: 'default' }),
    judge: async (_, check) => {
      const subject = await check();
      if (subject === null || subject.doubt?.copies === false) return null;
      const reason = distrustReason(image, parameters, subject);
      return reason === null ? null : { legs: subject.legs, doubt: { reason, copies: true } };
    },
  };
}
