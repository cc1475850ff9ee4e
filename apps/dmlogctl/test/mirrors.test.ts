import path from 'node:path';
import { createLogger } from '@dmlog/daemon';
import { ControlServer } from '@dmlog/daemon/internal';
import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it, onTestFinished } from 'vitest';
import { fakeDmsetup, run, scratch, TestDaemon } from './helpers/daemon.js';

const MIB = 1 << 20;
const devices = { deviceBytes: async (device: string) => (device === '/dev/a' ? 16 * MIB : 20 * MIB) };
const STATUS = '0 32768 mirror 2 98:0 98:16 32/32 1 AA 1 core\n';

describe('mirror create', () => {
  it('builds the table from legs, log and region size', async () => {
    const { dmsetup, calls } = fakeDmsetup({ create: '' });
    const args = ['--leg', '/dev/a', '/dev/b', '--log', '/dev/log', '--region-size', '512K', '--uuid', 'U'];
    expect(await run(['mirror', 'create', 'm', ...args], { dmsetup, ...devices })).toMatchObject({
      code: 0,
      error: '',
    });
    expect(calls).toEqual([
      'create m --table 0 32768 mirror userspace 4 U disk /dev/log 1024 2 /dev/a 0 /dev/b 0 1 handle_errors',
    ]);
  });

  it('prints the commands of a dry run, and runs none', async () => {
    const args = [
      '--leg',
      '/dev/a',
      '--leg',
      '/dev/b',
      '--clustered',
      '--sync',
      'nosync',
      '--no-handle-errors',
      '--integrated-flush',
      '--uuid',
      'U',
      '--dry-run',
    ];
    const { out } = await run(['mirror', 'create', 'm', ...args], devices);
    expect(out).toBe(
      "dmsetup create m --table '0 32768 mirror userspace 5 U integrated_flush clustered-core 1024 nosync 2 /dev/a 0 /dev/b 0'\n",
    );
  });

  it.each([
    [['--leg', '/dev/a'], /two legs/],
    [['--leg', '/dev/a', '/dev/b', '--region-size', '3K'], /power of two/],
    [['--leg', '/dev/a', '/dev/b', '--region-size', '32M'], /less than a region/],
    [['--leg', '/dev/a', '/dev/b', '--region-size', 'big'], /give bytes/],
    [[], /--leg/],
  ])('refuses %j', async (args, message) => {
    const result = await run(['mirror', 'create', 'm', ...args], devices);
    expect(result.code).toBe(64);
    expect(result.error).toMatch(message);
  });

  it('says what dmsetup said', async () => {
    const { dmsetup } = fakeDmsetup({});
    const result = await run(['mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b'], { dmsetup, ...devices });
    expect(result).toMatchObject({ code: 71 });
    expect(result.error).toContain('dmesg');
  });
});

describe('mirror attach and handover', () => {
  const kernelDisk = '0 32768 mirror disk 3 8:32 1024 sync 2 8:0 0 8:16 0 1 handle_errors\n';
  const oursDisk =
    '0 32768 mirror userspace 5 U integrated_flush disk 8:32 1024 2 8:0 0 8:16 0 1 handle_errors\n';

  const live = { info: 'L--w', load: '', resume: '' };

  it('exchange the tables of a disk log in one step, without sync', async () => {
    const { dmsetup, calls } = fakeDmsetup({ ...live, 'table m': kernelDisk });
    await run(['mirror', 'attach', 'm', '--uuid', 'U'], { dmsetup });
    expect(calls.slice(2)).toEqual([
      'load m < 0 32768 mirror userspace 4 U disk 8:32 1024 2 8:0 0 8:16 0 1 handle_errors',
      'resume --noflush m',
    ]);
    const back = fakeDmsetup({ ...live, 'table m': oursDisk });
    await run(['mirror', 'handover', 'm'], { dmsetup: back.dmsetup });
    expect(back.calls.slice(2)).toEqual([
      'load m < 0 32768 mirror disk 2 8:32 1024 2 8:0 0 8:16 0 1 handle_errors',
      'resume --noflush m',
    ]);
  });

  it('keep the segments beside the mirror, the write protection, and the log device in use', async () => {
    const typed = oursDisk.replace('8:32', '/dev/mapper/renamed');
    const { dmsetup, calls } = fakeDmsetup({
      ...live,
      'table m': `${typed}32768 8 linear 8:48 0\n`,
      info: 'L--r',
      deps: '4 dependencies\t: (254, 3) (8, 48) (8, 16) (8, 0)',
    });
    expect(await run(['mirror', 'handover', 'm'], { dmsetup })).toMatchObject({ code: 0, error: '' });
    expect(calls).toContain(
      'load --readonly m < 0 32768 mirror disk 2 254:3 1024 2 8:0 0 8:16 0 1 handle_errors\n32768 8 linear 8:48 0',
    );
    const printed = await run(['mirror', 'handover', 'm', '--dry-run'], { dmsetup });
    expect(printed.out).toMatch(/^printf .* \| dmsetup load --readonly m\ndmsetup resume --noflush m\n$/);
  });

  it('believe a core log only while the mirror is suspended and all of it is in sync', async () => {
    const core = '0 32768 mirror core 1 1024 2 8:0 0 8:16 0 1 handle_errors\n';
    const answers = { ...live, 'table m': core, suspend: '' };
    const synced = fakeDmsetup({ ...answers, status: STATUS });
    await run(['mirror', 'attach', 'm', '--uuid', 'U'], { dmsetup: synced.dmsetup });
    expect(synced.calls.slice(2)).toEqual([
      'suspend --noflush m',
      'status m',
      'load m < 0 32768 mirror userspace 4 U core 1024 nosync 2 8:0 0 8:16 0 1 handle_errors',
      'resume --noflush m',
    ]);
    for (const status of [STATUS.replace('32/32', '31/32'), STATUS.replace('AA', 'AD')]) {
      const half = fakeDmsetup({ ...answers, status });
      const { out } = await run(['mirror', 'attach', 'm', '--uuid', 'U'], { dmsetup: half.dmsetup });
      expect(half.calls).toContain(
        'load m < 0 32768 mirror userspace 3 U core 1024 2 8:0 0 8:16 0 1 handle_errors',
      );
      expect(out).toMatch(/all will be copied again\n$/);
    }
  });

  it('never leave a mirror suspended', async () => {
    const core = '0 32768 mirror core 1 1024 2 8:0 0 8:16 0 1 handle_errors\n';
    const answers = { 'table m': core, info: 'L--w', suspend: '', status: STATUS };
    const { dmsetup, calls } = fakeDmsetup({ ...answers, resume: '' });
    const failed = await run(['mirror', 'attach', 'm'], { dmsetup });
    expect(failed.code).toBe(71);
    expect(failed.error).toMatch(/dmsetup load m.*; m keeps its old table/);
    expect(calls.at(-1)).toBe('resume --noflush m');
    // The worst: then somebody has to know at once.
    const stuck = fakeDmsetup(answers);
    const { code, error } = await run(['mirror', 'attach', 'm'], { dmsetup: stuck.dmsetup });
    expect(code).toBe(71);
    expect(error).toMatch(/m IS SUSPENDED, and all its I\/O waits.*dmsetup resume m/);
  });

  it('leave a device alone on which somebody else is at work', async () => {
    const { dmsetup, calls } = fakeDmsetup({ ...live, 'table m': kernelDisk, info: 'L-sw' });
    expect(await run(['mirror', 'attach', 'm'], { dmsetup })).toMatchObject({ code: 75 });
    expect(calls.some((call) => /^(load|suspend|resume)/.test(call))).toBe(false);
  });

  it('refuse what cannot be moved, and what is no mirror', async () => {
    const at = (table: string) => ({ dmsetup: fakeDmsetup({ ...live, 'table m': table }).dmsetup });
    expect(await run(['mirror', 'attach', 'm'], at(oursDisk))).toMatchObject({ code: 64 });
    expect(await run(['mirror', 'handover', 'm'], at(kernelDisk))).toMatchObject({ code: 64 });
    const clustered = oursDisk.replace(' disk', ' clustered-disk');
    expect((await run(['mirror', 'handover', 'm'], at(clustered))).error).toContain('clustered');
    expect(await run(['mirror', 'attach', 'm'], at('0 8 linear 8:0 0'))).toMatchObject({ code: 66 });
    expect(await run(['mirror', 'remove', 'm'], at('0 8 linear 8:0 0'))).toMatchObject({ code: 66 });
    expect(await run(['mirror', 'remove', 'x'], at(kernelDisk))).toMatchObject({ code: 66 });
    for (const uuid of ['', 'two words', 'x'.repeat(129)])
      expect(await run(['mirror', 'attach', 'm', '--uuid', uuid], at(kernelDisk))).toMatchObject({
        code: 64,
      });
  });
});

describe('refresh and recover', () => {
  const table = '0 16384 mirror userspace 3 u-1 core 1024 2 8:0 0 8:16 0 1 handle_errors';

  it('reload the tables of the logs that are named, by name or uuid', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024 nosync');
    const { dmsetup, calls } = fakeDmsetup({
      table: `m: ${table}\nn: ${table.replace('u-1', 'u-2')}\n`,
      info: 'L--w',
      load: '',
      resume: '',
    });
    expect(await daemon.ctl(['refresh', 'mirror-u-1'], { dmsetup })).toMatchObject({ code: 0, error: '' });
    expect(calls.slice(1)).toEqual([
      'info -c --noheadings -o attr m',
      `load m < ${table}`,
      'resume --noflush m',
    ]);
    expect(await daemon.ctl(['refresh', 'nobody'], { dmsetup })).toMatchObject({ code: 66 });
    expect(await daemon.ctl(['refresh'], { dmsetup })).toMatchObject({ code: 64 });
    // The daemon knows no such name; dmsetup does, in both ways of writing it.
    const spaced = fakeDmsetup({ table: `my mirror: ${table}\n`, info: 'L--w', load: '', resume: '' });
    for (const name of ['my mirror', 'my\\x20mirror'])
      expect(await daemon.ctl(['refresh', name], { dmsetup: spaced.dmsetup })).toMatchObject({ code: 0 });
    const busy = fakeDmsetup({ table: `m: ${table}\n`, info: 'LIsw' });
    expect(await daemon.ctl(['refresh', '--all'], { dmsetup: busy.dmsetup })).toMatchObject({ code: 75 });
  });

  it.each([
    ['the same table', table, 0, [`load m < ${table}`, 'resume --noflush m']],
    ['a different table', table.replace('8:16', '8:32'), 75, []],
  ])('finish what a command that died has begun where %s waits', async (_, inactive, code, then) => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024 nosync');
    const left = fakeDmsetup({
      table: `m: ${table}\n`,
      info: 'LI-w',
      'table --inactive m': `${inactive}\n`,
      load: '',
      resume: '',
    });
    expect(await daemon.ctl(['refresh', '--all'], { dmsetup: left.dmsetup })).toMatchObject({ code });
    expect(left.calls.slice(2)).toEqual(['table --inactive m', ...then]);
  });

  it('recover reloads only what needs it, and waits until it is in sync', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-1', '16384 core 1024 nosync');
    await daemon.resume('u-20', '16384 core 1024 nosync');
    await daemon.ask('u-1', R.SET_REGION_SYNC, [3, 0]);
    const { dmsetup, calls } = fakeDmsetup({
      table: `m: ${table}\n`,
      status: 'm: 0 16384 mirror 2 8:0 8:16 15/16 1 AA 1 core\n',
      info: 'L--w',
      load: '',
      resume: '',
    });
    const late = await daemon.ctl(['recover', '--timeout', '0'], { dmsetup });
    expect(late).toMatchObject({ code: 75 });
    expect(late.error).toContain('u-1');
    expect(calls.filter((call) => call.startsWith('load'))).toEqual([`load m < ${table}`]);
    await daemon.ask('u-1', R.SET_REGION_SYNC, [3, 1]);
    expect(await daemon.ctl(['recover'], { dmsetup })).toMatchObject({ code: 0 });
  });

  it('reload nothing on a node without quorum, which knows no region: the mirror would be blocked', async () => {
    const directory = scratch();
    const counts = { regionCount: 16, inSyncCount: 0, dirtyCount: 0, regionSizeSectors: 1024, lazyCount: 0 };
    const totals = { requests: 1, writes: 0, bytesWritten: 0, legFlushes: 0, legFlushFailures: 0 };
    const nobody = { nodeId: 1, ring: null, writer: null, committed: null, members: [], needReload: [] };
    const nothing = { position: 0, digest: null, staleCount: 0, givenUpCount: 0, waitingMessages: 0 };
    const cluster = { ...nobody, ...nothing, quorate: false, phase: 'introducing', mirror: 'live' };
    const table = { uuid: 'u-1', luid: '0x0', dmName: 'm', type: 'clustered-core', targetSectors: 16384 };
    const shown = { ...table, ...counts, ...totals, state: 'live', recovering: null, logDevice: null };
    const log = {
      ...shown,
      deviceStatus: null,
      cluster: { ...cluster, refusal: null, keepsImage: false, counters: {} },
    };
    const status = { version: '1', pid: 1, uptimeSeconds: 1, transport: { name: 'batch' }, logs: [log] };
    const { logger } = createLogger({ name: 'clusterd', level: 'silent' });
    const socket = path.join(directory, 'clusterd.sock');
    const control = new ControlServer({ path: socket, logger, methods: { status: () => status } });
    await control.listen();
    onTestFinished(() => control.close());
    for (const command of [['recover'], ['refresh', '--all'], ['refresh', 'm', '--dry-run']]) {
      const { code, error } = await run(['--runtime-dir', directory, ...command]);
      expect({ command, code }).toEqual({ command, code: 75 });
      expect(error).toMatch(/^dmlogctl: m \(u-1\): this node has no quorum, .*nothing was reloaded/);
    }
    const { out } = await run(['--runtime-dir', directory, 'status', '--json']);
    expect(JSON.parse(out).logs).toMatchObject([{ regionsKnown: false, resyncSecondsLeft: null }]);

    // `dmsetup status` does not return on such a node.
    const dmsetup = async ([verb]: readonly string[]) =>
      verb === 'status'
        ? new Promise<string>(() => {})
        : 'm: 0 16384 mirror userspace 3 u-1 clustered-core 1024 2 8:0 0 8:16 0\n';
    for (const command of [['status', '--wide'], ['doctor'], ['recover'], ['wait', '--timeout', '1']]) {
      const said = await run(['--runtime-dir', directory, ...command], { dmsetup });
      expect(said.out + said.error).toContain('no quorum');
    }
  });
});
