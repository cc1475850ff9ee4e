import { type EpochStore, legBytesOf, type RawDisk } from '@dmlog/legs/internal';
import { imageBytes, readImageRecord } from '@dmlog/log';
import { firstLog, labelOpenDisk, newId, newMirrorLabel, newTag } from '@dmlog/mirrors/internal';
import { expect, it, onTestFinished } from 'vitest';
import { type LabelledDisks, openLabelledStore } from '../src/devices/labelled-store.js';
import { openEpochStore } from '../src/state/epoch-store.js';
import type { RuntimeRecord } from '../src/state/runtime-record.js';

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

/** A new mirror without a witness. `faults.dead`: the leg whose copy cannot be opened. */
async function openMirror() {
  const faults = { line: LINE as string | null, dead: '' };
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
      openLegs: async () =>
        (await devices.legs()).filter((number) => number !== faults.dead).map((number) => at(number).disk),
      ...{ open: async () => null, openFile: async () => null },
    }),
  };
  const { store, blockBytes } = await openLabelledStore({
    ...{ anchor: '254:0', mirror: label.mirror, disks },
    legs: { flush: (done) => done(null), invalidate: () => {}, close: () => {} },
    findLine: async () => faults.line,
    tableOf: async () => [],
  });
  const read = async () => {
    const image = new Uint8Array(imageBytes(8, blockBytes));
    const error = await new Promise((resolve) => store.readImage(image, resolve));
    return error ?? readImageRecord(image)?.legs;
  };
  onTestFinished(() => store.close());
  return { store, ids, faults, read };
}

// The kernel takes a device off its list before it suspends the mirror. In a cluster that suspend waits for the
// image, and a new writer reads the image at any moment.
it('reads the copies of the log while the mirror is being removed', async () => {
  const { ids, faults, read } = await openMirror();
  expect(await read()).toEqual(ids);
  faults.line = null;
  expect(await read()).toEqual(ids);
});

// The label of the dead leg is still read, as if it died between two reads.
it.each([
  { daemons: ['start'], isTrusted: true },
  { daemons: ['start', 'restored'], isTrusted: true },
  { daemons: ['in use'], isTrusted: false },
  { daemons: ['in use', 'restored'], isTrusted: false },
] as const)(
  'after daemons that met the table as $daemons, one of two copies is trusted: $isTrusted',
  async ({ daemons, isTrusted }) => {
    const { store, ids, faults, read } = await openMirror();
    let text: string | null = null;
    const record: Pick<RuntimeRecord, 'read' | 'write'> = {
      read: () => text,
      write: (value) => {
        text = JSON.stringify(value);
      },
    };
    const epochs = daemons.map((table) => openEpochStore(record, table));
    store.labelled?.keepEpochs?.(epochs.at(-1) as EpochStore);
    faults.dead = '8:0';
    const refusal = { message: expect.stringContaining('no witness shows') };
    expect(await read()).toMatchObject(isTrusted ? ids : refusal);
    faults.dead = '';
    expect(await read()).toEqual(ids);
  },
);
