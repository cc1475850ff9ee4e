import { type RecordedLeg, readImageRecord, writeImageRecord } from '@dmlog/log';
import { expect, it } from 'vitest';
import type { ImageStore } from '../src/devices/opened-store.js';
import { RecordGuard } from '../src/logs/record-guard.js';
import type { RuntimeRecord } from '../src/state/runtime-record.js';

const leg = (name: string, staleSince: number | null): RecordedLeg => ({
  ...{ identity: name.repeat(32), deviceNumber: null, sequence: null, offsetSectors: 0 },
  ...{ name, staleSince, isNew: false },
});

function imageWith(staleSince: number | null): Uint8Array {
  const image = new Uint8Array(4096);
  const geometry = { targetSectors: 64, regionSizeSectors: 8, regionCount: 8, madeByNosync: false };
  const devices = [leg('a', null), leg('b', staleSince)];
  writeImageRecord(image, { ...geometry, devices, inTable: 2, boot: null });
  return image;
}

it('a daemon that cannot read the log writes the record that its predecessor was writing', () => {
  let text: string | null = null;
  const kept = {
    read: () => text,
    write: (value: object | null) => {
      text = JSON.stringify(value);
    },
  } as RuntimeRecord;
  const written: Uint8Array[] = [];
  const guardOf = (readImage: ImageStore['readImage']): RecordGuard =>
    new RecordGuard({
      // No write is ever heard to end.
      store: { deviceNumber: '7:0', readImage, writeRuns: (image) => void written.push(image), close() {} },
      ...{ isInherited: true, isUnharmed: () => true, kept },
      ...{ allocateBlock: () => new Uint8Array(4096), onFound() {} },
    });

  const first = guardOf((_, done) => done(null));
  first.readImage(imageWith(7), () => {});
  first.writeRuns(imageWith(null), [0, 512], 1, () => {});

  const next = guardOf((_, done) => done(new Error('EIO')));
  const image = new Uint8Array(4096);
  next.readImage(image, () => {});
  next.writeRuns(image, [0, 512], 1, () => {});
  expect(written[1]).toBe(image);
  expect(readImageRecord(image)?.devices.map(({ staleSince }) => staleSince)).toEqual([null, null]);
});
