import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { disk } from '../src/index.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** A disk is pulled after a command has checked it, and a disk with data takes its name and number. */
const lab = useLab({ isSequence: true });

const SCSI = 'scsi_debug add_host=2 per_host_store=1 vpd_use_hostno=1 dev_size_mb=8 delay=0';
const [EMPTY, USED] = [0, 1];
const SUM = 'dd if=/dev/sda bs=1M iflag=direct | cksum';

let rig: Rig;
let sum: string;

async function plugOnly(host: number): Promise<void> {
  await rig.machine.run('for disk in /sys/bus/scsi/devices/?:0:0:0/delete; do echo 1 >$disk; done');
  await rig.machine.run(`echo 0 0 0 >/sys/class/scsi_host/host${host}/scan`);
  await vi.waitFor(() => rig.machine.run(`ls /sys/bus/scsi/devices/${host}:0:0:0/block/sda /dev/sda`), SLOW);
}

beforeAll(async () => {
  const disks = { a: disk('8M'), b: disk('1M'), c: disk('1M'), log: disk('1M') };
  rig = await Rig.boot(lab(), disks, ['a', 'log'], { modules: ['dm-delay', 'sd_mod', SCSI] });
  await plugOnly(USED);
  await rig.machine.run('dd if=/dev/urandom of=/dev/sda bs=1M count=8 oflag=direct');
  sum = (await rig.machine.run(SUM)).stdout;
});
afterAll(() => rig?.machine.powerCut());

it.each([
  'create m /dev/sda /dev/mapper/a',
  'mirror create m --leg /dev/sda /dev/mapper/a --log /dev/mapper/log --sync sync',
])('%s leaves that disk alone', async (command) => {
  const { machine } = rig;
  await plugOnly(EMPTY);
  // The command checks its disks in turn, and waits in its read of the second.
  await machine.run('dmsetup suspend a');
  const result = rig.ctl(command, false);
  await vi.waitFor(() => machine.run('[ $(dmsetup info -c --noheadings -o open a) -gt 0 ]'), SLOW);
  await plugOnly(USED);
  await machine.run('dmsetup resume a');
  expect((await result).stderr).toContain('/dev/sda is no longer the disk that was checked');
  expect((await machine.run(SUM)).stdout).toBe(sum);
  expect(await rig.look()).toBe('-');
});
