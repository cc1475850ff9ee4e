import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { dmsetup, dmsetupIn } from '../src/run.js';
import { NOT_FOUND, type RunOptions, ShellPool } from '../src/shell.js';

const shells = new ShellPool();
const run = (script: string, options: Partial<RunOptions> = {}) =>
  shells.run('sh', ['-c', script], { timeoutMs: 60_000, ...options });

let directory = '';
const inScratch = (name: string): string => join(directory, name);
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'shell-'));
  execFileSync('mkfifo', [inScratch('gate')]);
});
afterEach(() => {
  vi.useRealTimers();
  vi.unstubAllEnvs();
  rmSync(directory, { recursive: true });
});

/** Starts a program that waits at the gate, and returns once it runs. */
async function startWaiting(options: Partial<RunOptions> = {}) {
  const ready = inScratch('ready');
  execFileSync('mkfifo', [ready]);
  const script = `echo $$ $PPID >${ready}; read word <${inScratch('gate')}; echo late; echo >${inScratch('done')}`;
  const end = run(script, options).catch(String);
  const [pid = 0, shell = 0] = readFileSync(ready, 'utf8').split(' ').map(Number);
  return { end, pid, shell };
}

/** A zombie has no command line. */
function isRunning(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`).length > 0;
  } catch {
    return false;
  }
}

describe('a pool of shells', () => {
  it('gives each program its own answer, after a failure and side by side', async () => {
    await expect(run('echo half; echo broken >&2; exit 3')).rejects.toMatchObject({
      message: expect.stringMatching(/: broken$/),
      exitCode: 3,
      output: 'half\n',
    });
    const gate = inScratch('gate');
    expect(await Promise.all([run(`cat ${gate}`), run(`cat >${gate}`, { input: "it's $1\n" })])).toEqual([
      "it's $1\n",
      '',
    ]);
    await expect(run('\0')).rejects.toThrow('null byte');
    expect(await run('echo warning >&2; cat')).toBe('');
  });

  it('passes long texts whole', async () => {
    const input = 'größer 1\n'.repeat(300_000);
    expect((await run('cat', { input })) === input).toBe(true);
  });

  it("runs programs, and none of the shell's own commands", async () => {
    await expect(shells.run('exit', ['0'], { timeoutMs: 60_000 })).rejects.toMatchObject({
      exitCode: NOT_FOUND,
    });
  });

  it('uses a shell again, unless the environment has changed', async () => {
    const first = await run('echo $PPID $SHELL_TEST');
    expect(await run('echo $PPID $SHELL_TEST')).toBe(first);
    vi.stubEnv('SHELL_TEST', 'set');
    expect(await run('echo $SHELL_TEST')).toBe('set\n');
  });

  it('kills a program at its timeout', async () => {
    vi.useFakeTimers();
    const { end, pid } = await startWaiting();
    vi.advanceTimersByTime(60_000);
    vi.useRealTimers();
    expect(await end).toContain('no answer within 60 s');
    await expect.poll(() => isRunning(pid), { timeout: 30_000 }).toBe(false);
  });

  it('lets a program outlive its timeout, and gives its late output to no other', async () => {
    vi.useFakeTimers();
    const { end } = await startWaiting({ outlivesTimeout: true });
    vi.advanceTimersByTime(60_000);
    vi.useRealTimers();
    expect(await end).toContain('no answer within 60 s');
    const next = `echo >${inScratch('gate')}; until [ -e ${inScratch('done')} ]; do sleep 0.01; done; echo own`;
    expect(await run(next)).toBe('own\n');
    expect(existsSync(inScratch('done'))).toBe(true);
  });

  it('ends a running program at an interrupt, and keeps an idle shell for the clean-up', async () => {
    const { end, pid, shell } = await startWaiting();
    const idle = await run('echo $PPID');
    for (const each of [shell, Number(idle)]) process.kill(each, 'SIGINT');
    expect(await run('echo $PPID')).toBe(idle);
    expect(await end).toContain('its shell ended (130)');
    await expect.poll(() => isRunning(pid), { timeout: 30_000 }).toBe(false);
  });
});

describe('dmsetup', () => {
  const fake = (script: string): void => {
    writeFileSync(inScratch('dmsetup'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
  };

  it('keeps a table out of its arguments, and waits for udev except in a resume', async () => {
    fake('printf "%s." "$@"; cat');
    expect(await dmsetup(['load', 'm'], '0 8 crypt key\n')).toBe('load.m.0 8 crypt key\n');
    expect(await dmsetup(['remove', 'm'])).toBe('remove.m.');
    expect(await dmsetup(['resume', 'm'])).toBe('resume.--noudevsync.m.');
  });

  it('says what to do without the rights, or without the program', async () => {
    fake('echo "open failed: Permission denied" >&2; echo "Command failed." >&2; exit 1');
    await expect(dmsetup(['table'])).rejects.toMatchObject({
      code: 'ERR_DMSETUP_FORBIDDEN',
      message: 'dmsetup table: open failed: Permission denied; run this as root',
    });
    const absent = dmsetupIn((_, args, options) => shells.run(inScratch('absent'), args, options), false);
    await expect(absent(['table'])).rejects.toMatchObject({
      code: 'ERR_DMSETUP',
      message: expect.stringMatching(/install dmsetup$/),
    });
  });
});
