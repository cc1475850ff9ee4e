/** After a failed fsync the kernel writes a lone leg's regions whose marks have failed, and marks them no more. */
import { expect, it } from 'vitest';
import { areEqual, withoutReloads } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { bootTwoLegs, dropSecondLeg, MIB, writeAt, writeCommand, writtenRegions } from './lone-leg-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const FILES = '/var/lib/dmlog/marks/*.json /etc/dmlog/state/marks/*.json';
/** Regions 0 and 12, and two behind each that were marked ahead. */
const USED_REGIONS_MAX = 6;

/** The last leg is dead, and has failed an fsync. */
async function boot(size = '16M') {
  const { a, b, rig, machine } = await bootTwoLegs(lab(), size);
  await dropSecondLeg(rig);
  await rig.kill('a');
  await machine.run('! sync /dev/mapper/m');
  const saved = async (): Promise<string> => (await machine.run(`cat ${FILES}`, { check: false })).stdout;
  const expectEqualLegs = async (bytes: number): Promise<void> => {
    await rig.heal('b');
    await rig.becomes('complete', 'complete');
    expect(areEqual(a, b, bytes)).toBe(true);
    expect(await saved()).toBe('');
  };
  return { rig, machine, saved, expectEqualLegs };
}

it.each([
  ['works', false],
  ['is dead', true],
])('only an unmarked write is copied if the last leg %s at a start without state', async (_, isDead) => {
  const { rig, machine, saved, expectEqualLegs } = await boot();
  await withoutReloads(machine, async () => {
    expect(await writeAt(rig, 6)).toBe(false);
    expect(JSON.parse(await saved())).toMatchObject({ version: 1, regions: [[12, 13]] });
    await rig.daemon.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    if (!isDead) await rig.heal('a');
    await rig.restartDaemon();
    if (isDead) {
      await rig.daemon.process.waitFor('A NEW TABLE CANNOT BEGIN', SLOW.timeout);
      await rig.heal('a');
    }
    expect(await writeAt(rig, 6)).toBe(true);
  });
  await expectEqualLegs(10 * MIB);
  expect(await writtenRegions(rig)).toBeLessThanOrEqual(USED_REGIONS_MAX);
  await machine.powerCut();
});

it('the other leg gets writes whose marks the kernel has dropped from a large batch', async () => {
  const { rig, machine, saved, expectEqualLegs } = await boot('64M');
  const places = Array.from({ length: 48 }, (_, i) => 2 + i);
  // The kernel's worker waits for the stopped daemon, so that the writes gather.
  rig.daemon.process.kill('SIGSTOP');
  const batch = machine.run(`${places.map(writeCommand).join(' & ')} & wait`);
  const queued = async () => Number((await machine.run('grep -l "(dd) D" /proc/[0-9]*/stat | wc -l')).stdout);
  await expect.poll(queued, SLOW).toBe(places.length);
  await withoutReloads(machine, async () => {
    rig.daemon.process.kill('SIGCONT');
    await batch;
    expect(JSON.parse(await saved()).regions).toEqual([[0, 2 ** 32]]);
    await rig.heal('a');
    await machine.run(places.map(writeCommand).join(' && '));
  });
  await expectEqualLegs(52 * MIB);
  await machine.powerCut();
});

it('a write fails only after its mark is saved', async () => {
  const { rig, machine, saved } = await boot();
  const directories = '/var/lib/dmlog /etc/dmlog/state';
  await machine.run(`for d in ${directories}; do mkdir -p $d && mount -t tmpfs -o ro none $d; done`);
  const written = writeAt(rig, 6);
  await rig.daemon.process.waitFor('make stateDir writable', SLOW.timeout);
  await machine.run(`for d in ${directories}; do mount -o remount,rw $d; done`);
  expect(await written).toBe(false);
  expect(JSON.parse(await saved()).regions).toEqual([[12, 13]]);
  await machine.powerCut();
});
