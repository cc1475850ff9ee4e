import { expect, it } from 'vitest';
import { type ContentFacts, judgeContent } from '../src/leg-content.js';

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
