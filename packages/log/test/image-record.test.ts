import { crc32 } from '@dmlog/bitmap';
import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { toCopyImage } from '../src/image.js';
import { type ImageRecord, type LegIdentity, recordFault, writeImageRecord } from '../src/image-record.js';
import type { ImageSubject } from '../src/image-subject.js';
import { readImageRecord } from '../src/index.js';
import { TestHost } from './host.js';

/** An image is trusted only for the mirror that it describes. */
const TEXT = '16384 disk /dev/log 1024';
const [A, B, C, D] = ['aa', 'bb', 'cc', 'dd'].map((byte) => byte.repeat(16)) as [
  string,
  string,
  string,
  string,
];

const subject = (legs: readonly LegIdentity[], doubt: ImageSubject['doubt'] = null): ImageSubject => ({
  legs,
  doubt,
});

function resume(text: string, of: ImageSubject | null, media?: Uint8Array): TestHost {
  const host = new TestHost(text, media === undefined ? {} : { media });
  host.subject = of;
  expect(host.later(R.RESUME).errno).toBe(0);
  host.log.checkInvariants();
  return host;
}

/** The medium of a mirror of A and B, all copied; region 3 is dirty. */
function image(text = TEXT, legs: readonly LegIdentity[] = [A, B]): Uint8Array {
  const host = resume(text, subject(legs));
  for (let work = host.ask(R.GET_RESYNC_WORK); work.first === 1; work = host.ask(R.GET_RESYNC_WORK)) {
    host.ask(R.SET_REGION_SYNC, work.second, 1);
    host.ask(R.CLEAR_REGION, work.second);
  }
  host.ask(R.MARK_REGION, 3);
  host.later(R.FLUSH);
  return host.media;
}

const inSync = (host: TestHost) => host.log.summary().inSyncCount;

describe('an image', () => {
  it('says which mirror it is of, in bytes that the kernel does not use', () => {
    const media = image();
    const leg = {
      deviceNumber: null,
      sequence: null,
      offsetSectors: 0,
      name: '',
      staleSince: null,
      isNew: false,
    };
    expect(readImageRecord(media)).toEqual({
      targetSectors: 16_384,
      regionSizeSectors: 1024,
      regionCount: 16,
      madeByNosync: false,
      legs: [A, B],
      devices: [
        { ...leg, identity: A },
        { ...leg, identity: B },
      ],
      inTable: 2,
      boot: null,
    });
    const plain = resume(`${TEXT} nosync`, null).media;
    expect(readImageRecord(plain)).toBeNull();
    expect(media.subarray(0, 16)).toEqual(plain.subarray(0, 16));
    expect(media.subarray(512, 1024).every((byte) => byte === 0)).toBe(true);
  });

  it.each([
    ['the same legs', [A, B]],
    ['the same legs in another order', [B, A]],
    ['one leg less', [B]],
    ['a leg that nothing identifies now', [A, null]],
  ])('is trusted for %s', (_, legs) => {
    expect(inSync(resume(TEXT, subject(legs), image()))).toBe(15);
  });

  it('is trusted if the legs are unknown or it has no record, and gets a record later', () => {
    expect(inSync(resume(TEXT, null, image()))).toBe(15);
    const old = image();
    old.fill(0, 16, 512);
    const host = resume(TEXT, subject([A, B]), old);
    expect(inSync(host)).toBe(15);
    expect(readImageRecord(host.media)).toMatchObject({ legs: [A, B], madeByNosync: true });
  });

  it.each([
    ['another leg', TEXT, [A, C]],
    ['one leg more', TEXT, [A, B, null]],
    ['the log of another mirror', TEXT, [C, D]],
    ['regions of another size', '16384 disk /dev/log 2048', [A, B]],
    ['regions of another size, legs unknown', '16384 disk /dev/log 512', null],
  ])('is not trusted for %s: everything is copied, and that is on the medium', (_, text, legs) => {
    const host = resume(text, legs && subject(legs), image());
    expect(host.log.summary()).toMatchObject({ inSyncCount: 0, notBelieved: expect.any(String) });
    expect(host.cleanOnMedia()).toEqual([]);
    expect(host.ask(R.GET_RESYNC_WORK)).toMatchObject({ first: 1, second: 0 });
    // Once only: the next table has the same legs.
    expect(resume(text, legs && subject(legs), host.media).log.summary().notBelieved).toBeNull();
  });

  it('is trusted as far as the header counts after a log without such a record has changed the length', () => {
    const media = image('15872 disk /dev/log 1024');
    new DataView(media.buffer).setBigUint64(8, 8n, true);
    expect(inSync(resume(TEXT, subject([A, B]), media))).toBe(7);
  });

  it('of a mirror that grew is trusted but for the region that was cut short before', () => {
    const media = image('15872 disk /dev/log 1024');
    const host = resume('32768 disk /dev/log 1024', subject([A, B]), media);
    expect(Array.from({ length: 32 }, (_, region) => host.log.isInSync(region)).lastIndexOf(true)).toBe(14);
    expect(inSync(host)).toBe(14);
    expect(readImageRecord(host.media)).toMatchObject({ targetSectors: 32_768, regionCount: 32 });
  });

  it('is trusted for all that sync and nosync do not overrule', () => {
    expect(inSync(resume(`${TEXT} nosync`, subject([C, D]), image()))).toBe(16);
    expect(inSync(resume(`${TEXT} sync`, subject([A, B]), image()))).toBe(0);
  });

  it('with any byte of its record flipped has a damaged one', () => {
    const media = image();
    for (let at = 16; at < 496; at++) {
      const damaged = media.slice();
      damaged[at] = (damaged[at] as number) ^ 1;
      expect(readImageRecord(damaged)).toBeNull();
      expect(recordFault(damaged), `byte ${at}`).toContain('damaged');
    }
  });

  it('is never taken for a PowerTec partition table, alone or as one of several copies', () => {
    const hasTableSum = (media: Uint8Array): boolean =>
      media.subarray(0, 511).reduce((sum, byte) => (sum + byte) % 256, 0x2a) === media[511];
    const media = image();
    const record = readImageRecord(media) as ImageRecord;
    for (let stamp = 1; stamp <= 4096; stamp++) {
      writeImageRecord(media, { ...record, stamp });
      const copy = media.slice();
      toCopyImage(copy);
      expect([hasTableSum(media), hasTableSum(copy), readImageRecord(media)?.stamp]).toEqual([
        false,
        false,
        stamp,
      ]);
    }
  });

  /** The image with a record of this version, whose checksum covers the bytes up to `end`. */
  function ofVersion(version: number, end: number): Uint8Array {
    const media = image().fill(version, 24, 25);
    new DataView(media.buffer, media.byteOffset).setUint32(20, crc32(media, 24, end), true);
    return media;
  }

  it('with a newer record has one that cannot be read', () => {
    expect(recordFault(ofVersion(3, 496))).toContain('newer dmlog (version 3)');
  });

  it('has no fault with a record of version 1 or 2, with other bytes in its place, or without a header', () => {
    const others = [0, 2, 0x5a, 0xff].map((byte) => image().fill(byte, 16, 1024));
    const wiped = ofVersion(3, 496).fill(0, 0, 4);
    for (const media of [ofVersion(1, 200), image(), ...others, wiped]) expect(recordFault(media)).toBeNull();
  });
});

describe('a first leg that may be without the data', () => {
  it('is not copied, and the image stays as it is for a table with the right one first', () => {
    const media = image();
    const host = new TestHost(TEXT, { media, keeps: true });
    host.subject = subject([C, B], { reason: 'empty', copies: false });
    host.later(R.RESUME);
    const check = () => {
      expect(host.ask(R.GET_RESYNC_WORK)).toMatchObject({ first: 0 });
      expect(host.ask(R.IN_SYNC, 1)).toMatchObject({ first: 0 });
      expect(host.log.summary()).toMatchObject({ needsTable: 'first-leg', inSyncCount: 0 });
    };
    check();
    expect(host.restart()).toBeNull();
    check();
    host.later(R.POSTSUSPEND);
    expect(host.media).toEqual(media);
    // B is right: what is on the log is not trusted for C, which gets everything.
    expect(inSync(resume(TEXT, subject([B, C]), host.media))).toBe(0);
  });
});
