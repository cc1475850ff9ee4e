import type { NamedLeg } from '@dmlog/block-device/internal';
import type { ImageRecord, RecordedLeg } from '@dmlog/log';
import type { TypedDevice } from '@dmlog/mirrors';
import { expect, it } from 'vitest';
import { fakeDmsetup, run } from './helpers/daemon.js';

/** The log of a mirror of a and b that went on without b. */
const leg = (n: number): RecordedLeg => ({
  identity: `${n + 1}`.repeat(32),
  deviceNumber: `8:${16 * n}`,
  sequence: n + 1,
  offsetSectors: 0,
  name: `sd${'ab'[n]}`,
  staleSince: n === 1 ? 1_900_000_000 : null,
  isNew: false,
});
const devices = [leg(0), leg(1)];
const record: ImageRecord = {
  targetSectors: 32_768,
  regionSizeSectors: 1024,
  regionCount: 32,
  madeByNosync: false,
  legs: devices.map(({ identity }) => identity),
  devices,
  inTable: 1,
  boot: null,
};

function create(...args: string[]) {
  const { dmsetup, calls } = fakeDmsetup({ create: '', remove: '', info: '254:9' });
  const lookAtDevice = async (word: string): Promise<TypedDevice> => {
    const n = ['/dev/a', '/dev/b', '/dev/c', '/dev/log'].indexOf(word);
    const named: NamedLeg = {
      ...(devices[n] ?? { ...leg(0), identity: `${n + 1}`.repeat(32), name: 'sdc' }),
      isStandIn: false,
    };
    const content = { isLog: n === 3, signatures: [], ...(n === 3 ? { record } : {}) };
    return { word, number: `8:${16 * n}`, sizeBytes: 16 << 20, holders: [], below: [], leg: named, content };
  };
  const all = ['mirror', 'create', 'm', '--log', '/dev/log', '--uuid', 'U', ...args];
  return run(all, { dmsetup, lookAtDevice }).then((result) => ({
    ...result,
    calls: calls.map(String).filter((call) => !call.startsWith('info')),
  }));
}

it('mirror create names a leg first that has all data, whatever was typed', async () => {
  const { code, error, calls } = await create('--leg', '/dev/b', '/dev/a');
  expect({ code, error }).toEqual({ code: 0, error: expect.stringMatching(/\/dev\/a comes first/) });
  expect(calls).toEqual([expect.stringContaining(' 2 /dev/a 0 /dev/b 0 1 handle_errors')]);
});

it('mirror create begins with no stale leg, unless it is told to', async () => {
  const refused = await create('--leg', '/dev/b', '/dev/c');
  expect(refused).toMatchObject({ code: 66, calls: [] });
  expect(refused.error).toMatch(/sdb and sdc lack writes .* sda is missing\..*--sync sync/);
  const told = await create('--leg', '/dev/b', '/dev/c', '--sync', 'sync');
  expect(told.calls).toEqual([expect.stringMatching(/1024 sync 2 \/dev\/b 0 \/dev\/c 0/)]);
});

it('mirror create begins without a missing leg, whose place something else keeps', async () => {
  const { code, calls } = await create('--leg', '/dev/a', 'missing');
  expect(code).toBe(0);
  expect(calls).toEqual([
    'create m-missing --uuid DMLOG-missing-m --table 0 32768 error',
    expect.stringMatching(/^create m .* 2 \/dev\/a 0 \/dev\/mapper\/m-missing 0$/),
    'remove --deferred m-missing',
  ]);
  expect(await create('--leg', '/dev/a', '/dev/b', 'missing')).toMatchObject({ code: 64, calls: [] });
});
