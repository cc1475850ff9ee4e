import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import type { Machine } from '../src/index.js';

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url));

/** The `sh` blocks of a page, or of one chapter of it, one after the other. */
export function commandsOf(page: string, chapter?: string): string {
  const text = readFileSync(`${REPOSITORY}${page}`, 'utf8');
  const from = chapter === undefined ? 0 : text.indexOf(`\n## ${chapter}\n`) + 1;
  const to = chapter === undefined ? -1 : text.indexOf('\n## ', from);
  const blocks = text.slice(from, to < 0 ? undefined : to).matchAll(/^```(?:sh)?\n(.*?)^```$/gms);
  return [...blocks].map(([, commands]) => (commands as string).replace(/^npm install.*\n/gm, '')).join('');
}

/** Pastes the README's mirror, killed daemon and dead disk. `before`: what makes the programs known. */
export async function followReadme(machine: Machine, before = ''): Promise<void> {
  const input = `${before}${commandsOf('README.md', 'Try it')}\nwait`;
  const { stdout } = await machine.run('bash -e -s', { input, timeoutMs: 400_000 });
  const [, afterFaults, atTheEnd] = stdout.split('all regions are in sync\n');
  expect(afterFaults).toMatch(
    / m +disk +live +32 MiB +512 KiB +100 % .*goes on without loop0.*is copied whole/s,
  );
  expect(atTheEnd).toBe('the legs are equal\n');
  expect(await machine.dmesg()).not.toMatch(/I\/O error.* dm-|EXT4-fs error/);
  expect((await machine.run('dmsetup ls; losetup -a')).stdout.trim()).toBe('No devices found');
}
