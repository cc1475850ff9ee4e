/**
 * Whether two devices hold the same mirror. An id does not prove that: an enclosure gives the WWID of a slot
 * to whatever disk is in it, and two iSCSI servers may use the same one.
 */

import type { Content, Signature } from '@dmlog/block-device';
import { isUnknownContent } from '@dmlog/block-device/internal';
import type { ProbedDevice } from '../devices/block-device.js';
import type { Sample } from '../devices/leg-samples.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { recordOn } from './known-legs.js';

/**
 * How a leg compares with a reference leg.
 * - `copy`: it holds the same data.
 * - `blank`, `reference-blank`: that device has nothing where the other one has data.
 * - `other`: both hold data, and not the same.
 * - `unknown`: the comparison is inconclusive.
 */
export type LegComparison = 'copy' | 'blank' | 'reference-blank' | 'other' | 'unknown';

const BLOCK_BYTES = 4096;

export const contentOn = (device: ProbedDevice | null | undefined): Content =>
  typeof device?.content === 'object' ? device.content : { isLog: false, signatures: [] };
export const signaturesOf = (device: ProbedDevice | null | undefined): readonly Signature[] =>
  contentOn(device).signatures;

/** Content that could not be examined, as for a bad sector, is no sign that two legs differ. */
export const showsSignature = (device: ProbedDevice): boolean =>
  !signaturesOf(device).every(isUnknownContent);

/** A signature without an id proves nothing by itself: then both ends of the devices have to be equal. */
export function haveSameSignature(one: ProbedDevice, other: ProbedDevice): boolean {
  const [own, others] = [contentOn(one), contentOn(other)];
  const kinds = ({ signatures }: Content): string => signatures.map(({ what, id }) => what + id).join();
  if (own.signatures.length > 0 && own.digest !== undefined && own.digest === others.digest)
    return kinds(own) === kinds(others);
  return own.signatures.some(
    ({ what, id }) => id !== '' && others.signatures.some((its) => its.what === what && its.id === id),
  );
}

/** Compares signatures. If they prove no copy, compares data in regions that the log calls clean. */
export async function compareLeg(
  reference: ProbedDevice,
  leg: ProbedDevice,
  log: ProbedDevice | null,
  { sampleLegs }: Pick<MirrorEnvironment, 'sampleLegs'>,
): Promise<LegComparison> {
  if (haveSameSignature(reference, leg)) return 'copy';
  const record = recordOn(log);
  if (log === null || record === null || sampleLegs === undefined) return 'unknown';
  const mayBeRecorded = ({ leg: its, content }: ProbedDevice): boolean =>
    typeof content === 'object' &&
    (its?.identity == null || record.legs.includes(null) || record.legs.includes(its.identity));
  if (!mayBeRecorded(reference) || !mayBeRecorded(leg)) return 'unknown';
  const samples = await sampleLegs(log.number, record, reference.number, leg.number);
  const [hasOwn, hasOther] = [reference, leg].map(showsSignature);
  if (record.madeByNosync) {
    // Such legs differ wherever nothing was written. A signature was written.
    if (!samples.some(({ region }) => region === 0) || hasOwn === hasOther) return 'unknown';
    return hasOwn ? 'blank' : 'reference-blank';
  }
  const found = judgeSamples(samples);
  return (found === 'blank' && hasOther) || (found === 'reference-blank' && hasOwn) ? 'other' : found;
}

/**
 * Whether the device has the id of a missing leg, but fails the daemons' check of a returning leg. An old
 * copy of the mirror has the right signature, and would get only the dirty regions.
 *
 * @param source a leg that has all data.
 */
export async function hasLegIdOnly(
  source: ProbedDevice,
  device: ProbedDevice,
  log: ProbedDevice | null,
  { whyNotLeg }: Pick<MirrorEnvironment, 'whyNotLeg'>,
): Promise<boolean> {
  const record = recordOn(log);
  const [own, other] = [device, source].map(({ leg }) =>
    leg?.identity == null ? -1 : (record?.legs.indexOf(leg.identity) ?? -1),
  ) as [number, number];
  if (record === null || log === null || whyNotLeg === undefined || own < record.inTable) return false;
  const placeOf = ({ number }: ProbedDevice, index: number) => ({
    deviceNumber: number,
    offsetSectors: record.devices[index]?.offsetSectors ?? 0,
  });
  const places = { candidate: placeOf(device, own), source: placeOf(source, other) };
  // A disk that cannot be compared is not known to hold the data.
  return whyNotLeg({ ...places, sectors: record.targetSectors, logDevice: log.number }).then(
    (why) => why !== null,
    () => true,
  );
}

/**
 * Real legs differ in a few blocks: by decay, by pages that changed while they were written, and by discarded
 * space, which reads as zeros on some disks. So the majority of the blocks with data decides.
 */
export function judgeSamples(samples: readonly Sample[]): LegComparison {
  const count = { equal: 0, different: 0, onlyReference: 0, onlyLeg: 0 };
  const zeros = Buffer.alloc(BLOCK_BYTES);
  const hasData = (block: Uint8Array): boolean =>
    Buffer.compare(block, zeros.subarray(0, block.length)) !== 0;
  for (const sample of samples) {
    for (let at = 0; at < sample.reference.length; at += BLOCK_BYTES) {
      const own = sample.reference.subarray(at, at + BLOCK_BYTES);
      const other = sample.leg.subarray(at, at + BLOCK_BYTES);
      if (hasData(own) && hasData(other)) count[Buffer.compare(own, other) === 0 ? 'equal' : 'different']++;
      else if (hasData(own)) count.onlyReference++;
      else if (hasData(other)) count.onlyLeg++;
    }
  }
  if (count.different > count.equal) return 'other';
  if (count.equal > 0) return 'copy';
  if (count.onlyReference > 0) return count.onlyLeg > 0 ? 'other' : 'blank';
  return count.onlyLeg > 0 ? 'reference-blank' : 'unknown';
}
