import { beforeAll, describe, expect, it } from 'vitest';
import { disk, legsEqual } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { type Disks, Rig, SLOW, writeBlock } from './legs-rig.js';
import { useLab } from './support.js';

/** Without `handle_errors` the kernel hides that a leg has failed an fsync or a copy, and soon forgets it. */
const lab = useLab();
const WRITE = writeBlock();
let disks: Disks;
let rig: Rig;

beforeAll(async () => {
  disks = { a: disk('4M'), b: disk('4M'), c: disk('1M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'b'], { modules: ['dm-flakey'] });
});

/** The daemon tends the legs of neither of the last two. */
const MIRRORS = [
  { type: 'disk', of: 'dmlog' },
  { type: 'core', of: 'dmlog' },
  { type: 'core', of: 'LVM' },
  { type: 'core', of: 'the operator' },
] as const;

async function restartWithHold(): Promise<void> {
  await rig.singled.stop();
  await rig.machine.run(`mkdir -p /etc/dmlog; echo 'deadLegs = "hold"' >/etc/dmlog/singled.toml`);
  rig.singled = await startSingled(rig.machine, { args: ['--log-level', 'info'] });
}

describe.for(MIRRORS)('$type log, legs of $of', ({ type, of }) => {
  beforeAll(async () => {
    if (of === 'the operator') await restartWithHold();
  });

  async function create(): Promise<void> {
    const table = rig.table('a', 'b').replace(' 1 handle_errors', '');
    await rig.machine.run(`dmsetup create m${of === 'LVM' ? ' --uuid LVM-m' : ''}`, {
      input: type === 'disk' ? table : table.replace(/4 LVM-m disk \S+/, '3 core core'),
    });
  }

  // The kernel then writes each region that it has written once to the first leg alone.
  it('doctor tells that the legs differ after a failed fsync, and recover copies', async () => {
    const { machine, singled } = rig;
    await create();
    await machine.waitInSync('m');
    if (of === 'dmlog') await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
    else await expect.poll(async () => (await singled.status()).logs[0], SLOW).toHaveProperty('deviceFaults');
    await rig.ctl('flush');
    await rig.failWrites('b');
    await machine.run('sync /dev/mapper/m');
    await rig.heal('b');
    await machine.run(`${WRITE}; ${WRITE}; dmsetup suspend m; dmsetup resume m`);
    await expect.poll(async () => (await singled.status()).logs[0]?.needsTable, SLOW).toBe('lost-writes');
    expect(legsEqual(disks.a, disks.b)).toBe(false);
    expect(await rig.ctl('doctor', false)).toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^problem .*flush/m),
    });
    expect((await rig.ctl('recover m')).stdout).toContain('table reloaded');
    expect((await singled.status()).logs[0]?.needsTable).toBeNull();
    await machine.dmRemove('m');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });

  it('a resync whose copies have failed does not end, and is repeated', async () => {
    const { machine } = rig;
    const refusals = () => rig.errors().filter((line) => line.includes('STAYS OUT OF SYNC')).length;
    const before = refusals();
    disks.a.randomize(before + 1);
    disks.log.write(0, Buffer.alloc(4096));
    await rig.kill('b');
    await create();
    await expect.poll(refusals, SLOW).toBe(before + 1);
    expect((await rig.ctl('doctor', false)).code).toBe(1);
    if (of === 'dmlog') await expect.poll(() => rig.errors().at(-1), SLOW).toMatch(/LEG b IS DEAD/);
    await rig.heal('b');
    if (of === 'dmlog') await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
    else await rig.ctl('recover m');
    await machine.dmRemove('m');
    expect(legsEqual(disks.a, disks.b)).toBe(true);
  });
});
