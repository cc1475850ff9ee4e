import { expect, it } from 'vitest';
import { disk } from '../src/index.js';
import { Rig, SLOW } from './legs-rig.js';
import { Succession } from './succession.js';
import { useLab } from './support.js';

const lab = useLab();
const READS = 1024;

it('a run of reads is answered by the addon, is counted, and goes on through a hand-over', async () => {
  const disks = { a: disk('4M'), b: disk('4M'), c: disk('4M'), log: disk('1M') };
  disks.a.randomize(1);
  const rig = await Rig.boot(lab(), disks, ['a', 'b']);
  const { machine, singled } = rig;
  await machine.run(`dmsetup create m --table "${rig.table('a', 'b')}"`);
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  // Until the first write, the kernel also asks for resync work before each read.
  await machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=4k count=1 oflag=direct');
  const read = `dd if=/dev/mapper/m of=/run/read bs=4k count=${READS} iflag=direct status=none`;
  const before = await singled.status();
  await machine.run(read);
  const after = await singled.status();
  expect(after.logs[0]!.requests - before.logs[0]!.requests).toBeGreaterThanOrEqual(READS);
  expect(Number(after.transport['batches']) - Number(before.transport['batches'])).toBeLessThan(READS);

  const reading = machine.run(
    `set -e; until [ -e /run/enough ]; do ${read}; cmp /run/read /dev/mapper/b; done`,
  );
  await new Succession(machine, singled).next();
  await machine.run('touch /run/enough');
  await reading;
  expect(await machine.dmesg()).not.toMatch(/timed out/);
  await machine.powerCut();
});
