/** @module-tag long */

/** If a FLUSH failed after a failed fsync, the kernel would write a lone leg's regions without marking them again. */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { disk } from '../src/index.js';
import { BLOCK_BYTES } from './block-writer.js';
import { areEqual, DATA_AT, LabelledRig, withoutReloads } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { bootTwoLegs, dropSecondLeg, MIB, writeAt, writeCommand, writtenRegions } from './lone-leg-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const WAITS = 'THE LAST LEG HAS FAILED';
/** A region that is written counts with two behind it, which were marked ahead. */
const REGIONS_PER_WRITE = 3;

/** The last leg is dead, and has failed an fsync. */
async function boot(size = '16M') {
  const { a, b, rig, machine } = await bootTwoLegs(lab(), size);
  await dropSecondLeg(rig);
  await rig.kill('a');
  await machine.run('! sync /dev/mapper/m');
  const expectEqualLegs = async (bytes: number): Promise<void> => {
    await rig.heal('b');
    await rig.becomes('complete', 'complete');
    expect(areEqual(a, b, bytes)).toBe(true);
  };
  return { a, rig, machine, expectEqualLegs };
}

it('a leg that takes data, but no marks, gets no write until its log works', async () => {
  const { a, rig, machine, expectEqualLegs } = await boot();
  await rig.killPart('a', 'log');
  const written = machine.run(`${writeCommand(6)}; ${writeCommand(6)}; true`);
  await rig.daemon.process.waitFor(WAITS, SLOW.timeout);
  expect((await rig.ctl('refresh m', false)).stderr).toContain('Repair that first');
  expect((await rig.ctl('doctor', false)).stdout).toContain('repair a leg that has all data');
  expect(a.read(DATA_AT + 6 * MIB, BLOCK_BYTES).every((byte) => byte === 0)).toBe(true);
  await rig.heal('a');
  await written;
  await rig.daemon.process.waitFor('table reloaded', SLOW.timeout);
  expect(await writeAt(rig, 6)).toBe(true);
  await expectEqualLegs(10 * MIB);
  await machine.powerCut();
});

it('a waiting write outlives the daemon and its state', async () => {
  const { rig, machine, expectEqualLegs } = await boot();
  const written = writeAt(rig, 6);
  await rig.daemon.process.waitFor(WAITS, SLOW.timeout);
  await rig.daemon.stop('SIGKILL');
  await machine.run('rm -r /run/dmlog/state');
  await rig.restartDaemon();
  await rig.daemon.process.waitFor(WAITS, SLOW.timeout);
  await rig.heal('a');
  await written;
  await rig.daemon.process.waitFor('table reloaded', SLOW.timeout);
  expect(await writeAt(rig, 6)).toBe(true);
  await expectEqualLegs(10 * MIB);
  expect(await writtenRegions(rig)).toBeLessThanOrEqual(2 * REGIONS_PER_WRITE);
  await machine.powerCut();
});

it('a batch of more than 32 marks loses none, and makes no other region written', async () => {
  const { rig, machine, expectEqualLegs } = await boot('128M');
  const places = Array.from({ length: 48 }, (_, i) => 2 + i);
  // The kernel's worker waits for the stopped daemon, so that the writes gather.
  rig.daemon.process.kill('SIGSTOP');
  const batch = machine.run(`${places.map(writeCommand).join(' & ')} & wait`);
  const queued = async () => Number((await machine.run('grep -l "(dd) D" /proc/[0-9]*/stat | wc -l')).stdout);
  await expect.poll(queued, SLOW).toBe(places.length);
  rig.daemon.process.kill('SIGCONT');
  await rig.daemon.process.waitFor(WAITS, SLOW.timeout);
  await withoutReloads(machine, async () => {
    await rig.heal('a');
    await batch;
    // The kernel sends no mark for these.
    await machine.run(places.map(writeCommand).join(' && '));
  });
  await expectEqualLegs(52 * MIB);
  expect(await writtenRegions(rig)).toBeLessThanOrEqual((places.length + 1) * REGIONS_PER_WRITE);
  await machine.powerCut();
});

it('waiting writes fail once the dead disk is deleted, and the mirror can be taken down', async () => {
  const rig = await LabelledRig.boot(lab(), { b: disk('16M') });
  const { machine } = rig;
  await machine.run('modprobe sd_mod; modprobe scsi_debug dev_size_mb=16');
  await expect.poll(() => machine.run('test -b /dev/sda', { check: false }), SLOW).toMatchObject({ code: 0 });
  await rig.wrap('b');
  await rig.ctl('create m /dev/sda /dev/mapper/b');
  await dropSecondLeg(rig);
  await machine.run('echo offline >/sys/block/sda/device/state; ! sync /dev/mapper/m');
  const written = writeAt(rig, 6);
  await rig.daemon.process.waitFor(WAITS, SLOW.timeout);
  await machine.run('echo 1 >/sys/block/sda/device/delete');
  expect([await written, await writeAt(rig, 6)]).toEqual([false, false]);
  await rig.ctl('down m');
  await machine.powerCut();
});

it("the other leg gets a write that only an older daemon's file names", async () => {
  const { a, b, rig, machine } = await bootTwoLegs(lab());
  await dropSecondLeg(rig);
  const uuid = (await rig.daemon.status()).logs[0]?.uuid as string;
  const file = `/var/lib/dmlog/marks/${createHash('sha256').update(uuid).digest('hex')}.json`;
  await rig.ctl('down m');
  await machine.run(writeCommand(DATA_AT / MIB + 6).replace('/dev/mapper/m', '/dev/mapper/a'));
  const input = JSON.stringify({ version: 1, uuid, regions: [[12, 13]] });
  await machine.run(`mkdir -p $(dirname ${file}); cat >${file}`, { input });
  await rig.restartDaemon();
  await rig.heal('b');
  await rig.ctl('up m');
  await rig.becomes('complete', 'complete');
  expect(areEqual(a, b, 10 * MIB)).toBe(true);
  await machine.run(`! test -e ${file}`);
  await machine.powerCut();
});
