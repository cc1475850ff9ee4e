import { execFileSync } from 'node:child_process';
import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { DmsetupShell, dmsetupOnThread } from '../src/devices/dmsetup-shell.js';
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

describe('dmsetup on a thread of its own', () => {
  it('gets arguments and input, and says what went wrong', async () => {
    const directory = scratchDirectory();
    const program = join(directory, 'dmsetup');
    writeFileSync(
      program,
      '#!/bin/sh\n[ "$1" = fail ] && { echo "no such device" >&2; exit 1; }\necho "$@"; cat\n',
    );
    chmodSync(program, 0o755);
    vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    expect(await dmsetupOnThread(['load', 'my mirror'], '0 8 linear')).toBe('load my mirror\n0 8 linear');
    await expect(dmsetupOnThread(['fail'])).rejects.toThrow('dmsetup fail: no such device');
  });
});

describe('dmsetup from a shell that is there before', () => {
  it('gets arguments and input, says what went wrong, and goes on after the shell has died', async () => {
    const directory = scratchDirectory();
    const program = join(directory, 'dmsetup');
    writeFileSync(
      program,
      '#!/bin/sh\n[ "$1" = fail ] && { echo "no such device" >&2; exit 1; }\n[ "$1" = die ] && kill -9 $PPID\nprintf "%s." "$@"; cat\n',
    );
    chmodSync(program, 0o755);
    vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const shell = new DmsetupShell();
    onTestFinished(() => shell.close());
    const all = ['load', "my 'mirror'", '$HOME'];
    const answers = [shell.run(all, '0 8 linear\n8 8 error\n'), shell.run(['table'])];
    expect(await Promise.all(answers)).toEqual(["load.my 'mirror'.$HOME.0 8 linear\n8 8 error\n", 'table.']);
    await expect(shell.run(['fail'])).rejects.toThrow('dmsetup fail: no such device');
    await expect(shell.run(['die'])).rejects.toThrow('dmsetup die: its shell ended (SIGKILL)');
    expect(await shell.run(['info', 'm'])).toBe('info.m.');
  });

  it('runs nothing while a command is left of another shell with the same lock', async () => {
    const directory = scratchDirectory();
    const [lock, gate] = [join(directory, 'lock'), join(directory, 'gate')];
    execFileSync('mkfifo', [gate]);
    const program = `#!/bin/sh\n[ "$1" = orphan ] || exit 0\nkill -9 $PPID\nread word < '${gate}'\n`;
    writeFileSync(join(directory, 'dmsetup'), program, { mode: 0o755 });
    vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const [first, next] = [new DmsetupShell(lock), new DmsetupShell(lock)];
    onTestFinished(() => next.close());
    await expect(first.run(['orphan'])).rejects.toThrow('its shell ended');
    first.close();
    const refusal = await next.run(['table']).catch(String);
    writeFileSync(gate, '\n');
    expect(refusal).toContain('an earlier command has not ended');
    await expect.poll(() => next.isAlone(), { timeout: 30_000 }).toBe(true);
    expect(await next.run(['table'])).toBe('');
  });
});
