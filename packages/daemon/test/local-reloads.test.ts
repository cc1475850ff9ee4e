import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it, vi } from 'vitest';
import { errnoOf, Kernel, log, MemoryDevice } from './kernel.js';

const A = log('LVM-aaaa', 0x1000);
const TABLE = '0 16384 mirror userspace 4 LVM-aaaa disk 254:3 1024 2 4007:0 0 4007:1 0 1 handle_errors';
const GONE = /^THE STATE OF A LOG IN USE IS GONE: 16 of 16 regions .* first leg alone/;

/** Answers as dmsetup does for one live mirror, and remembers what it was told to do. */
function machine() {
  const did: string[] = [];
  const run = async (args: readonly string[], input = '') => {
    if (args[0] === 'table') return args.length === 1 ? `m: ${TABLE}\n` : `${TABLE}\n`;
    if (args[0] === 'info') return 'L--w\n';
    // A look at the legs, which changes nothing.
    if (args[0] === 'status') return '';
    did.push([...args, input.trim()].join(' ').trim());
    return '';
  };
  return { did, run };
}

const errors = (kernel: Kernel) => kernel.lines.filter(({ level }) => (level as number) >= 50);

describe('a log whose state is gone while the kernel uses it', () => {
  it.each([
    ['disk', '16384 disk /dev/log 1024'],
    ['core', '16384 core 1024'],
  ])('gets another table by itself, and an error line (%s)', async (_, text) => {
    const { did, run } = machine();
    const devices = { '/dev/log': new MemoryDevice(16) };
    const kernel = await Kernel.start(devices, { cluster: { reload: 'dmsetup' } }, { dmsetup: run });
    expect(errnoOf(await kernel.construct(A, text, true))).toBe(0);
    await kernel.ask(A, R.RESUME);
    await vi.waitFor(() => expect(did).toEqual([`load m ${TABLE}`, 'resume --noflush m']), 10_000);
    expect(errors(kernel).map(({ msg }) => msg)).toEqual([expect.stringMatching(GONE)]);
    expect(kernel.daemon.status().logs).toMatchObject([{ needsTable: 'reconnected' }]);
    await kernel.ask(A, R.DTR);
    await kernel.daemon.stop('test');
  });

  it('is left alone where reloads are off: the line says what to do', async () => {
    const { did, run } = machine();
    const kernel = await Kernel.start({}, {}, { dmsetup: run });
    await kernel.construct(A, '16384 core 1024', true);
    await kernel.ask(A, R.RESUME);
    await vi.waitFor(() => expect(errors(kernel)).toHaveLength(1));
    expect(errors(kernel)[0]?.['msg']).toMatch(/dmlogctl refresh LVM-aaaa/);
    expect(did).toEqual([]);
  });

  it('is not meant where a table is new', async () => {
    const kernel = await Kernel.start();
    await kernel.resume(A, '16384 core 1024');
    await kernel.ask(A, R.IN_SYNC, 1);
    expect(errors(kernel)).toEqual([]);
    expect(kernel.daemon.status().logs).toMatchObject([{ needsTable: null }]);
  });
});
