/** Keeps data off a labelled leg whose log does not know its region as written (rule: a leg knows where it has data). */
import type { LegIo, openLegs } from '@dmlog/block-device/internal';
import type { LabelledLegs } from '../devices/opened-store.js';

/** Called before a leg gets bytes `from..to-1` of the mirror. If it rejects, so does the write. */
type BeforeWrite = (from: number, to: number) => Promise<void> | undefined;

export const guardedLeg = (leg: LegIo, beforeWrite: BeforeWrite): LegIo => ({
  place: leg.place,
  read: (target, position) => leg.read(target, position),
  close: () => leg.close(),
  write: async (data, position) => {
    await beforeWrite(position, position + data.byteLength);
    await leg.write(data, position);
  },
});

/** Like `open`, for the copies of a local mirror. A labelled leg records each region before it gets it. */
export function openRecordingLegs(
  open: typeof openLegs,
  labelled: Pick<LabelledLegs, 'look' | 'recordWrittenOn'> | undefined,
): typeof openLegs {
  if (labelled === undefined) return open;
  const recording = (leg: LegIo): LegIo => {
    let identity: string | null = null;
    return guardedLeg(leg, async (from, to) => {
      identity ??= (await labelled.look(leg.place.deviceNumber)).identity;
      if (identity !== null) await labelled.recordWrittenOn(identity, from, to);
    });
  };
  return async (...args) => (await open(...args)).map(recording);
}
