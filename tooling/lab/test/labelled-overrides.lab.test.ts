import type { DaemonStatus } from '@dmlog/control';
import { describe, expect, it } from 'vitest';
import { disk } from '../src/index.js';
import { LabelledRig } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const DECLARATION = '/etc/dmlog/mirrors.d/m.toml';
const LOADS_MODULES = 'command -v modprobe >/proc/sys/kernel/modprobe';
const LOADS_NO_MODULES = 'echo /bin/false >/proc/sys/kernel/modprobe';

describe('a local labelled mirror', () => {
  it('has direct reads whatever it declares, and starts without them if the kernel lacks dm-delay', async () => {
    const rig = await LabelledRig.boot(lab(), { a: disk('16M'), b: disk('16M') });
    const { machine } = rig;
    const hasDirectReads = async () =>
      ((await rig.daemon.status()) as DaemonStatus).logs.map(({ reads }) => reads !== undefined);
    const problems = async () => (await rig.ctl('doctor --json', false)).stdout;
    await rig.ctl(`create m ${machine.device('a')} ${machine.device('b')}`);
    await machine.run(`sed -i -E 's/^(direct[A-Za-z]+) = true/\\1 = false/' ${DECLARATION}`);
    expect(await rig.ctl('adjust m')).toMatchObject({
      stdout: 'm: direct writes are off\n',
      stderr: expect.stringContaining('needs direct reads'),
    });
    await rig.ctl('down m');
    await machine.run(`${LOADS_MODULES}; rmmod dm_delay`);
    await rig.ctl('up m');
    expect(await hasDirectReads()).toEqual([true]);
    expect(await problems()).not.toContain('no-direct-reads');

    await rig.ctl('down m');
    await machine.run(`${LOADS_NO_MODULES}; rmmod dm_delay`);
    expect((await rig.ctl('up m')).stderr).toContain('the kernel lacks dm-delay');
    expect(await hasDirectReads()).toEqual([false]);
    expect(await problems()).toContain('no-direct-reads');

    await machine.run('modprobe dm-delay');
    expect((await rig.ctl('adjust m')).stdout).toBe('m: direct reads are on\n');
    await expect.poll(hasDirectReads, SLOW).toEqual([true]);
    await machine.powerCut();
  });
});
