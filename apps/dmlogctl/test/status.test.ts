import { mkdirSync } from 'node:fs';
import { stripVTControlCharacters } from 'node:util';
import type { Connection } from '@dmlog/control';
import type { MirrorView } from '@dmlog/mirrors/internal';
import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it, vi } from 'vitest';
import { status } from '../src/commands/status.js';
import type { Environment } from '../src/shell/environment.js';
import { formatForTerminal } from '../src/views/status-table.js';
import { frame } from '../src/views/top-frame.js';
import { top } from '../src/views/top-screen.js';
import { BOUND, fakeDmsetup, scratch, start, TestDaemon } from './helpers/daemon.js';
import { CLUSTER, daemonStatus, logStatus } from './helpers/status.js';

const PLAIN = { columns: 80, colours: false };

const mirror = (name: string, uuid: string, letters: string): MirrorView => ({
  name,
  uuid,
  holdsWrites: true,
  lacksLeg: false,
  log: null,
  legs: [...letters].map((health, i) => ({
    device: `8:${16 * i}`,
    path: `/dev/sd${'abc'[i]}`,
    health,
  })) as never,
});

/** What people have: LVM's names and uuids, a name of their own, all that can be wrong. */
const UUID = 'LVM-Xt3qTuzWcL1WQ8hXoVvOaaDhC9ZcPrcLeTk0vlVx9mIp2aYpXvpx1wqZ3Gzc';
const LOGS = [
  logStatus(UUID, {
    dmName: 'vg0-a--volume--with--a--rather--long--name--01',
    type: 'disk',
    logDevice: '/dev/vg0/log',
  }),
  logStatus('u-copy', { dmName: 'data', inSyncCount: 3, dirtyCount: 13, recovering: 3 }),
  logStatus('u-leg', { dmName: 'home', legFailures: 1 }),
  logStatus('u-log', { dmName: 'mail', type: 'disk', logDevice: '/dev/sdd', deviceStatus: 'D' }),
  logStatus('u-lost', { dmName: 'web', needsTable: 'lost-writes' }),
  logStatus('u-cluster', { dmName: 'gfs', type: 'clustered-disk', cluster: { ...CLUSTER, quorate: false } }),
];
const SEEN = {
  status: daemonStatus(LOGS),
  progress: new Map([[`u-copy ${LOGS[1]?.luid}`, { bytesPerSecond: 12.5 * 2 ** 20, secondsLeft: 3724 }]]),
  mirrors: [mirror('home', 'u-leg', 'AD'), mirror('data', 'u-copy', 'AA')],
};

describe('status on a terminal', () => {
  it('has name, health, what is in sync and how fast the rest comes, in 80 columns', () => {
    const lines = formatForTerminal('singled', SEEN, PLAIN).split('\n');
    expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(80);
    expect(lines[1]).toMatch(/^NAME +HEALTH +IN SYNC +PROGRESS/);
    const healthOf = (name: string): string | undefined =>
      lines.find((line) => line.startsWith(`${name} `))?.split(/ {2,}/)[1];
    expect(['data', 'home', 'mail', 'web', 'gfs'].map(healthOf)).toEqual([
      'copying',
      'leg failed',
      'log failed',
      'in doubt',
      'no quorum',
    ]);
    expect(lines.find((line) => line.startsWith('data '))).toContain('18.75 %  12.5 MiB/s, 1h 2m left');
    // Volumes differ in the end of their names.
    expect(lines[2]).toMatch(/^vg0-\S+…\S+name--01 +ok +100 %/);
    expect(lines.join(' ').replaceAll(/ +/g, ' ')).toContain(
      'home: leg /dev/sdb (8:16) is D: a write failed; the affected writes wait in the kernel → repair the leg, then: dmlogctl recover home',
    );
  });

  it('uses the room that there is, and shows in red what is wrong', () => {
    const only = { ...SEEN, status: daemonStatus([logStatus('u-leg', { dmName: 'home' })]) };
    const [, titles] = formatForTerminal('singled', only, { columns: 200, colours: true }).split('\n');
    expect(titles).toMatch(/PROGRESS +LEGS +DIRTY +SIZE +TYPE +LOG DEVICE +UUID$/);
    expect(formatForTerminal('singled', only, { columns: 80, colours: true })).toContain(
      '\x1b[31;1mleg failed\x1b[',
    );
    expect(formatForTerminal('singled', only, PLAIN)).not.toContain('\x1b');
    const none = formatForTerminal('singled', { ...SEEN, status: daemonStatus([]) }, PLAIN);
    expect(none).toContain('dmlogctl create');
  });

  it('has no rate of copying in the first frame of top', () => {
    const look = { ...SEEN, requests: { boundsSeconds: [1], types: [] }, regions: null, atMs: 0 };
    const looks = { now: look, before: look, earlier: look };
    const lines = frame('singled', looks, { selected: 0, paused: false }, { ...PLAIN, rows: 30 });
    expect(lines.find((line) => line.startsWith('data '))).toMatch(/18\.75 % +- +-$/);
  });

  it('is as wide as the terminal in top, too', () => {
    const look = { ...SEEN, requests: { boundsSeconds: [1], types: [] }, regions: null, atMs: 0 };
    const looks = { now: look, before: look, earlier: look };
    const size = { columns: 80, rows: 30, colours: false };
    const lines = frame('singled', looks, { selected: 9, paused: false }, size);
    expect(Math.max(...lines.map((line) => stripVTControlCharacters(line).length))).toBeLessThanOrEqual(80);
    expect(lines[3]).toMatch(/^NAME +HEALTH +IN SYNC +RATE +LEFT/);
  });
});

describe('the columns of status', () => {
  it('can be chosen, by name or by title, and all be had', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024 nosync');
    const chosen = await daemon.ctl(['status', '--columns', 'name,IN SYNC,health']);
    expect(chosen).toMatchObject({ code: 0, out: 'NAME        IN SYNC  HEALTH\nmirror-u-1  100 %    ok\n' });
    const wide = (await daemon.ctl(['status', '--wide'])).out.split('\n')[1];
    expect(wide).toMatch(/^NAME +HEALTH .* UUID +LUID$/);
    const wrong = await daemon.ctl(['status', '--columns', 'name,helth']);
    expect(wrong).toMatchObject({ code: 64, error: expect.stringContaining('There is no column "helth"') });
    const { logs } = JSON.parse((await daemon.ctl(['status', '--json'])).out);
    expect(logs[0].condition).toEqual({ level: 'good', text: 'ok' });
  });
});

describe('a dmsetup that fails', () => {
  function look(code: string, { hasMapper = true, transport = 'batch' } = {}) {
    const sysfsRoot = scratch();
    if (hasMapper) mkdirSync(`${sysfsRoot}/class/misc/device-mapper`, { recursive: true });
    const found = { ...daemonStatus([logStatus('u-1', { dmName: 'm' })]), transport: { name: transport } };
    const connection = { program: 'singled', status: async () => ({ raw: found, status: found }) };
    const printed: unknown[] = [];
    const environment = {
      sysfsRoot,
      mirrorsDirectory: sysfsRoot,
      terminal: {},
      signal: new AbortController().signal,
      out: (text: unknown) => void printed.push(text),
      dmsetup: () => Promise.reject(Object.assign(new Error('dmsetup table: broken'), { code })),
    };
    const given = [connection as unknown as Connection, environment as unknown as Environment] as const;
    return {
      printed,
      status: () => status(given[0], { rate: false }, given[1]),
      top: () => top(given[0], { interval: 1 }, given[1]),
    };
  }

  it.each([
    ['ERR_DMSETUP', 71],
    ['ERR_DMSETUP_FORBIDDEN', 77],
  ])("with %s fails top, and status after the daemon's part", async (code, exitCode) => {
    const command = look(code);
    const failure = { exitCode, message: expect.stringContaining('dmsetup table: broken') };
    await expect(command.top()).rejects.toMatchObject(failure);
    await expect(command.status()).rejects.toMatchObject(failure);
    expect(command.printed.join('')).toContain('u-1');
  });

  it.each([{ hasMapper: false }, { transport: 'loopback' }])(
    'fails nothing where the logs cannot have a mirror: %o',
    async (machine) => expect(await look('ERR_DMSETUP', machine).status()).toBe(0),
  );
});

describe('wait', () => {
  const tableOf = (letters: string) => ({
    table: 'm: 0 16384 mirror userspace 3 u-1 core 1024 2 8:0 0 8:16 0 1 handle_errors\n',
    status: `m: 0 16384 mirror 2 8:0 8:16 16/16 1 ${letters} 1 core\n`,
  });

  it('ends when all regions of the mirror are in sync', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024');
    const { dmsetup } = fakeDmsetup(tableOf('AA'));
    const waiting = start(daemon.args(['wait', 'm']), { dmsetup, display: PLAIN });
    await vi.waitFor(() => expect(waiting.out).toContain('mirror-u-1: 0.00 % in sync'), BOUND);
    for (let region = 0; region < 16; region++) await daemon.ask('u-1', R.SET_REGION_SYNC, [region, 1]);
    expect(await waiting.ended).toMatchObject({ code: 0, error: '' });
    expect(waiting.out).toContain('\r\x1b[Kall regions are in sync\n');
  });

  it('does not say "in sync" if dmsetup fails', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024 nosync');
    const dmsetup = () => Promise.reject(new Error('dmsetup table: broken'));
    expect(await daemon.ctl(['wait'], { dmsetup })).toMatchObject({
      code: 71,
      out: '',
      error: expect.stringContaining('dmsetup table: broken'),
    });
  });

  it('says why it does not wait on: a failed leg, the time, an unknown name, no daemon', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024');
    const { dmsetup } = fakeDmsetup(tableOf('AD'));
    const failed = await daemon.ctl(['wait', 'm'], { dmsetup });
    expect(failed).toMatchObject({
      code: 75,
      error: expect.stringMatching(/leg 8:16 is D.*dmlogctl recover m/),
    });
    const late = await daemon.ctl(['wait', '--timeout', '0.1'], fakeDmsetup(tableOf('AA')));
    expect(late).toMatchObject({ code: 75, out: '', error: expect.stringContaining('0.00 % in sync') });
    expect(await daemon.ctl(['wait', 'n'], { dmsetup })).toMatchObject({ code: 66 });
    expect(await daemon.ctl(['--runtime-dir', '/nonexistent', 'wait'])).toMatchObject({ code: 69 });
  });
});
