import { expect, it } from 'vitest';
import { type Disk, disk, legsEqual, type Machine, mirrorTable } from '../src/index.js';
import { type Daemon, startSingled } from '../src/singled.js';
import { useLab } from './support.js';

/** A disk dies and an empty one takes its place, under its name: the log still calls everything clean. */
const lab = useLab();

type Disks = Record<'leg0' | 'leg1' | 'log', Disk>;

async function mirror(disks: Disks, legs: readonly ('leg0' | 'leg1')[]): Promise<[Machine, Daemon]> {
  const machine = await lab().boot({ disks });
  const singled = await startSingled(machine, { args: ['--log-level', 'info'] });
  await machine.dmCreate(
    'm',
    mirrorTable({
      lengthSectors: disks.leg0.sectors,
      log: { kind: 'userspace', uuid: 'LVM-m', type: 'disk', args: [machine.device('log'), 1024] },
      legs: legs.map((leg) => machine.device(leg)),
      features: ['handle_errors'],
    }),
  );
  return [machine, singled];
}

async function syncedAndEnded(machine: Machine): Promise<void> {
  await machine.waitInSync('m');
  await machine.dmRemove('m');
  await machine.halt();
}

it('an empty disk in the place of a leg is copied whole, and never copied from', async () => {
  const disks: Disks = { leg0: disk('16M'), leg1: disk('16M'), log: disk('1M') };
  disks.leg0.randomize(1);
  const data = disks.leg0.read();
  await syncedAndEnded((await mirror(disks, ['leg0', 'leg1']))[0]);

  const second: Disks = { ...disks, leg1: disk('16M') };
  const [machine, singled] = await mirror(second, ['leg0', 'leg1']);
  await syncedAndEnded(machine);
  await expect
    .poll(() => singled.lines().filter(({ level }) => level === 'error'))
    .toMatchObject([{ msg: expect.stringMatching(/^THE LOG IS NOT OF THIS MIRROR AS IT IS NOW/) }]);
  expect(legsEqual(second.leg0, second.leg1)).toBe(true);

  const first: Disks = { ...second, leg0: disk('16M') };
  const [wrong, told] = await mirror(first, ['leg0', 'leg1']);
  expect((await told.status()).logs).toMatchObject([{ needsTable: 'first-leg', inSyncCount: 0 }]);
  // Time in which the kernel would copy most of it.
  await wrong.run('dmsetup status m; sleep 3');
  await wrong.dmRemove('m');
  await wrong.halt();
  expect(first.leg1.read().equals(data)).toBe(true);

  await syncedAndEnded((await mirror(first, ['leg1', 'leg0']))[0]);
  expect(first.leg0.read().equals(data)).toBe(true);
});
