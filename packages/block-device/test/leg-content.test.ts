import { expect, it } from 'vitest';
import { type ContentFacts, compareContent, judgeContent } from '../src/leg-content.js';

const OWN = 'TYPE=ext4 UUID=1';
const NOTHING: ContentFacts = {
  signatures: { candidate: '', source: '' },
  hasCommonData: false,
  differs: false,
  differsByZeros: false,
  mayBeEmpty: false,
  madeByNosync: false,
};
const signed = (candidate: string, source = OWN) => ({ signatures: { candidate, source } });

it.each<[string, Partial<ContentFacts>]>([
  ['is the same in all clean regions', {}],
  [
    'has the file system of the mirror, and reads discarded blocks as zeros',
    { ...signed(OWN), differsByZeros: true },
  ],
  [
    'has raw data in common, and reads discarded blocks as zeros',
    { hasCommonData: true, differsByZeros: true },
  ],
  ['was never copied to, and has the file system', { ...signed(OWN), differs: true, madeByNosync: true }],
  ['left before the file system was made', signed('')],
])('a disk is the missing leg if it %s', (_, facts) => {
  expect(judgeContent({ ...NOTHING, ...facts })).toBeNull();
});

it.each<[string, Partial<ContentFacts>, RegExp]>([
  ['has another file system', { ...signed('TYPE=ext4 UUID=2'), hasCommonData: true }, /other data.*UUID=2/],
  ['has a file system, and the mirror has none', signed(OWN, ''), /other data/],
  ['is an old copy of the mirror', { ...signed(OWN), hasCommonData: true, differs: true }, /differs/],
  ['has zeros where the mirror has data, and nothing in common', { differsByZeros: true }, /differs/],
  [
    'has other raw data than a mirror that was never copied',
    { differs: true, madeByNosync: true },
    /differs/,
  ],
  ['has only a type in common', { ...signed('TYPE=x', 'TYPE=x'), differsByZeros: true }, /differs/],
  ['is empty, as far as it was read', { mayBeEmpty: true }, /empty/],
])('a disk is left alone if it %s', (_, facts, why) => {
  expect(judgeContent({ ...NOTHING, ...facts })).toMatch(why);
});

const KIB = 1024;
const BYTES = 2048 * KIB;

/** A leg that is full of one byte, and fails each read that touches one of the positions `bad`. */
const legOf =
  (byte: number, bad: readonly number[] = []) =>
  async (position: number, length: number): Promise<Uint8Array> => {
    if (bad.some((at) => at >= position && at < position + length)) throw new Error('I/O error');
    return new Uint8Array(length).fill(byte);
  };

it.each([
  ['the candidate', legOf(1, [8 * KIB, 300 * KIB]), legOf(2)],
  ['the source', legOf(1), legOf(2, [8 * KIB, 300 * KIB])],
])('bad sectors of %s leave the rest to be compared', async (_, candidate, source) => {
  const { byData } = await compareContent(candidate, source, BYTES);
  expect(byData.slice(0, 3)).toEqual([0, 4 * KIB, 12 * KIB]);
  expect(byData.length * 4 * KIB).toBe(BYTES - 4 * KIB - 256 * KIB);
});

it.each([
  ['its first chunk', Array.from({ length: 64 }, (_, i) => i * 4 * KIB)],
  ['most chunks', [3, 4, 5, 6, 7].map((chunk) => chunk * 256 * KIB)],
])('a disk that cannot read %s gets no verdict', async (_, bad) => {
  await expect(compareContent(legOf(1, bad), legOf(1), BYTES)).rejects.toThrow('I/O error');
});
