import { isCleanIn, type RecordedLeg, writeImageRecord } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import type { CopiesAccess } from '../src/labels/copies-access.js';
import { firstContent } from '../src/labels/copy-content.js';
import { covers, doubtOf, nextEpoch } from '../src/labels/epochs.js';
import type { Label } from '../src/labels/label.js';
import { type RawDisk, writeFirstLabel } from '../src/labels/labelled-disk.js';
import { IMAGE_AT, legBytesOf, writtenAtOf } from '../src/labels/layout.js';
import { LogCopies } from '../src/labels/log-copies.js';
import { recordForStart, repluggedLegs } from '../src/labels/start.js';
import { LEGS, twoLegLabel } from './two-leg-label.js';

const LAYOUT = { dataOffsetSectors: 4096, lengthSectors: 64, regionSectors: 8 };
const LABEL = twoLegLabel(LAYOUT);

const allocate = (bytes: number): Uint8Array => new Uint8Array(bytes);

const ALL_DIRTY = allocate(0);

async function newLeg(leg: string, label = LABEL): Promise<RawDisk> {
  const media = allocate(legBytesOf(LAYOUT));
  const disk: RawDisk = {
    name: leg,
    read: async (target, at) => target.set(media.subarray(at, at + target.length)),
    write: async (source, at) => media.set(source, at),
    close: async () => {},
  };
  const named = LEGS.map((identity) => ({ identity, name: '' }));
  for (const { bytes, position } of firstContent(LAYOUT, named, { state: 'empty', now: 1 }, allocate).pieces)
    await disk.write(bytes, position);
  await writeFirstLabel(disk, { ...label, leg }, allocate);
  return disk;
}

async function newCopies(known?: Label, site: Partial<CopiesAccess> = {}): Promise<LogCopies> {
  const disks = await Promise.all(LEGS.map((leg) => newLeg(leg)));
  return new LogCopies(
    {
      ...{ mirror: LABEL.mirror, machine: 'c'.repeat(32), allocate, newTag: () => '1'.repeat(16) },
      ...{ openLegs: async () => disks, open: async () => null, openFile: async () => null },
      ...site,
    },
    known,
  );
}

/** Writes the clean bits of all eight regions. */
async function writeBits(copies: LogCopies, clean: number, earlier?: Uint8Array): Promise<void> {
  const image = (earlier ?? (await copies.read()).image).slice();
  image[BITMAP_OFFSET] = clean;
  await copies.write(image, [0, image.byteLength], 1);
}

it('a log that could not be read leaves all regions dirty, and the first leg of its table complete', async () => {
  const copies = await newCopies();
  await copies.writeWithoutRecord(ALL_DIRTY, LEGS[1] as string, 7);
  const { image, record } = await copies.read();
  expect(record.devices.map(({ staleSince }) => staleSince)).toEqual([7, null]);
  expect([0, 7].map((region) => isCleanIn(image, region))).toEqual([false, false]);
});

it("such a log with an earlier daemon's state adds only its own marks, and cleans nothing", async () => {
  const copies = await newCopies();
  const own = (await copies.read()).image.slice();
  for (const clean of [0xfe, 0xfd]) {
    own[BITMAP_OFFSET] = clean;
    await copies.writeWithoutRecord(own, LEGS[0] as string, 7);
  }
  expect([(await copies.read()).image[BITMAP_OFFSET], copies.written?.count]).toEqual([0xfc, 2]);
});

it('such a log never makes the last complete leg stale', async () => {
  const copies = await newCopies();
  await copies.writeWithoutRecord(ALL_DIRTY, LEGS[1] as string, 7);
  await expect(copies.writeWithoutRecord(ALL_DIRTY, LEGS[0] as string, 8)).rejects.toThrow('stale');
});

it('begins no epoch on legs that are behind a label that was seen before', async () => {
  const copies = await newCopies({ ...LABEL, epoch: 2, settled: 2, tags: ['2'.repeat(16), ...LABEL.tags] });
  await expect(copies.beginEpoch({ owner: null })).rejects.toThrow('outdated');
});

it('trusts no legs that are behind the epoch of an earlier process', async () => {
  const copies = await newCopies();
  copies.known.store = { reached: { epoch: 2, settled: 2, tags: ['2'.repeat(16)] }, keep: () => {} };
  await expect(copies.read()).rejects.toThrow('outdated');
});

it('does not go back to a leg that has left, if the write that settled its epoch has failed', async () => {
  const [a, b] = (await Promise.all(LEGS.map((leg) => newLeg(leg)))) as [RawDisk, RawDisk];
  let writes = 0;
  const failing: RawDisk = {
    ...a,
    write: async (source, at) => {
      await a.write(source, at);
      if (++writes === 2) throw new Error('the write has reached the disk, and its answer is lost');
    },
  };
  let disks = [failing];
  const copies = await newCopies(undefined, { openLegs: async () => disks });
  await expect(copies.beginEpoch({ owner: null })).rejects.toThrow('no leg takes a copy');
  disks = [b];
  await expect(copies.read()).rejects.toThrow('outdated');
});

it('reads the log of a cluster from other disks, if no leg of the table can be read', async () => {
  const label = { ...LABEL, isClustered: true };
  const copies = await newCopies(undefined, {
    openLegs: async () => [],
    findLabels: async () => [label],
    open: (id) => newLeg(id, label),
  });
  expect((await copies.read()).record.legs).toEqual(LEGS);
});

it('names a failed file as its witness again only when that can be opened', async () => {
  let file: RawDisk | null = null;
  const copies = await newCopies(undefined, { openFile: async () => file, onFailed: () => {} });
  const { epoch } = await copies.beginEpoch({});
  expect(await copies.beginEpoch({})).toMatchObject({ epoch: epoch + 1, witness: null });
  file = await newLeg('c'.repeat(32));
  const { image } = await copies.read();
  await copies.write(image, [0, image.byteLength], 1);
  expect((await copies.read()).label.witness).toBe('c'.repeat(32));
});

it('lets no leg leave that still trusts the file of another machine', async () => {
  const moved = { ...LABEL, witness: 'd'.repeat(32) };
  const [good, dying] = (await Promise.all(LEGS.map((leg) => newLeg(leg, moved)))) as [RawDisk, RawDisk];
  const file = await newLeg('c'.repeat(32));
  const copies = await newCopies(undefined, {
    openLegs: async () => [good, { ...dying, write: () => Promise.reject(new Error('pulled')) }],
    openFile: async () => file,
  });
  await expect(copies.beginEpoch({})).rejects.toThrow('the file of the witness cannot be written');
  const { legs } = await copies.beginEpoch({ isForced: true });
  expect(legs.map(({ state }) => state)).toEqual(['member', 'out']);
});

it('knows the written regions during a read, and not after one that has failed', async () => {
  const seen: (number | undefined)[] = [];
  let disks = await Promise.all(LEGS.map((leg) => newLeg(leg)));
  const openLegs = async (): Promise<RawDisk[]> => {
    seen.push(copies.written?.count);
    return disks;
  };
  const copies: LogCopies = await newCopies(undefined, { openLegs });
  await writeBits(copies, 0xfe);
  disks = [];
  await expect(copies.read()).rejects.toThrow('no leg has a label');
  expect([...seen, copies.written]).toEqual([undefined, 1, null]);
});

it('a leg that has left records the regions that it is about to get', async () => {
  const [stays, left] = (await Promise.all(LEGS.map((leg) => newLeg(leg)))) as [RawDisk, RawDisk];
  let found: RawDisk | null = null;
  const copies = await newCopies(undefined, { openLegs: async () => [stays], open: async () => found });
  await copies.beginEpoch({});
  const regionBytes = LAYOUT.regionSectors * 512;
  const record = () => copies.recordWrittenOn(left.name, 2 * regionBytes + 1, 4 * regionBytes);
  await expect(record()).rejects.toThrow('its label cannot be read');
  found = left;
  const check = () => copies.requireWrittenOn(left.name, 3 * regionBytes, 4 * regionBytes);
  await expect(check()).rejects.toThrow('its copy of the log is outdated');
  await record();
  await check();
  const alone = await newCopies(undefined, { openLegs: async () => [left] });
  await alone.read();
  expect(alone.written?.bytes[0]).toBe(0b1100);
});

it('a daemon that knows no epoch reads the member that its table lacks', async () => {
  const [inTable, outside] = (await Promise.all(LEGS.map((leg) => newLeg(leg)))) as [RawDisk, RawDisk];
  const site = { openLegs: async () => [inTable], onFailed: () => {}, isAlone: () => true };
  const readWith = async (found: RawDisk | null) =>
    (await newCopies(undefined, { ...site, open: async () => found })).read();
  expect((await readWith(outside)).present).toEqual([inTable.name]);
  await expect(readWith(null)).rejects.toThrow('a leg is missing or newer');
  await (await newCopies(undefined, { openLegs: async () => [outside] })).beginEpoch({});
  await expect(readWith(outside)).rejects.toThrow('a leg is missing or newer');
});

it('does not record the only leg with a copy as stale', async () => {
  const disk = await newLeg(LEGS[0] as string);
  const copies = await newCopies(undefined, { openLegs: async () => [disk], onFailed: () => {} });
  await copies.beginEpoch({});
  const { image, record } = await copies.read();
  const next = image.slice();
  const devices = record.devices.map((leg, i) => (i === 0 ? { ...leg, staleSince: 7 } : leg));
  writeImageRecord(next, { ...record, devices });
  await expect(copies.write(next, [0, next.byteLength], 1)).rejects.toThrow('no leg takes a copy');
  expect((await copies.findLog()).sources.map(({ identity }) => identity)).toEqual([LEGS[0]]);
});

it.for([
  [false, 0],
  [true, 8],
] as const)(
  'copies that may be outdated (%s) begin an epoch with %i regions written',
  async ([mayBeOutdated, count]) => {
    const copies = await newCopies();
    await copies.beginEpoch({ isForced: true, mayBeOutdated });
    const { image } = await copies.read();
    expect([copies.written?.count, isCleanIn(image, 7)]).toEqual([count, !mayBeOutdated]);
  },
);

it('a forced start doubts only the written regions of legs whose daemon has guarded first writes', async () => {
  const copies = await newCopies();
  await copies.beginEpoch({ guardsFirstWrites: true });
  for (const clean of [0xfe, 0xff]) await writeBits(copies, clean);
  await copies.beginEpoch({ isForced: true, mayBeOutdated: true, guardsFirstWrites: false });
  expect([(await copies.read()).image[BITMAP_OFFSET], copies.written?.count]).toEqual([0xfe, 1]);
  await copies.beginEpoch({ isForced: true, mayBeOutdated: true });
  expect(copies.written?.count, 'after an older daemon').toBe(8);
});

it('the log is ahead of a leg from the first region that its copy misses until it has a copy again', async () => {
  const [sound, weak] = (await Promise.all(LEGS.map((leg) => newLeg(leg)))) as [RawDisk, RawDisk];
  let works = true;
  const write: RawDisk['write'] = (...args) =>
    works ? weak.write(...args) : Promise.reject(new Error('EIO'));
  const open = async () => ({ ...weak, write });
  const copies = await newCopies(undefined, { openLegs: async () => [sound, await open()], open });
  const { image } = await copies.read();
  const isAheadAfter = (clean: number) => writeBits(copies, clean, image).then(() => copies.isAheadOfLeg);
  expect(await isAheadAfter(0xfe)).toBe(false);
  works = false;
  expect([await isAheadAfter(0xff), await isAheadAfter(0xfe)]).toEqual([false, false]);
  expect([await isAheadAfter(0xfc), await isAheadAfter(0xff)]).toEqual([true, true]);
  works = true;
  copies.retryFailed();
  expect(await isAheadAfter(0xfe)).toBe(false);
});

it.each([
  ['another number', { deviceNumber: '8:32' }, 'boot', 0xfe, ['a']],
  ['another sequence number', { sequence: 9 }, 'boot', 0xfe, ['a']],
  ['the same numbers', {}, 'boot', 0xfe, []],
  ['another number in another boot', { deviceNumber: '8:32' }, 'next', 0xfe, []],
  ['another number and a clean log', { deviceNumber: '8:32' }, 'boot', 0xff, []],
])('a disk with %s was replugged, or not', async (_, change, boot, bits, replugged) => {
  const legs = await Promise.all(LEGS.map((leg) => newLeg(leg)));
  const copies = await newCopies(undefined, { openLegs: async () => legs });
  await writeBits(copies, bits);
  const log = await copies.read();
  const leg = { ...(log.record.devices[0] as RecordedLeg), identity: 'a', deviceNumber: '8:16', sequence: 1 };
  const record = { ...log.record, regionCount: 8, boot: 'boot', devices: [leg] };
  expect(repluggedLegs({ ...log, record }, [{ ...leg, ...change }], boot)).toEqual(replugged);
});

it('a start records a leg that has left as stale, before that leg is a member again', async () => {
  const [weak, sound] = (await Promise.all(LEGS.map((leg) => newLeg(leg)))) as [RawDisk, RawDisk];
  await writeBits(await newCopies(undefined, { openLegs: async () => [sound] }), 0xfe);
  const copies = await newCopies(undefined, { openLegs: async () => [weak, sound], open: async () => weak });
  const log = await copies.read();
  expect(log.record.devices.map(({ staleSince }) => staleSince)).toEqual([null, null]);
  expect(recordForStart({ ...log, present: LEGS.slice(0, 1) }, 7), 'without a complete member').toBeNull();
  await copies.beginEpoch({ record: recordForStart(log, 7) });
  const { record, image } = await (await newCopies(undefined, { openLegs: async () => [weak] })).read();
  expect(copies.members).toEqual(LEGS);
  expect([record.devices.map(({ staleSince }) => staleSince), image[BITMAP_OFFSET]]).toEqual([
    [7, null],
    0xfe,
  ]);
});

it('a region stays dirty if a leg has got its written bit, and not its first mark', async () => {
  const [marked, torn] = (await Promise.all(LEGS.map((leg) => newLeg(leg)))) as [RawDisk, RawDisk];
  await marked.write(Uint8Array.of(0xfe), IMAGE_AT + BITMAP_OFFSET);
  await torn.write(Uint8Array.of(1), writtenAtOf(LAYOUT) + BITMAP_OFFSET);
  const copies = await newCopies(undefined, { openLegs: async () => [marked, torn] });
  expect((await copies.read()).image[BITMAP_OFFSET]).toBe(0xfe);
});

it('a first write without a leg never leaves its region written and clean', async () => {
  const disk = await newLeg(LEGS[0] as string);
  const write: RawDisk['write'] = (source, at) =>
    at === IMAGE_AT ? Promise.reject(new Error('the power is cut')) : disk.write(source, at);
  const copies = await newCopies(undefined, { openLegs: async () => [{ ...disk, write }] });
  const image = (await copies.read()).image.slice();
  image[BITMAP_OFFSET] = 0xfe;
  await expect(copies.write(image, [0, image.byteLength], 1)).rejects.toThrow();
  expect([isCleanIn((await copies.read()).image, 0), copies.written?.get(0)]).toEqual([true, false]);
});

const DATA_AT = LAYOUT.dataOffsetSectors * 512;
const REGION_BYTES = LAYOUT.regionSectors * 512;
/** In place of a write's position: the leg was reported as unprepared. */
const UNPREPARED = -1;

/** Legs whose data is filled with these bytes. 0 is a blank disk. `writes`: the leg and position of each write. */
async function filledLegs(fills: readonly number[], isClustered: boolean, assumesUsed = false) {
  const writes: [string, number][] = [];
  const disks = await Promise.all(
    LEGS.map(async (leg, i): Promise<RawDisk> => {
      const disk = await newLeg(leg, { ...LABEL, isClustered, hasOldData: fills[i] !== 0 && !assumesUsed });
      await disk.write(allocate(8 * REGION_BYTES).fill(fills[i] as number), DATA_AT);
      return {
        ...disk,
        write: (source, at) => disk.write(source, at).then(() => void writes.push([leg[0] as string, at])),
      };
    }),
  );
  const onUnprepared = (legs: readonly string[]): void =>
    void writes.push(...legs.map((leg): [string, number] => [leg[0] as string, UNPREPARED]));
  const copies = await newCopies(undefined, { openLegs: async () => disks, assumesUsed, onUnprepared });
  await copies.beginEpoch({});
  const image = (await copies.read()).image.slice();
  return {
    disks,
    copies,
    /** Writes the image with these clean bits, and returns the writes that this took. */
    async store(clean: number): Promise<[string, number][]> {
      writes.length = 0;
      image[BITMAP_OFFSET] = clean;
      await copies.write(image, [0, image.byteLength], 1);
      return [...writes];
    },
    /** The last byte of the region on each leg. */
    async bytesIn(region: number): Promise<unknown[]> {
      const pages = disks.map(() => allocate(REGION_BYTES));
      await Promise.all(
        disks.map((disk, i) => disk.read(pages[i] as Uint8Array, DATA_AT + region * REGION_BYTES)),
      );
      return pages.map((page) => page.at(-1));
    },
  };
}

const onBoth = (at: number): [string, number][] => [
  ['a', at],
  ['b', at],
];

it('a first mark costs one write on each leg, and its region is on record as written before it is clean', async () => {
  const { copies, store } = await filledLegs([0, 0], false);
  expect(await store(0xfe)).toEqual(onBoth(IMAGE_AT));
  expect((await copies.read()).isSteady).toBe(true);
  expect(await store(0xfc)).toEqual(onBoth(IMAGE_AT));
  expect(await store(0xff)).toEqual([...onBoth(writtenAtOf(LAYOUT)), ...onBoth(IMAGE_AT)]);
  await copies.close();
  await copies.read();
  expect(copies.written?.count).toBe(2);
});

it.for([
  [false, [1, 2], [0, 0], 'ab'],
  [false, [0, 2], [0, 0], 'b'],
  [true, [1, 2], [1, 1], 'b'],
  [true, [1, 0], [0, 0], 'a'],
  [true, [0, 0], [0, 0], ''],
] as const)(
  'clustered %s: legs that held %j hold %j in a region before its first mark',
  async ([isClustered, fills, equal, changed]) => {
    const { store, bytesIn } = await filledLegs(fills, isClustered);
    expect(await store(0xfd)).toEqual([
      ...[...changed].map((leg) => [leg, DATA_AT + REGION_BYTES]),
      ...onBoth(IMAGE_AT),
    ]);
    expect([await bytesIn(1), await bytesIn(2)]).toEqual([equal, fills]);
    await store(0xff);
    expect(await store(0xfd)).toEqual(onBoth(IMAGE_AT));
  },
);

it.for([false, true])(
  'clustered %s: legs that looked blank are made equal if they are assumed used',
  async (isClustered) => {
    const { store, bytesIn } = await filledLegs([1, 2], isClustered, true);
    await store(0xfd);
    expect(await bytesIn(1)).toEqual(isClustered ? [1, 1] : [0, 0]);
    expect(await bytesIn(2)).toEqual([1, 2]);
  },
);

it('reports a failed leg before each first mark that it misses', async () => {
  const { disks, store } = await filledLegs([1, 2], true);
  (disks[1] as RawDisk).write = () => Promise.reject(new Error('dead'));
  const reportThenMark = [
    ['b', UNPREPARED],
    ['a', IMAGE_AT],
  ];
  expect((await store(0xfe)).slice(0, 2)).toEqual(reportThenMark);
  expect(await store(0xfc)).toEqual(reportThenMark);
  await store(0xff);
  expect(await store(0xfe)).toEqual([['a', IMAGE_AT]]);
});

it('a cluster copies a region from the next leg if the first cannot read it, and keeps both', async () => {
  const { disks, copies, store, bytesIn } = await filledLegs([1, 2], true);
  const first = disks[0] as RawDisk;
  const { read } = first;
  first.read = (target, at) => (at >= DATA_AT ? Promise.reject(new Error('bad sector')) : read(target, at));
  await store(0xfe);
  first.read = read;
  expect([await bytesIn(0), copies.members]).toEqual([[2, 2], LEGS]);
});

it('a complete leg whose copy is out gets the first writes of the next writer', async () => {
  const { disks, bytesIn } = await filledLegs([1, 2], true);
  const [a, b] = disks as [RawDisk, RawDisk];
  await (await newCopies(undefined, { openLegs: async () => [a] })).beginEpoch({});
  const next = await newCopies(undefined, { openLegs: async () => disks, open: async () => b });
  const image = (await next.read()).image.slice();
  expect(next.members).toEqual([LEGS[0]]);
  image[BITMAP_OFFSET] = 0xfe;
  await next.write(image, [0, image.byteLength], 1);
  expect([await bytesIn(0), next.members]).toEqual([[1, 1], LEGS]);
});

it("a lost writer's late write does not make a region unwritten again", async () => {
  const { disks, copies, store } = await filledLegs([1, 2], true);
  const late = (await copies.read()).image.slice();
  await store(0xfe);
  for (const disk of disks) await disk.write(late, IMAGE_AT);
  expect((await copies.read()).isSteady).toBe(false);
  // The region is dirty again first, and its data is not touched.
  expect(await store(0xff)).toEqual([
    ...onBoth(IMAGE_AT),
    ...onBoth(writtenAtOf(LAYOUT)),
    ...onBoth(IMAGE_AT),
  ]);
  const next = await newCopies(undefined, { openLegs: async () => disks });
  await next.read();
  expect(next.written?.get(0)).toBe(true);
});

it('a copy that has missed a clear is not cleaned before it records the region as written', async () => {
  const { disks, copies, store } = await filledLegs([0, 0], false);
  const [a, b] = disks as [RawDisk, RawDisk];
  await store(0xfe);
  const dirty = (await copies.read()).image.slice();
  await store(0xff);
  await b.write(dirty, IMAGE_AT);
  await b.write(allocate(dirty.byteLength), writtenAtOf(LAYOUT));
  const cut: RawDisk['write'] = (source, at) =>
    at === writtenAtOf(LAYOUT) ? Promise.reject(new Error('the power is cut')) : b.write(source, at);
  const both = await newCopies(undefined, { openLegs: async () => [a, { ...b, write: cut }] });
  await both.beginEpoch({});
  const alone = await newCopies(undefined, { openLegs: async () => [b] });
  await alone.read();
  expect(alone.written?.get(0)).toBe(true);
});

it('a leg that was coming back when the power failed does not cover what is written without it', async () => {
  const [stays, returns] = LEGS as [string, string];
  const leaving = nextEpoch(LABEL, [stays], null, '2'.repeat(16));
  const back = { ...nextEpoch(leaving, LEGS, null, '3'.repeat(16)), leg: returns };
  const disk = await newLeg(stays, leaving);
  const copies = await newCopies(undefined, { openLegs: async () => [disk] });
  const label = await copies.beginEpoch({});
  expect([covers(label, back), covers(back, label)]).toEqual([true, false]);
  // With the new label on the witness, the returning leg does not start alone either.
  expect(doubtOf(back, [returns], label)).toBe('overtaken');
});

it('settles no epoch without a leg until the other nodes have confirmed it', async () => {
  const disk = await newLeg(LEGS[0] as string, { ...LABEL, isClustered: true });
  const copies = await newCopies(undefined, { openLegs: async () => [disk] });
  let isConfirmed = false;
  copies.known.store = { reached: null, keep: () => {}, propose: async () => isConfirmed };
  for (let attempt = 0; attempt < 3; attempt++)
    await expect(copies.beginEpoch({})).rejects.toThrow('not confirmed');
  expect((await copies.read()).label).toMatchObject({ epoch: 2, settled: 1 });
  isConfirmed = true;
  expect((await copies.beginEpoch({})).legs.map(({ state }) => state)).toEqual(['member', 'out']);
});

it('trusts a leg that has missed a proposed epoch only beside all other legs', async () => {
  const disks = await Promise.all(LEGS.map((leg) => newLeg(leg)));
  const copies = await newCopies(undefined, { openLegs: async () => disks });
  copies.known.store = { reached: null, keep: () => {}, proposed: { epoch: 2, tag: '2'.repeat(16) } };
  expect((await copies.read()).label.epoch).toBe(1);
  disks.pop();
  await expect(copies.read()).rejects.toThrow('outdated');
});

it('starts one write on each leg for a first mark, before the call returns', async () => {
  const positions: number[] = [];
  const watch = (disk: RawDisk): RawDisk => ({
    ...disk,
    write: (source, at) => {
      positions.push(at);
      return disk.write(source, at);
    },
  });
  const disks = await Promise.all(LEGS.map((leg) => newLeg(leg).then(watch)));
  const copies = await newCopies(undefined, { openLegs: async () => disks });
  const image = (await copies.read()).image.slice();
  image[BITMAP_OFFSET] = 0xfe;
  const written = copies.write(image, [0, image.byteLength], 1);
  expect(positions).toEqual([IMAGE_AT, IMAGE_AT]);
  await written;
  expect(positions).toHaveLength(2);
});
