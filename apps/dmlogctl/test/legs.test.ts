import fs from 'node:fs';
import path from 'node:path';
import type { Dmsetup } from '@dmlog/device-mapper';
import { describe, expect, it } from 'vitest';
import { scratch, TestDaemon } from './helpers/daemon.js';

const HELD = '1 handle_errors';
const LEGS = '2 8:0 0 8:16 0';

/** A mirror `m` with the log u-1, all of it in sync; each reload gives its legs the next letters. */
class Kernel {
  readonly changes: string[] = [];
  readonly #features: string;
  #letters: string[];

  constructor(letters: string[], features = HELD) {
    this.#letters = letters;
    this.#features = features;
  }

  readonly dmsetup: Dmsetup = async ([command, ...args], input = '') => {
    const of = (line: string): string => (args.includes('m') ? `${line}\n` : `m: ${line}\n`);
    if (command === 'table')
      return of(`0 16384 mirror userspace 3 u-1 core 1024 ${LEGS} ${this.#features}`.trim());
    if (command === 'status') return of(`0 16384 mirror 2 8:0 8:16 16/16 1 ${this.#letters[0]} 1 core`);
    if (command === 'info') return 'L--w\n';
    this.changes.push([command, ...args, input.trim()].join(' ').trim());
    if (command === 'resume' && this.#letters.length > 1) this.#letters = this.#letters.slice(1);
    return '';
  };
}

async function daemonInSync(): Promise<TestDaemon> {
  const daemon = await TestDaemon.start();
  await daemon.resume('u-1', '16384 core 1024 nosync');
  return daemon;
}

describe('a leg that the kernel calls failed', () => {
  it.each(['AD', 'FA', 'AR', 'SA'])(
    'is taken up again by recover, though all is in sync: %s',
    async (letters) => {
      const daemon = await daemonInSync();
      const kernel = new Kernel([letters, 'AA']);
      const result = await daemon.ctl(['recover', 'm'], { dmsetup: kernel.dmsetup });
      expect(result).toMatchObject({ code: 0, error: '' });
      expect(result.out).toBe('m (u-1): table reloaded\nall regions are in sync\n');
      expect(kernel.changes).toHaveLength(2);
      const again = await daemon.ctl(['recover'], { dmsetup: kernel.dmsetup });
      expect(again.out).toBe('no log needs a reload\nall regions are in sync\n');
    },
  );

  it('and fails again is no success', async () => {
    const daemon = await daemonInSync();
    const { dmsetup } = new Kernel(['AD']);
    const { code, error, out } = await daemon.ctl(['recover'], { dmsetup });
    expect({ code, isDone: out.includes('in sync') }).toEqual({ code: 75, isDone: false });
    expect(error).toMatch(/m: leg 8:16 is D: a write failed.* again after the reload; repair the leg/);
  });

  it('stands in status and doctor, with what to type', async () => {
    const daemon = await daemonInSync();
    const sysfsRoot = scratch();
    fs.mkdirSync(path.join(sysfsRoot, 'dev/block'), { recursive: true });
    fs.symlinkSync('../../devices/x/block/sdb', path.join(sysfsRoot, 'dev/block/8:16'));
    const { dmsetup } = new Kernel(['AD']);
    const table = (await daemon.ctl(['status'], { dmsetup, sysfsRoot })).out;
    expect(table.split('\n')[1]).toMatch(/ LEGS$/);
    expect(table.split('\n')[2]).toMatch(/ AD$/);
    const what = 'm: leg /dev/sdb (8:16) is D: a write failed; the affected writes wait in the kernel';
    expect(table).toContain(`${what}\n  → repair the leg, then: dmlogctl recover m\n`);
    const { logs } = JSON.parse((await daemon.ctl(['status', '--json'], { dmsetup, sysfsRoot })).out);
    expect(logs[0].mirrors).toEqual([
      {
        name: 'm',
        legs: [
          { device: '8:0', path: null, health: 'A' },
          { device: '8:16', path: '/dev/sdb', health: 'D' },
        ],
      },
    ]);
    const doctor = await daemon.ctl(['doctor', '--json'], { dmsetup, sysfsRoot });
    expect(doctor.code).toBe(1);
    const advice = expect.stringContaining('repair the leg, then: dmlogctl recover m');
    expect(JSON.parse(doctor.out).findings).toContainEqual({
      level: 'problem',
      what,
      advice,
      code: 'leg-failed',
    });
  });

  it('is "not known" where dmsetup does not answer', async () => {
    const daemon = await daemonInSync();
    const table = await daemon.ctl(['status']);
    expect(table).toMatchObject({ code: 0, out: expect.not.stringContaining('LEGS') });
    expect(JSON.parse((await daemon.ctl(['status', '--json'])).out).logs[0].mirrors).toBeNull();
    expect((await daemon.ctl(['doctor'])).out).toMatch(
      /problem +the kernel does not report the state of the legs/,
    );
    expect(await daemon.ctl(['recover'])).toMatchObject({ code: 71, out: '' });
  });
});

describe('a reload', () => {
  it.each([
    ['', 'DA', '8:16 0 8:0 0'],
    ['2 handle_errors keep_log', 'FA', '8:16 0 8:0 0'],
    [HELD, 'DA', '8:0 0 8:16 0'],
    ['', 'AD', '8:0 0 8:16 0'],
    ['', 'DD', '8:0 0 8:16 0'],
  ])(
    'of a mirror with the features "%s" and legs %s copies from the leg that has all writes',
    async (features, letters, legs) => {
      const daemon = await daemonInSync();
      const kernel = new Kernel([letters, 'AA'], features);
      expect(await daemon.ctl(['refresh', 'm'], { dmsetup: kernel.dmsetup })).toMatchObject({ code: 0 });
      expect(kernel.changes[0]).toBe(
        `load m 0 16384 mirror userspace 3 u-1 core 1024 2 ${legs} ${features}`.trim(),
      );
    },
  );
});
