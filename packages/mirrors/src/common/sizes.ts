import { SECTOR_BYTES } from '@dmlog/base';
import { CommandFailure, ExitCode } from './failure.js';

const UNIT_SHIFTS: Readonly<Record<string, number>> = { k: 10, m: 20, g: 30, t: 40, p: 50 };
/**
 * A number without a unit may mean sectors, as in tables, or bytes. From this value up, only bytes make sense
 * for a region.
 */
const BARE_BYTES_MIN = 64 * 1024;

/**
 * `512K`, `1.5G`, `2.00m`, `64 MiB`: in binary units, as lsblk and lvs print them; `1024s`: sectors of
 * 512 bytes; `524288`: bytes.
 *
 * @throws CommandFailure if the text is not a size, or is a small number without a unit.
 */
export function parseBytes(text: string, what: string): number {
  const [, digits, unit = ''] =
    /^([0-9]{1,12}(?:\.[0-9]{1,3}|,[0-9]{1,2})?) ?(s|b|(?:[kmgtp](?:i?b)?)?)$/i.exec(text.trim()) ?? [];
  const count = Number(digits?.replace(',', '.'));
  const letter = unit.charAt(0).toLowerCase();
  const isWhole = Number.isInteger(count);
  const shift = UNIT_SHIFTS[letter];
  if (/^\s*[<>]/.test(text)) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `${what} ${JSON.stringify(text)}: lvs has rounded it; lvs --units b prints the exact size`,
    );
  }
  if (digits === undefined || (shift === undefined && !isWhole)) {
    throw new CommandFailure(
      ExitCode.USAGE,
      `${what} ${JSON.stringify(text)}: give bytes, as 524288, 512K, 1.5G, 64 MiB or 1024s (sectors)`,
    );
  }
  if (shift !== undefined) return Math.floor(count * 2 ** shift);
  if (letter === 's') return count * SECTOR_BYTES;
  if (letter === '' && count > 0 && count < BARE_BYTES_MIN) {
    const bytes = count % 1024 === 0 ? `${count / 1024}K` : `${count}B`;
    throw new CommandFailure(
      ExitCode.USAGE,
      `${what} ${text}: is that sectors or bytes? Write ${count}s (${(count * SECTOR_BYTES) / 1024} KiB) or ${bytes}`,
    );
  }
  return count;
}
