import { describe, expect, it } from 'vitest';
import { parseBytes } from '../src/common/sizes.js';

const KIB = 1024;
const MIB = KIB * KIB;

describe('a size', () => {
  it.each([
    ['512K', 512 * KIB],
    ['1m', MIB],
    ['1024s', 512 * KIB],
    ['8192S', 4 * MIB],
    // As lsblk and lvs print them.
    ['1.5G', 1536 * MIB],
    ['1,5G', 1536 * MIB],
    ['  2.00m', 2 * MIB],
    ['64 MiB', 64 * MIB],
    ['64MB', 64 * MIB],
    ['4194304B', 4 * MIB],
    ['1.819T', Math.floor(1.819 * 2 ** 40)],
    // Without a unit: what can only be bytes.
    ['65536', 64 * KIB],
    ['524288', 512 * KIB],
    ['1024B', KIB],
  ])('%j', (text, bytes) => expect(parseBytes(text, '--size')).toBe(bytes));

  it.each(['', ' ', 'big', '-1K', '1.5', '1.5s', '1.5B', '1,024K', '1.2.3K', '1e9', '0x10K', '1 2K', '5Q'])(
    'is not %j',
    (text) => expect(() => parseBytes(text, '--size')).toThrow(/^--size .*give bytes/),
  );

  it('that lvs has rounded is not guessed', () => {
    expect(() => parseBytes('<1.50g', '--size')).toThrow(
      /^--size "<1.50g": lvs has rounded it; lvs --units b/,
    );
  });

  it.each([
    ['1024', '1024s (512 KiB) or 1K'],
    ['2048', '2048s (1024 KiB) or 2K'],
    ['1000', '1000s (500 KiB) or 1000B'],
  ])('of %s is asked about: sectors or bytes?', (text, answers) =>
    expect(() => parseBytes(text, '--region-size')).toThrow(`is that sectors or bytes? Write ${answers}`),
  );
});
