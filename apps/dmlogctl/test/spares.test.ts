import type { LogStatus } from '@dmlog/control';
import { beforeEach, describe, expect, it } from 'vitest';
import { Computer } from './helpers/computer.js';
import { run } from './helpers/daemon.js';
import { logStatus, serveStatus } from './helpers/status.js';

const EXT4 = { isLog: false, signatures: [{ what: 'an ext4 file system', id: '1' }] };

let machine: Computer;
/** What the daemon says of the mirror. */
let told: Partial<LogStatus>;
beforeEach(async () => {
  told = {};
  machine = new Computer();
  const socket = await serveStatus(() => [logStatus('U', { dmName: 'm', ...told })]);
  machine.daemon = { ctl: (args, parts) => run(['--control-socket', socket, ...args], parts) };
});

const look = () => machine.run('monitor', '--once');

describe('a spare leg', () => {
  const loseThirdLeg = (secondsAgo: number): void => {
    machine.record(['a', 'b', 'sde'], ['sde'], 2);
    machine.away.add('sde');
    const staleSince = new Date(Date.now() - 1000 * secondsAgo).toISOString();
    told = { legs: [{ name: 'sde', deviceNumber: null, state: 'missing', staleSince }] };
  };
  beforeEach(async () => {
    machine.declare(['a', 'b']);
    await machine.run('up', 'm');
    machine.declare(['a', 'b', 'sde'], 'spares = ["/dev/c", "/dev/d"]\nspareAfterSeconds = 3600\n');
  });

  it('is taken after the declared time, and only if it is empty', async () => {
    machine.contents['c'] = EXT4;
    loseThirdLeg(1);
    expect(await look()).toMatchObject({ code: 0, out: '' });
    loseThirdLeg(3600);
    expect((await look()).error).toContain('m cannot take the spare /dev/c: /dev/c holds an ext4');
    expect(machine.legs).toBe('a d b');
    expect(machine.declared).toMatch(/"\/dev\/d",\n]\nlog.*\nspares = \[\n {2}"\/dev\/c",\n]/);
  });

  it('is declared as a leg after a power cut that came before the file was changed', async () => {
    machine.record(['a', 'b', 'd'], ['d']);
    await machine.run('down', 'm');
    await machine.run('up', 'm');
    machine.calls.length = 0;
    expect(await look()).toMatchObject({ code: 0 });
    expect(machine.calls).toEqual([]);
    expect(machine.declared).toContain('"/dev/b",\n  "/dev/d",\n]');
  });

  it('is not needed where leg remove gives the dead leg up', async () => {
    loseThirdLeg(1);
    expect((await machine.run('leg', 'remove', 'm', '/dev/sde')).out).toContain(
      'sde is no longer expected back',
    );
    expect(machine.tables.get('m')).toContain(' sync 2 ');
  });

  it('that nobody would take is found by doctor', async () => {
    machine.contents['d'] = EXT4;
    expect((await machine.run('doctor')).out).toMatch(
      /\/dev\/d holds an ext4.*systemctl start dmlog-monitor/s,
    );
  });

  it('must have a name that lasts', async () => {
    machine.declare(['a', 'b'], 'spares = ["/dev/sde"]\n');
    expect((await look()).error).toMatch(/m.toml.*4.*a spare is overwritten without asking/);
  });
});

describe('a mirror whose log device has failed, and then its first leg', () => {
  beforeEach(() => {
    machine.declare(['a', 'b'], 'waitSeconds = 0\nspareLogs = ["/dev/d"]\n');
    const failedLog = { device: '/dev/log', since: 1000 };
    machine.notes = [{ ...machine.record(['b', 'a'], ['a']), uuid: 'old', failedLog }];
    told = { failedLog: { ...failedLog, since: '2026-01-31T12:00:00.000Z' } };
    machine.record(['a', 'b']);
    machine.away.add('log');
  });

  it.each(['up m', 'mirror create m --leg /dev/a /dev/b --log /dev/log'])('starts by %s', async (command) => {
    expect((await machine.run(...command.split(' '))).error).toContain('its log is in memory');
    expect(machine.tables.get('m')).toContain(' core 1024 2 8:16 0 8:0 0 ');
  });

  it('does not start on the stale leg, which the old log calls complete', async () => {
    machine.away.clear();
    machine.away.add('b');
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 75,
      error: expect.stringContaining('a lacks writes'),
    });
  });

  it.each([
    ['the other leg of the old log', 'b'],
    ['no leg of the old log', 'd'],
  ])(
    'does not start on a replaced leg that is still declared, if the state file has %s',
    async (_, complete) => {
      const failedLog = { device: '/dev/log', since: 1000 };
      machine.notes = [{ ...machine.record([complete, 'c'], ['c']), uuid: 'old', mirror: 'm', failedLog }];
      machine.record(['a', 'b']);
      machine.declare(['a', complete], 'waitSeconds = 0\n');
      machine.away.clear();
      for (const leg of ['b', 'd']) machine.away.add(leg);
      expect(await machine.run('up', 'm')).toMatchObject({
        code: 75,
        error: expect.stringContaining('was not started'),
      });
      expect(machine.tables.has('m')).toBe(false);
    },
  );

  it('does not start with the old log once the log has moved', async () => {
    machine.away.clear();
    machine.notes = [{ ...machine.record(['a', 'b']), uuid: 'old', stamp: 7 }];
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 75,
      error: expect.stringContaining('outdated'),
    });
  });

  it.each(['monitor --once', 'adjust m', 'mirror log m /dev/log'])('gets it back by %s', async (command) => {
    await machine.run('up', 'm');
    machine.away.clear();
    expect(await machine.run(...command.split(' '))).toMatchObject({ code: 0 });
    expect(machine.tables.get('m')).toContain(' disk 8:64 1024 2 8:16 0 8:0 0 ');
  });

  it("takes the spare, and not another mirror's log under the old name", async () => {
    await machine.run('up', 'm');
    machine.away.clear();
    machine.record(['c', 'sde']);
    expect((await look()).error).toContain('/dev/log holds a dirty log');
    expect(machine.tables.get('m')).toContain(' disk 8:48 ');
    expect(machine.declared).toContain('log = "/dev/d"\nwaitSeconds = 0\nspareLogs = []');
  });

  it('never has its log on a leg', async () => {
    await machine.run('up', 'm');
    expect((await machine.run('mirror', 'log', 'm', '/dev/a', '--force')).error).toContain('the same device');
  });

  it.each(['status', 'doctor'])('is explained by %s', async (command) => {
    expect((await machine.run(command)).out).toMatch(
      /its log device \/dev\/log since 2026-01-31.*After a power cut.*\n.*dmlogctl mirror log m/,
    );
  });
});

it('a log device that died while the mirror was down stops the start', async () => {
  machine.declare(['a', 'b']);
  machine.contents['log'] = 'unreadable';
  expect((await machine.run('up', 'm')).error).toContain('dmlogctl up m --force');
  expect(
    (await machine.run(...'mirror create m --leg /dev/a /dev/b --log /dev/log'.split(' '))).error,
  ).toContain('--sync sync');
  expect(machine.calls).toEqual([]);
});

it('a first leg that died while the mirror was down comes last', async () => {
  machine.declare(['a', 'b']);
  machine.record(['a', 'b']);
  machine.contents['a'] = 'unreadable';
  await machine.run('up', 'm');
  expect(machine.legs).toBe('b a');
});
