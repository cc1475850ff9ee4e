import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { sleep } from '@dmlog/base';
import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { expect, it, onTestFinished } from 'vitest';
import { endsEarlierIo } from '../src/devices/earlier-writes.js';

it.each([
  ['a read', '1 0', { inflight: '0 0' }],
  ['a write', '0 1', { inflight: '0 0' }],
  ['reads on a leg that is never idle', '2 0', { stat: '132 0 0 0 100' }],
  ['writes on a leg that is never idle', '0 2', { stat: '100 0 0 0 132' }],
])('waits for %s', async (_, inflight, later) => {
  const sysfsRoot = mkdtempSync(join(tmpdir(), 'dmlog-sysfs-'));
  onTestFinished(() => rmSync(sysfsRoot, { recursive: true }));
  const show = (leg: string, files: Record<string, string>): void => {
    const directory = join(sysfsRoot, 'dev/block', leg);
    mkdirSync(directory, { recursive: true });
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(directory, 'next'), `    ${text}\n`);
      renameSync(join(directory, 'next'), join(directory, name));
    }
  };
  show('8:0', { inflight: '0 0' });
  show('8:16', { inflight, stat: '100 0 0 0 100' });
  const ends = endsEarlierIo(['8:0', '8:16'], { ...SYSTEM_ROOTS, sysfsRoot });
  expect(await Promise.race([ends, sleep(300).then(() => 'waits')])).toBe('waits');
  show('8:16', later);
  expect(await ends).toBe(true);
});
