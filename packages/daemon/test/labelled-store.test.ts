import { legBytesOf, type RawDisk } from '@dmlog/legs/internal';
import { imageBytes, readImageRecord } from '@dmlog/log';
import { firstLog, labelOpenDisk, newId, newMirrorLabel, newTag } from '@dmlog/mirrors/internal';
import { expect, it } from 'vitest';
import { type LabelledDisks, openLabelledStore } from '../src/devices/labelled-store.js';

const LAYOUT = { dataOffsetSectors: 4096, lengthSectors: 64, regionSectors: 8 };
const LINE = '0 64 mirror userspace 5 u disk 254:0 8 labelled 2 8:0 4096 8:16 4096 1 handle_errors';

function memoryDisk(name: string): RawDisk {
  const media = new Uint8Array(legBytesOf(LAYOUT));
  return {
    name,
    read: async (target, at) => target.set(media.subarray(at, at + target.length)),
    write: async (source, at) => media.set(source, at),
    close: async () => {},
  };
}

// The kernel takes a device off its list before it suspends the mirror. In a cluster that suspend waits for the
// image, and a new writer reads the image at any moment.
it('reads the copies of the log while the mirror is being removed', async () => {
  const legs = ['8:0', '8:16'].map((name) => ({ name, identity: newId(), disk: memoryDisk(name) }));
  const ids = legs.map(({ identity }) => identity);
  const label = newMirrorLabel('m', LAYOUT, ids, { witnessDevice: null, cluster: null });
  for (const { disk, identity } of legs)
    await labelOpenDisk(disk, 4160, { ...label, leg: identity }, firstLog(LAYOUT, legs, 'empty'));
  const at = (number: string) => legs.find(({ name }) => name === number) as (typeof legs)[number];
  const disks: LabelledDisks = {
    finder: {
      probe: async (deviceNumber) => ({ ...at(deviceNumber), deviceNumber, sequence: 1, isStandIn: false }),
      read: async (number) => ({ ...label, leg: at(number).identity }),
      find: async () => null,
      labelOf: (leg) => ({ ...label, leg }),
    },
    access: (mirror, devices) => ({
      ...{ mirror, machine: newId(), newTag, allocate: (bytes) => new Uint8Array(bytes) },
      openLegs: async () => (await devices.legs()).map((number) => at(number).disk),
      ...{ open: async () => null, openFile: async () => null },
    }),
  };
  let line: string | null = LINE;
  const { store, blockBytes } = await openLabelledStore({
    ...{ anchor: '254:0', mirror: label.mirror, disks },
    legs: { flush: (done) => done(null), invalidate: () => {}, close: () => {} },
    findLine: async () => line,
    tableOf: async () => [],
  });
  const read = async () => {
    const image = new Uint8Array(imageBytes(8, blockBytes));
    const error = await new Promise((resolve) => store.readImage(image, resolve));
    return error ?? readImageRecord(image)?.legs;
  };
  expect(await read()).toEqual(ids);
  line = null;
  expect(await read()).toEqual(ids);
  store.close();
});
