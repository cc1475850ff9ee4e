import { spawn } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { batchTransport } from '@dmlog/connector';
import pino from 'pino';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { rejection, scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { otherDaemonOf, otherListeners, watchForOtherDaemons } from '../src/process/other-daemons.js';
import { preflight } from '../src/process/preflight.js';
import { describeAsRoot } from './helpers/root.js';

/** Opens the connector group as the reference daemon does, under its name, and says so. */
async function pretendToBe(program: string, uid: number): Promise<number> {
  const addon = path.resolve(
    import.meta.dirname,
    `../../connector/prebuilds/linux-${process.arch}/dmlog_connector.node`,
  );
  // Some versions of node name their main thread anew.
  const script = `require('node:fs').writeFileSync('/proc/self/comm', ${JSON.stringify(program)});
    const addon = require(${JSON.stringify(addon)});
    addon.open(new ArrayBuffer(32768), new ArrayBuffer(480), 7, 65536, false, 0, () => {}, () => {});
    if (${uid} !== 0) { process.setgid(${uid}); process.setuid(${uid}); }
    console.log('open'); setInterval(() => {}, 1e6);`;
  const child = spawn(process.execPath, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void child.kill('SIGKILL'));
  await new Promise((resolve, reject) => {
    child.stdout.once('data', resolve);
    child.once('error', reject);
    child.once('exit', () => reject(new Error('ended')));
  });
  return child.pid as number;
}

describe('a daemon that serves', () => {
  it('says loudly that the reference daemon was started beside it, once for each that it sees', () => {
    vi.useFakeTimers();
    onTestFinished(() => void vi.useRealTimers());
    const lines: { level: number; rival: number; msg: string }[] = [];
    const logger = pino({ level: 'info' }, { write: (line: string) => void lines.push(JSON.parse(line)) });
    const listener = (pid: number, program: string, uid = 0) => ({ pid, program, uid, inode: String(pid) });
    let listeners = [listener(1, 'node'), listener(2, 'cmirrord', 1000)];
    const end = watchForOtherDaemons(logger, () => listeners);
    onTestFinished(end);
    const looks = () => vi.advanceTimersByTime(15_000);
    looks();
    expect(lines).toEqual([]);
    listeners = [...listeners, listener(3, 'cmirrord')];
    looks();
    looks();
    expect(lines).toMatchObject([
      {
        level: 50,
        rival: 3,
        msg: expect.stringMatching(/^cmirrord \(process 3\) answers the kernel beside this daemon/),
      },
    ]);
    listeners = [];
    looks();
    listeners = [listener(3, 'cmirrord')];
    looks();
    expect(lines).toHaveLength(2);
    end();
    listeners = [listener(4, 'cmirrord')];
    looks();
    expect(lines).toHaveLength(2);
  });
});

describeAsRoot('other daemons', () => {
  it('finds the reference daemon by its socket, and refuses to start beside it', async () => {
    const pid = await pretendToBe('cmirrord', 0);
    expect(otherDaemonOf(otherListeners())).toMatchObject({ pid, program: 'cmirrord', uid: 0 });
    const error = await rejection(async () => preflight());
    expect(error).toMatchObject({ code: 'ERR_ALREADY_RUNNING' });
    expect(error.message).toContain(`cmirrord (process ${pid}) serves dirty logs on this host already`);
  });

  it("is not kept from starting by a process of a user's that bears the name, but warns of it", async () => {
    const pid = await pretendToBe('clogd', 65534);
    const listeners = otherListeners();
    expect(listeners).toContainEqual(expect.objectContaining({ pid, uid: 65534 }));
    expect(otherDaemonOf(listeners.filter((listener) => listener.pid === pid))).toBeNull();
  });

  it('is not kept from starting by a set-uid program that a user runs under that name', async () => {
    const file = path.join(scratchDirectory(), 'cmirrord');
    fs.symlinkSync('/usr/bin/perl', file);
    // PF_NETLINK, SOCK_DGRAM, NETLINK_CONNECTOR; struct sockaddr_nl with group 7. Then its real user is
    // somebody else, as where su asks for a password.
    const script =
      'socket(S, 16, 2, 11) or die; bind(S, pack("SSLL", 16, 0, $$, 1 << 6)) or die; $< = 65534; $| = 1; print "open"; sleep 1e6';
    const child = spawn(file, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
    onTestFinished(() => void child.kill('SIGKILL'));
    await new Promise((resolve) => child.stdout.once('data', resolve));
    const found = otherListeners().filter(({ pid }) => pid === child.pid);
    expect(found).toMatchObject([{ program: 'cmirrord', uid: 65534 }]);
    expect(otherDaemonOf(found)).toBeNull();
  });

  it('does not take its own socket for another daemon', async () => {
    const transport = batchTransport();
    onTestFinished(() => transport.close());
    expect(otherListeners().map(({ pid }) => pid)).not.toContain(process.pid);
  });
});
