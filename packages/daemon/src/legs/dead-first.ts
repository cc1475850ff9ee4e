import { type ImageDoubt, type ImageSubject, matchLegs, type RecordedLegs } from '@dmlog/log';
import { within } from '../base/within.js';
import { canRead } from '../device/missing-legs.js';

/** RESUME waits for the probe. A leg that takes longer counts as neither dead nor working. */
const PROBE_MS_MAX = 1000;

/**
 * Finds a first leg that has died unnoticed. Once the table has begun, the other legs count as being copied
 * from it, and the mirror cannot go on with them. Null: the table may begin. Never rejects.
 */
export async function doubtDeadFirst(
  record: RecordedLegs | null,
  { devices = [], boot = null }: ImageSubject,
): Promise<Required<ImageDoubt> | null> {
  const [first, ...others] = devices;
  if (record === null || first === undefined || others.length === 0) return null;
  // Until the next table, the kernel reads from any of the others.
  if (matchLegs(record, devices, boot).some((leg) => leg?.staleSince !== null)) return null;
  const works = ({ deviceNumber, offsetSectors }: typeof first): Promise<boolean | undefined> =>
    within(
      canRead(deviceNumber ?? '', offsetSectors).catch(() => false),
      PROBE_MS_MAX,
    );
  if ((await works(first)) !== false) return null;
  const rightFirst = (await Promise.all(others.map(works))).indexOf(true) + 1;
  const reason = `the first leg, ${first.name || first.deviceNumber}, cannot be read`;
  return rightFirst === 0 ? null : { reason, copies: false, rightFirst, areOthersComplete: true };
}
