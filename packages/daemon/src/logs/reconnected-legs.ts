/** The legs of a disk log whose kernel has reconnected. Its table is in use, and is about to be reloaded. */

import type { DiskLog } from '@dmlog/log';
import { distrustReason, type ImageSubject } from '@dmlog/log/internal';
import type { LabelledLegs } from '../devices/opened-store.js';
import type { ImageRead } from './device-io.js';

/**
 * No daemon may have seen this table's RESUME, so a leg can be new. Nothing is in sync then. The record stays
 * as it is, and a wrong first leg is left to the reload. Labelled tables are checked before they are loaded.
 */
export function reconnectCheck({ image, parameters }: DiskLog): Pick<ImageRead, 'subjectOf' | 'judge'> {
  if (parameters.labelled === true) return {};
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

/** The kernel is about to write dirty regions to one leg. No other labelled leg may start alone after that. */
export function reconnectedSubject({ needsTable }: DiskLog, labelled?: LabelledLegs): ImageSubject | null {
  if (needsTable !== 'reconnected' || labelled === undefined) return null;
  const now = Math.floor(Date.now() / 1000);
  return { legs: [], doubt: null, recordsResync: true, hasAllMarks: labelled.hasDurableMarks === true, now };
}
