/** The permits for tables of labelled mirrors that this process has given out, and that no CTR has spent. */

import { randomBytes } from 'node:crypto';
import type { Dmsetup } from '@dmlog/device-mapper';
import { withPermits } from '@dmlog/device-mapper/internal';

const PERMIT_BYTES = 8;
/** The permits of older daemons have only hexadecimal digits. */
const GUARDS_MARKS = 'm';
/** A load that fails before its CTR leaves its permit behind. The oldest are forgotten. */
const UNSPENT_MAX = 1024;

const unspent = new Set<string>();

export function newPermit(): string {
  const permit = GUARDS_MARKS + randomBytes(PERMIT_BYTES).toString('hex');
  unspent.add(permit);
  const [oldest = ''] = unspent;
  if (unspent.size > UNSPENT_MAX) unspent.delete(oldest);
  return permit;
}

/** Whether the table with this permit has made no write that only the runtime state knows. */
export const guardsMarks = (permit: string | undefined): boolean => permit?.startsWith(GUARDS_MARKS) === true;

/** False if it is unknown, or was spent before. */
export const spendPermit = (permit: string): boolean => unspent.delete(permit);

/** Wraps `run`, so that the tables that the daemon loads carry a permit. */
export const permitted = (run: Dmsetup): Dmsetup => withPermits(run, newPermit);
