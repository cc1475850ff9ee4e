import type { DaemonStatus } from '@dmlog/control';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { disk } from '../src/index.js';
import { beforeDmsetup, LabelledRig } from './labelled-rig.js';
import { DMLOGCTL, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

describe('the start of a labelled mirror', () => {
  let rig: LabelledRig;
  const label = async () => JSON.parse((await rig.ctl(`examine ${rig.machine.device('a')} --json`)).stdout);

  beforeAll(async () => {
    rig = await LabelledRig.boot(lab(), { a: disk('16M'), b: disk('16M') });
    await rig.ctl(`create m ${rig.machine.device('a')} ${rig.machine.device('b')}`);
  });
  afterAll(() => rig?.machine.powerCut());

  it('keeps a second start from writing the labels', async () => {
    const { machine } = rig;
    await rig.ctl('down m');
    const { epoch } = await label();
    const said = async () => (await machine.run('cat /run/second')).stdout;
    const first = await beforeDmsetup('create*--notable', machine, 'up m', async () => {
      await machine.run(': >/run/second');
      await machine.start(`${DMLOGCTL} up m >/run/second 2>&1`);
      await expect.poll(said, { timeout: 60_000 }).toContain('another command is starting m');
    });
    expect(first.code, first.stderr).toBe(0);
    await expect.poll(said, SLOW).toContain('m is up');
    expect(await label()).toMatchObject({ epoch: epoch + 1, owner: expect.anything() });
  });

  it('succeeds after a start that was killed before it had loaded its table', async () => {
    const { machine } = rig;
    await rig.ctl('down m');
    await beforeDmsetup('load*', machine, 'up m', (pid) => machine.run(`kill -9 ${pid}`));
    expect((await machine.run('dmsetup table m-dmlog-writes')).stdout.trim()).toBe('');
    await rig.ctl('up m');
    await rig.becomes('complete', 'complete');
    await machine.run('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct');
  });

  it('gives the read device its first table, which the daemon leaves to it', async () => {
    const { machine } = rig;
    await rig.ctl('down m');
    const start = await beforeDmsetup('create*reads*', machine, 'up m', async () => {
      const uuid = '$(dmsetup info -c --noheadings -o uuid m-dmlog-writes | sed s/writes/reads/)';
      // The daemon polls many times in this second.
      await machine.run(`dmsetup create m-dmlog-reads --uuid ${uuid} --notable && sleep 1`);
      expect((await machine.run('dmsetup table m-dmlog-reads')).stdout.trim()).toBe('');
    });
    expect(start.code, start.stderr).toBe(0);
    const reads = async () => ((await rig.daemon.status()) as DaemonStatus).logs[0]?.reads?.path;
    await expect.poll(reads, SLOW).toBe('direct');
    await machine.run('dd if=/dev/mapper/m of=/dev/null bs=4k count=1 iflag=direct');
  });
});
