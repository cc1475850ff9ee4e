import { describe, expect, it } from 'vitest';
import { BLOCK_BYTES } from './block-writer.js';
import { areEqual, DATA_AT } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { bootTwoLegs, dropSecondLeg, MIB, writeAt, writtenRegions } from './lone-leg-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const LEG_REGIONS = 22;

describe('the last leg of a labelled mirror', () => {
  it('takes no write that its log lacks, and goes on by itself when the log works again', async () => {
    const { a, b, rig, machine } = await bootTwoLegs(lab());
    await dropSecondLeg(rig);
    // If the stand-in failed this flush, the kernel would not ask before the second write below.
    await machine.run('sync /dev/mapper/m');
    await rig.killPart('a', 'log');
    expect(await writeAt(rig, 6)).toBe(false);
    expect(await writeAt(rig, 6)).toBe(false);
    expect(a.read(DATA_AT + 6 * MIB, BLOCK_BYTES).every((byte) => byte === 0)).toBe(true);
    await rig.heal('a');
    await rig.daemon.process.waitFor('table reloaded', SLOW.timeout);
    expect(await writeAt(rig, 6)).toBe(true);
    await rig.heal('b');
    await rig.becomes('complete', 'complete');
    expect(areEqual(a, b, 10 * MIB)).toBe(true);
    await machine.powerCut();
  });

  it('fails an fsync, also if only regions were written that the other leg lacked already', async () => {
    const { rig, machine } = await bootTwoLegs(lab());
    await dropSecondLeg(rig);
    await rig.kill('a');
    expect((await machine.run('sync /dev/mapper/m', { check: false })).stderr).toContain(
      'Input/output error',
    );
    await machine.powerCut();
  });

  it('keeps its unwritten regions through a lost state, and a table that cannot read the log', async () => {
    const { rig, machine } = await bootTwoLegs(lab());
    await dropSecondLeg(rig);
    await rig.daemon.stop('SIGKILL');
    await machine.run('rm -r /run/dmlog/state');
    await rig.restartDaemon();
    expect(await writeAt(rig, 2)).toBe(true);
    await rig.daemon.process.waitFor('table reloaded', SLOW.timeout);
    expect(await writtenRegions(rig)).toBeLessThan(LEG_REGIONS / 2);

    await rig.killPart('a', 'log');
    await rig.ctl('refresh m');
    expect(await writeAt(rig, 6)).toBe(false);
    await rig.heal('a');
    await rig.becomes('complete', 'missing');
    expect(await writeAt(rig, 6)).toBe(true);
    expect(await writtenRegions(rig)).toBeLessThan(LEG_REGIONS / 2);
    await machine.powerCut();
  });

  it('holds writes, and fails none, until the witness knows that the other leg has left', async () => {
    const { a, rig, machine } = await bootTwoLegs(lab());
    await machine.run('mount --bind /etc/dmlog /etc/dmlog && mount -o remount,bind,ro /etc/dmlog');
    // This leg still takes the log, so it leaves the epoch only with the next table.
    await rig.killPart('b', 'data');
    const first = writeAt(rig, 0);
    await rig.daemon.process.waitFor('log device cannot be written', SLOW.timeout);
    const second = writeAt(rig, 6);
    await machine.run('sleep 2');
    expect(a.read(DATA_AT + 6 * MIB, BLOCK_BYTES).every((byte) => byte === 0)).toBe(true);
    expect((await rig.ctl('refresh m', false)).stderr).toContain('Repair that first');
    // Not umount: the daemon keeps retrying the witness, so the mount may be busy.
    await machine.run('mount -o remount,bind,rw /etc/dmlog');
    expect(await Promise.all([first, second])).toEqual([true, true]);
    await machine.powerCut();
  });
});
