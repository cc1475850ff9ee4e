import { beforeAll, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { type Disks, Rig } from './legs-rig.js';
import { startLoad } from './resync-load.js';
import { useLab } from './support.js';

/** A leg dies during a resync, while programs write to regions that are not copied yet, and call fsync. */
const lab = useLab();
let disks: Disks;
let rig: Rig;

beforeAll(async () => {
  disks = { a: disk('32M'), b: disk('32M'), c: disk('1M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b'], { modules: ['dm-flakey', 'dm-delay'] });
});

it.for(['disk', 'core'] as const)('writes go on with the first leg: %s log', async (type) => {
  const { machine } = rig;
  const table = rig.table('a', 'b');
  await rig.delay('b', 500);
  await machine.dmCreate('m', type === 'disk' ? table : table.replace(/4 LVM-m disk \S+/, '3 core core'));
  const endLoad = await startLoad(rig, [3, 7, 11, 15, 19, 23, 27, 31]);
  await rig.failWrites('b');
  await rig.becomes(/^a m-missing/);
  await endLoad();
  await rig.heal('b');
  await rig.becomes('a b in sync');
  await machine.dmRemove('m');
  expect(legsEqual(disks.a, disks.b)).toBe(true);
});
