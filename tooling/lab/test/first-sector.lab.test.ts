import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { disk } from '../src/index.js';
import { DATA_AT, LabelledRig } from './labelled-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

it("rewrites a bad first sector that only the daemon's probe at a reload has met", async () => {
  const [a, b] = [disk('16M'), disk('16M')];
  const rig = await LabelledRig.boot(lab(), { a, b });
  const { machine } = rig;
  onTestFinished(() => machine.powerCut());
  onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
  await machine.run(
    `modprobe dm-dust && dmsetup create a --table "0 ${a.sectors} dust ${machine.device('a')} 0 512"`,
  );
  await rig.ctl(`create m /dev/mapper/a ${machine.device('b')}`);
  await machine.run('yes | dd of=/dev/mapper/m bs=4k count=1 iflag=fullblock oflag=direct');
  await rig.ctl('flush');
  const read = `dd if=/dev/mapper/a bs=4k count=1 skip=${DATA_AT / 4096} iflag=direct status=none | head -c 4`;
  await machine.run(`dmsetup message a 0 addbadblock ${DATA_AT / 512} && dmsetup message a 0 enable`);
  expect((await machine.run(read)).stdout).toBe('');

  await rig.ctl('refresh m');
  await rig.daemon.process.waitFor('the mirror gets a table with another leg first', SLOW.timeout);
  await rig.daemon.process.waitFor('They were rewritten', SLOW.timeout);
  expect((await machine.run(read)).stdout).toBe('y\ny\n');
  await rig.becomes('complete', 'complete');
});

it.each(['a', 'b'] as const)(
  'starts after a crash with a bad sector in leg %s, where signatures may lie',
  async (leg) => {
    const disks = { a: disk('4M'), b: disk('4M'), c: disk('1M'), log: disk('1M') };
    const boot = async (): Promise<Rig> => {
      const rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], { modules: ['dm-dust'] });
      onTestFinished(() => rig.machine.powerCut());
      await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
      await rig.declare('legs = ["/dev/mapper/a", "/dev/mapper/b"]\nlog = "/dev/mapper/log"\n');
      return rig;
    };
    const before = await boot();
    await before.ctl('up m');
    await expect.poll(() => before.isWhole(), SLOW).toBe(true);
    await before.singled.set({ lazyClearMs: 3_600_000 });
    await before.machine.run(
      'yes | dd of=/dev/mapper/m bs=1M count=4 iflag=fullblock oflag=direct conv=fsync',
    );
    await before.machine.powerCut();

    const rig = await boot();
    await rig.spoil(leg, 4288);
    expect((await rig.ctl('up m')).stdout).toBe('');
    expect((await rig.ctl('wait m')).stdout).toBe('all regions are in sync\n');
    expect(await rig.canRead(leg)).toBe(true);
  },
);
