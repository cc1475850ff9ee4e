import type { LegIo, openLegs } from '@dmlog/block-device/internal';
import type { LabelledLegs } from '../devices/opened-store.js';

type Labels = Pick<LabelledLegs, 'look' | 'recordWrittenOn'>;

/**
 * Like `open`, for the copies of a local mirror. A labelled leg records a region as written before it gets its data
 * (rule: a leg knows where it has data). If it cannot, the write fails.
 */
export function openRecordingLegs(open: typeof openLegs, labels: Labels | undefined): typeof openLegs {
  if (labels === undefined) return open;
  return async (...args) => (await open(...args)).map((leg) => recordingLeg(leg, labels));
}

function recordingLeg(leg: LegIo, labels: Labels): LegIo {
  let identity: string | null = null;
  return {
    place: leg.place,
    read: (target, position) => leg.read(target, position),
    close: () => leg.close(),
    write: async (data, position) => {
      identity ??= (await labels.look(leg.place.deviceNumber)).identity;
      if (identity !== null) await labels.recordWrittenOn(identity, position, position + data.byteLength);
      await leg.write(data, position);
    },
  };
}
