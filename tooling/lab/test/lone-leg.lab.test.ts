import { describe, expect, it, onTestFailed } from 'vitest';
import { disk } from '../src/index.js';
import { areEqual, DATA_AT, FINE_GRAINED, LabelledRig, withoutReloads } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIB = 1 << 20;
const BLOCK_BYTES = 4096;
const LEG_REGIONS = 22;

async function boot() {
  const [a, b] = [disk('16M'), disk('16M')];
  const rig = await LabelledRig.boot(lab(), { a, b }, FINE_GRAINED);
  onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
  await rig.wrap('a', 'b');
  await rig.ctl('create m /dev/mapper/a /dev/mapper/b');
  return { a, b, rig, machine: rig.machine };
}

/** Writes one block, and returns whether it was acknowledged. */
async function write({ machine }: LabelledRig, mib: number): Promise<boolean> {
  const command = `dd if=/dev/urandom of=/dev/mapper/m bs=${BLOCK_BYTES} count=1 seek=${(mib * MIB) / BLOCK_BYTES} oflag=direct`;
  return (await machine.run(command, { check: false })).code === 0;
}

async function dropSecondLeg(rig: LabelledRig): Promise<void> {
  await rig.kill('b');
  expect(await write(rig, 0)).toBe(true);
  await rig.becomes('complete', 'missing');
}

async function writtenRegions(rig: LabelledRig): Promise<number> {
  return JSON.parse((await rig.ctl('examine /dev/mapper/a --json')).stdout).writtenRegions;
}

describe('the last leg of a labelled mirror', () => {
  it('takes no write that its log lacks, and goes on by itself when the log works again', async () => {
    const { a, b, rig, machine } = await boot();
    await dropSecondLeg(rig);
    // If the stand-in failed this flush, the kernel would not ask before the second write below.
    await machine.run('sync /dev/mapper/m');
    await rig.killPart('a', 'log');
    expect(await write(rig, 6)).toBe(false);
    expect(await write(rig, 6)).toBe(false);
    expect(a.read(DATA_AT + 6 * MIB, BLOCK_BYTES).every((byte) => byte === 0)).toBe(true);
    await rig.heal('a');
    await rig.daemon.process.waitFor('table reloaded', SLOW.timeout);
    expect(await write(rig, 6)).toBe(true);
    await rig.heal('b');
    await rig.becomes('complete', 'complete');
    expect(areEqual(a, b, 10 * MIB)).toBe(true);
    await machine.powerCut();
  });

  it('fails an fsync, also if only regions were written that the other leg lacked already', async () => {
    const { rig, machine } = await boot();
    await dropSecondLeg(rig);
    await rig.kill('a');
    expect((await machine.run('sync /dev/mapper/m', { check: false })).stderr).toContain(
      'Input/output error',
    );
    await machine.powerCut();
  });

  it('keeps its unwritten regions through a lost state, and a table that cannot read the log', async () => {
    const { rig, machine } = await boot();
    await dropSecondLeg(rig);
    await rig.daemon.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    await rig.restartDaemon();
    expect(await write(rig, 2)).toBe(true);
    await rig.daemon.process.waitFor('table reloaded', SLOW.timeout);
    expect(await writtenRegions(rig)).toBeLessThan(LEG_REGIONS / 2);

    await rig.killPart('a', 'log');
    await rig.ctl('refresh m');
    expect(await write(rig, 6)).toBe(false);
    await rig.heal('a');
    await rig.becomes('complete', 'missing');
    expect(await write(rig, 6)).toBe(true);
    expect(await writtenRegions(rig)).toBeLessThan(LEG_REGIONS / 2);
    await machine.powerCut();
  });

  it('gives the other leg a write whose mark was lost with the runtime state', async () => {
    const { a, b, rig, machine } = await boot();
    await dropSecondLeg(rig);
    await rig.kill('a');
    await machine.run('! sync /dev/mapper/m');
    // After the failed fsync this leaves the region out of sync in the kernel, which then needs no mark.
    expect(await write(rig, 6)).toBe(false);
    await rig.daemon.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    await rig.heal('a');
    await withoutReloads(machine, async () => {
      await rig.restartDaemon();
      expect(await write(rig, 6)).toBe(true);
    });
    await rig.heal('b');
    await rig.becomes('complete', 'complete');
    expect(areEqual(a, b, 10 * MIB)).toBe(true);
    await machine.powerCut();
  });

  it('holds writes, and fails none, until the witness knows that the other leg has left', async () => {
    const { a, rig, machine } = await boot();
    await machine.run('mount --bind /etc/dmlog /etc/dmlog && mount -o remount,bind,ro /etc/dmlog');
    // This leg still takes the log, so it leaves the epoch only with the next table.
    await rig.killPart('b', 'data');
    const first = write(rig, 0);
    await rig.daemon.process.waitFor('log device cannot be written', SLOW.timeout);
    const second = write(rig, 6);
    await machine.run('sleep 2');
    expect(a.read(DATA_AT + 6 * MIB, BLOCK_BYTES).every((byte) => byte === 0)).toBe(true);
    expect((await rig.ctl('refresh m', false)).stderr).toContain('Repair that first');
    // Not umount: the daemon keeps retrying the witness, so the mount may be busy.
    await machine.run('mount -o remount,bind,rw /etc/dmlog');
    expect(await Promise.all([first, second])).toEqual([true, true]);
    await machine.powerCut();
  });
});
