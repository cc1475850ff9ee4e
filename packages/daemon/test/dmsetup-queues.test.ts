import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { concurrentDmsetup, LockedDmsetup, serialDmsetup } from '../src/devices/dmsetup.js';

function fakeDmsetup(directory: string, script: string): void {
  writeFileSync(join(directory, 'dmsetup'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
  onTestFinished(() => void vi.unstubAllEnvs());
}

describe("the daemon's dmsetup", () => {
  const ECHO =
    '[ "$1" = fail ] && { echo "no such device" >&2; exit 1; }\n[ "$1" = die ] && kill -9 $PPID\nprintf "%s." "$@"; cat';

  it('gets arguments and input, waits for no udev, and says what went wrong', async () => {
    fakeDmsetup(scratchDirectory(), ECHO);
    expect(await concurrentDmsetup(['load', 'my mirror'], '0 8 linear')).toBe('load.my mirror.0 8 linear');
    expect(await concurrentDmsetup(['load', 'm'], '0 8 linear\n')).toBe('load.m.--table.0 8 linear.');
    expect(await concurrentDmsetup(['remove', 'm'])).toBe('remove.--noudevsync.m.');
    await expect(concurrentDmsetup(['fail'])).rejects.toThrow('dmsetup fail: no such device');
  });

  it('runs commands in turn, and goes on after a shell has died', async () => {
    fakeDmsetup(scratchDirectory(), ECHO);
    const run = serialDmsetup();
    const answers = [run(['load', "my 'mirror'", '$HOME'], '0 8 linear\n8 8 error\n'), run(['table'])];
    expect(await Promise.all(answers)).toEqual(["load.my 'mirror'.$HOME.0 8 linear\n8 8 error\n", 'table.']);
    await expect(run(['fail'])).rejects.toThrow('dmsetup fail: no such device');
    await expect(run(['die'])).rejects.toThrow('dmsetup die: its shell ended (SIGKILL)');
    expect(await run(['info', 'm'])).toBe('info.m.');
  });

  it('runs nothing while a command is left of another shell with the same lock', async () => {
    const directory = scratchDirectory();
    const [lock, gate] = [join(directory, 'lock'), join(directory, 'gate')];
    execFileSync('mkfifo', [gate]);
    fakeDmsetup(directory, `[ "$1" = orphan ] || exit 0\nkill -9 $PPID\nread word < '${gate}'`);
    const [first, next] = [new LockedDmsetup(lock), new LockedDmsetup(lock)];
    onTestFinished(() => next.close());
    await expect(first.run(['orphan'])).rejects.toThrow('its shell ended');
    first.close();
    const refusal = await next.run(['table']).catch(String);
    writeFileSync(gate, '\n');
    expect(refusal).toContain('an earlier command has not ended');
    await expect.poll(() => next.isAlone(), { timeout: 30_000 }).toBe(true);
    expect(await next.run(['table'])).toBe('');
    await expect(first.run(['table'])).rejects.toThrow('no longer serves the mirror');
  });
});
