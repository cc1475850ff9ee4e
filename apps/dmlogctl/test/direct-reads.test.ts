import { innerUuid } from '@dmlog/device-mapper/internal';
import { describe, expect, it } from 'vitest';
import type { Environment } from '../src/shell/environment.js';
import { noDevice, run } from './helpers/daemon.js';

const CREATE = ['mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b', '--uuid', 'U'];
const machine: Partial<Environment> = {
  deviceBytes: async () => 2 ** 24,
  dmsetup: async ([verb, name = '']) => (verb === 'table' ? Promise.reject(noDevice(name)) : ''),
};

describe('mirror create', () => {
  it('makes three devices for direct reads, with reads through the mirror', async () => {
    const { out } = await run([...CREATE, '--direct-reads', '--dry-run'], machine);
    expect(out.split('\n')).toEqual([
      `dmsetup create m-dmlog-writes --uuid ${innerUuid('U', 'writes')} --table '0 32768 mirror userspace 4 U core 1024 direct_reads 2 /dev/a 0 /dev/b 0 1 handle_errors'`,
      `dmsetup create m-dmlog-reads --uuid ${innerUuid('U', 'reads')} --table '0 32768 linear /dev/mapper/m-dmlog-writes 0'`,
      "dmsetup create m --table '0 32768 delay /dev/mapper/m-dmlog-reads 0 0 /dev/mapper/m-dmlog-writes 0 0'",
      'dmsetup remove --deferred m-dmlog-reads m-dmlog-writes',
      '',
    ]);
  });

  it.each([
    ['--no-handle-errors', /needs handle_errors/],
    ['--clustered', /needs a log device/],
  ])('refuses direct reads with %s', async (flag, words) => {
    const refused = await run([...CREATE, '--direct-reads', flag], machine);
    expect(refused).toMatchObject({ code: 64, error: expect.stringMatching(words) });
  });

  it('makes a fourth for direct writes, with nothing hot, and needs a log device for that', async () => {
    const { out } = await run([...CREATE, '--log', '/dev/l', '--direct-writes', '--dry-run'], machine);
    expect(out).toContain(' disk /dev/l 1024 direct_reads direct_writes 2 ');
    expect(out.split('\n').slice(2)).toEqual([
      `dmsetup create m-dmlog-routes --uuid ${innerUuid('U', 'routes')} --table '0 32768 linear /dev/mapper/m-dmlog-writes 0'`,
      "dmsetup create m --table '0 32768 delay /dev/mapper/m-dmlog-reads 0 0 /dev/mapper/m-dmlog-routes 0 0 /dev/mapper/m-dmlog-writes 0 0'",
      'dmsetup remove --deferred m-dmlog-routes m-dmlog-reads m-dmlog-writes',
      '',
    ]);
    const refused = await run([...CREATE, '--direct-writes'], machine);
    expect(refused).toMatchObject({ code: 64, error: expect.stringMatching(/needs a log device/) });
  });

  it('says on a terminal, and only there, what slow reads cost and what to type', async () => {
    const terminal = { columns: 80, rows: 24, onKey: () => () => {}, onResize: () => () => {} };
    expect((await run(CREATE, { ...machine, terminal })).error).toMatch(/page at a time.*--direct-reads/s);
    expect(await run(CREATE, machine)).toMatchObject({ code: 0, error: '' });
    expect(await run([...CREATE, '--direct-reads'], { ...machine, terminal })).toMatchObject({
      code: 0,
      error: '',
    });
  });
});

it('no command takes an inner device for a mirror', async () => {
  const refused = await run(['mirror', 'remove', 'm-dmlog-writes'], machine);
  expect(refused).toMatchObject({ code: 64, error: expect.stringMatching(/inner device of the mirror m\b/) });
});
