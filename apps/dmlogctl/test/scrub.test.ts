import type { TypedDevice } from '@dmlog/mirrors';
import { RequestType } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { fakeDmsetup, TestDaemon } from './helpers/daemon.js';

const REGIONS = 16;
const REGION_BYTES = 1024 * 512;
const UUID = 'scrubbed';
const LINE = `0 16384 mirror userspace 3 ${UUID} core 1024 2 8:0 0 8:16 64 1 handle_errors`;

/** A mirror in memory, with a real daemon's log; all of its regions are in sync. */
async function mirror({ line = LINE, letters = 'AA', log = '16384 core 1024 nosync' } = {}) {
  const legs = new Map(['8:0', '8:16'].map((number) => [number, new Uint8Array(REGIONS * REGION_BYTES)]));
  const daemon = await TestDaemon.start();
  await daemon.resume(UUID, log);
  const kernel = fakeDmsetup({
    table: `m: ${line}\n`,
    'table m': `${line}\n`,
    status: `m: 0 16384 mirror 2 8:0 8:16 16/16 1 ${letters} 1 core\n`,
    info: 'L--w',
    load: '',
    resume: '',
  });
  const parts = {
    dmsetup: kernel.dmsetup,
    openLegReader: async ({ number }: { number: string }) => ({
      number,
      read: async (sector: number, sectors: number) =>
        (legs.get(number) as Uint8Array).slice(sector * 512, (sector + sectors) * 512),
      close: async () => {},
    }),
    lookAtDevice: async (word: string) =>
      ({ word, number: word === '/dev/b' ? '8:16' : '8:99' }) as TypedDevice,
  };
  const ask = daemon.ask.bind(daemon, UUID);
  const scrub = (...args: string[]) => daemon.ctl(['scrub', 'm', '--rate', 'max', ...args], parts);
  return {
    scrub,
    ask,
    calls: kernel.calls,
    spoil: (at: number) => (legs.get('8:0') as Uint8Array).fill(1, at, at + 9),
  };
}

describe('scrub', () => {
  it('ends with 0 where the legs are equal, with 1 where they differ, and says where', async () => {
    const { scrub, spoil } = await mirror();
    expect(await scrub()).toMatchObject({ code: 0, out: 'm: all legs are equal\n', error: '' });
    spoil(3 * REGION_BYTES - 4);
    const found = await scrub();
    expect(found).toMatchObject({ code: 1, out: expect.stringContaining('2 regions of 512 KiB') });
    expect(found.out).toContain(': 2-3');
    const { mirrors } = JSON.parse((await scrub('--json')).out);
    expect(mirrors).toMatchObject([{ name: 'm', differentCount: 2, different: [[2, 3]], complete: true }]);
  });

  it('copies from the leg that is named, which comes first in the table before', async () => {
    const { scrub, spoil, calls } = await mirror();
    spoil(0);
    // The kernel is not there to copy: they still differ.
    expect(await scrub('--repair', '/dev/b')).toMatchObject({ code: 1 });
    const loads = calls.filter((call) => call.startsWith('load'));
    expect(loads).toEqual(Array(2).fill(`load m < ${LINE.replace('8:0 0 8:16 64', '8:16 64 8:0 0')}`));
  });

  it('copies from no other leg while regions are out of sync, which only the first leg has', async () => {
    const { scrub, spoil, calls, ask } = await mirror({ log: '16384 core 1024' });
    await ask(RequestType.SET_REGION_SYNC, [0, 1]);
    await ask(RequestType.CLEAR_REGION, [0]);
    spoil(0);
    const refused = await scrub('--repair', '/dev/b');
    expect(refused).toMatchObject({ code: 75, error: expect.stringContaining('m is not in sync') });
    expect(calls.filter((call) => call.startsWith('load'))).toEqual([]);
  });

  it.each([
    ['a device that is no leg', {}, ['--repair', '/dev/other'], 64, /not a leg of m: its legs are 8:0, 8:16/],
    [
      'a clustered mirror',
      { line: LINE.replace(' core', ' clustered-core') },
      ['--repair', '/dev/b'],
      64,
      /clustered/,
    ],
    ['a lone leg that is named twice', { line: LINE.replace('8:16 64', '8:0 0') }, [], 75, /only one leg/],
    ['a failed leg', { letters: 'AD' }, [], 75, /8:16 is D/],
    [
      "the kernel's own log",
      { line: '0 16384 mirror core 1 1024 2 8:0 0 8:16 0' },
      [],
      64,
      /mirror attach m/,
    ],
    ['a rate of nothing', {}, ['--rate', '0'], 64, /--rate/],
  ])('refuses %s, and changes nothing', async (_, parts, args, code, message) => {
    const { scrub, calls } = await mirror(parts);
    expect(await scrub(...args)).toMatchObject({ code, error: expect.stringMatching(message) });
    expect(calls.filter((call) => /^(load|resume)/.test(call))).toEqual([]);
  });
});
