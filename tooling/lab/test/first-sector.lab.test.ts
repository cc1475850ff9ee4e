import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { disk } from '../src/index.js';
import { DATA_AT, LabelledRig } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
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
