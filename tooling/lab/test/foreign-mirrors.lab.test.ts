import { afterAll, beforeAll, expect, it } from 'vitest';
import { Server } from './server.js';
import { useLab } from './support.js';

/** What dmlogctl leaves alone on a server with real LVM, udev and SCSI disks. */
const lab = useLab();
let server: Server<'a' | 'b' | 'c' | 'log'>;

const refuses = async (command: string, message: RegExp) =>
  expect(await server.run(`dmlogctl ${command}`, { check: false })).toMatchObject({
    code: 64,
    stderr: expect.stringMatching(message),
  });

beforeAll(async () => {
  server = new Server(lab(), { a: '16M', b: '16M', c: '16M', log: '16M' });
  await server.boot();
});
afterAll(() => server.machine.powerCut());

it('the legs and the log of a mirror of LVM are not changed', async () => {
  const [a, b, c, log] = (['a', 'b', 'c', 'log'] as const).map((name) => server.node(name));
  await server.run(`vgcreate my-vg ${a} ${b} ${log}
    lvcreate -y --type mirror -m 1 -L 4M -n lv --monitor n my-vg
    dmlogctl mirror attach /dev/my-vg/lv; dmlogctl wait /dev/my-vg/lv`);
  const table = await server.output('dmsetup table my--vg-lv');
  const leg = '/dev/mapper/my--vg-lv_mimage_1';
  await refuses(`leg replace /dev/my-vg/lv ${leg} ${c}`, /belongs to LVM.*lvconvert --repair my-vg\/lv/);
  await refuses(`mirror log my--vg-lv ${c}`, /lvconvert --mirrorlog disk my-vg\/lv/);
  await refuses(`scrub my--vg-lv --repair ${leg}`, /belongs to LVM/);
  expect(await server.output('dmsetup table my--vg-lv')).toBe(table);
});

it('two disks with one WWID do not become legs of one mirror', async () => {
  // Two more disks of the kernel's SCSI target, with one serial number.
  await server.run(`target=/sys/kernel/config/target
    for lun in 8 9; do
      store=$target/core/fileio_0/twin$lun; port=$(echo $target/loopback/naa.*/tpgt_1)/lun/lun_$lun
      mkdir $store $port
      echo fd_dev_name=/run/twin$lun,fd_dev_size=4194304 >$store/control
      echo 1 >$store/enable
      echo eeeeeeeeeeeeeeeeeeeeeeeee >$store/wwn/vpd_unit_serial
      ln -s $store $port/disk
    done`);
  const [one, other] = [8, 9].map((lun) => `/dev/$(ls /sys/bus/scsi/devices/*:${lun}/block)`);
  await server.until(`test -b ${one}; test -b ${other}; udevadm settle`);
  await refuses(`mirror create m --leg ${one} ${other} --force`, /have the same WWID/);
  await server.run(`dmlogctl mirror create m --leg ${one} ${server.node('c')}; dmlogctl wait m`);
  await refuses(`leg add m ${other} --force`, /have the same WWID/);
});
