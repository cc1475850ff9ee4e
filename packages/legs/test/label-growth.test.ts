import { isCleanIn } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import { firstContent } from '../src/labels/copy-content.js';
import { labelOn, type RawDisk, writeFirstLabel } from '../src/labels/labelled-disk.js';
import { isLayout, layoutFor, sectorsMaxOf } from '../src/labels/layout.js';
import { LogCopies } from '../src/labels/log-copies.js';
import { LEGS, twoLegLabel } from './two-leg-label.js';

/** Its third region is partial. */
const LAYOUT = { dataOffsetSectors: 4096, lengthSectors: 40, regionSectors: 16 };
/** The log then has three blocks. */
const REGIONS = 60_003;
const SECTORS = 16 * REGIONS;
const DATA_AT = 2 << 20;
const LABEL = twoLegLabel(LAYOUT);

const allocate = (bytes: number): Uint8Array => new Uint8Array(bytes);

/** Two legs with leftovers behind their log. The second has some in its new space too. */
async function newMirror(state: 'empty' | 'full') {
  const power = { writesLeft: Number.POSITIVE_INFINITY };
  const disks = LEGS.map((name, leftover): RawDisk => {
    const head = allocate(DATA_AT).fill(0x5a, 1 << 20);
    return {
      name,
      read: async (target, at) =>
        void (at < DATA_AT ? target.set(head.subarray(at, at + target.length)) : target.fill(leftover)),
      write: async (source, at) => {
        if (power.writesLeft-- <= 0) throw new Error('the power is cut');
        head.set(source, at);
      },
      close: async () => {},
    };
  });
  const named = LEGS.map((identity) => ({ identity, name: '' }));
  for (const disk of disks) {
    for (const { bytes, position } of firstContent(LAYOUT, named, { state, now: 1 }, allocate).pieces)
      await disk.write(bytes, position);
    await writeFirstLabel(disk, { ...LABEL, leg: disk.name }, allocate);
  }
  let tags = 0;
  const open = (present = disks): LogCopies =>
    new LogCopies({
      ...{
        mirror: LABEL.mirror,
        machine: 'c'.repeat(32),
        allocate,
        newTag: () => `${++tags}`.padStart(16, '0'),
      },
      openLegs: async () => present,
      open: async (id) => present.find(({ name }) => name === id) ?? null,
      openFile: async () => null,
    });
  return { disks, power, open };
}

async function summaryOf(copies: LogCopies) {
  const { image, record, isLengthAgreed } = await copies.read();
  const regions = Array.from({ length: record.regionCount }, (_, region) => region);
  const dirty = regions.filter((region) => !isCleanIn(image, region));
  return { sectors: record.targetSectors, dirty, written: copies.written?.count, isLengthAgreed };
}

it.each([
  ['empty', [], 0],
  ['full', [2], 3],
] as const)(
  'a log that is %s grows by clean regions that were never written',
  async (state, dirty, written) => {
    const { open } = await newMirror(state);
    await open().growTo(SECTORS);
    expect(await summaryOf(open())).toEqual({ sectors: SECTORS, dirty, written, isLengthAgreed: true });
    expect((await open().read()).image[BITMAP_OFFSET + (REGIONS >>> 3)]).toBe(0b111);
  },
);

it('after a power cut at any write, each leg has one of the two lengths, and the growth can be repeated', async () => {
  const lengths = new Set<number>();
  for (let writes = 0; writes < 16; writes++) {
    const { open, power, disks } = await newMirror('empty');
    power.writesLeft = writes;
    await open()
      .growTo(SECTORS)
      .catch(() => {});
    power.writesLeft = Number.POSITIVE_INFINITY;
    for (const disk of disks) {
      const { sectors, dirty, written } = await summaryOf(open([disk]));
      expect([dirty, written]).toEqual([[], 0]);
      lengths.add(sectors);
    }
    const again = open();
    await again.growTo(SECTORS);
    await again.beginEpoch({});
    expect(await summaryOf(open())).toEqual({
      sectors: SECTORS,
      dirty: [],
      written: 0,
      isLengthAgreed: true,
    });
  }
  expect([...lengths]).toEqual([LAYOUT.lengthSectors, SECTORS]);
});

it('only a leg with leftovers in its new space is labelled as used', async () => {
  const { open, disks } = await newMirror('empty');
  await open().growTo(SECTORS);
  expect(await Promise.all(disks.map((disk) => labelOn(disk, allocate)))).toMatchObject([
    { label: { lengthSectors: SECTORS, hasOldData: false } },
    { label: { lengthSectors: SECTORS, hasOldData: true } },
  ]);
});

it.each([32, 2 ** 40])('a log refuses a table of %d sectors', async (sectors) => {
  const { open } = await newMirror('empty');
  await expect(open().growTo(sectors)).rejects.toThrow('cannot serve');
  expect((await summaryOf(open())).sectors).toBe(LAYOUT.lengthSectors);
});

it.each([16 << 20, 2 ** 40, 12 * 2 ** 40])(
  'a mirror on disks of %d bytes can grow fourfold, and to 5 TiB',
  (bytes) => {
    const layout = layoutFor(bytes);
    const most = sectorsMaxOf(layout, Number.POSITIVE_INFINITY);
    expect(sectorsMaxOf(layout, bytes)).toBe(layout.lengthSectors);
    expect(most).toBeGreaterThanOrEqual(Math.max(4 * layout.lengthSectors, 5 * 2 ** 31));
    expect([most, most + 2048].map((lengthSectors) => isLayout({ ...layout, lengthSectors }))).toEqual([
      true,
      false,
    ]);
  },
);
