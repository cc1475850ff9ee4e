/** @module-tag long */

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { bootCluster, type Cluster, disk } from '../src/index.js';
import { HTTP_SOCKET, Observer } from './health-rig.js';
import { Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** Trouble on the second node of a cluster that no request of the kernel tells of. */
const lab = useLab();

const SCSI_DISK = '/sys/bus/scsi/devices/0:0:0:0';
const DECLARATION = `legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
size = "4M"
clustered = true
`;

describe('a clustered mirror', () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('1M'), log: shared('1M') };
  let cluster: Cluster;
  let first: Rig;
  let second: Rig;
  let observer: Observer;

  beforeAll(async () => {
    const modules = ['sd_mod', 'scsi_debug dev_size_mb=1 delay=0'];
    cluster = await bootCluster(lab(), { machines: 2, disks, modules });
    const config = `http = "${HTTP_SOCKET}"\n`;
    [first, second] = (await Promise.all(
      cluster.nodes.map(({ machine }) => Rig.ofNode(machine, disks, ['a', 'b', 'log'], config)),
    )) as [Rig, Rig];
    observer = await Observer.start(second);
    for (const rig of [first, second]) await rig.declare(DECLARATION);
    await first.ctl('up m');
  });
  afterAll(() => cluster?.powerCut());

  it('is a problem on the node where it is down', async () => {
    await observer.hears('mirror-down', /dmlogctl up m/);
    await observer.sees('down', /m is declared, and is down/, /^dmlog_declared_mirror_up\{name="m",.*\} 0$/m);
    await second.ctl('up m');
    await observer.becomesWell();
  });

  it('has a log device that hangs', async () => {
    await second.machine.run('dmsetup suspend --nolockfs log');
    await observer.hears('device-hangs', /log device log .*is suspended/);
    await observer.sees('log-hangs', /log device log \S+ hangs/, /role="log",device="log",kind="hangs"/);
    await second.machine.run('dmsetup resume log');
    await observer.becomesWell();
  });

  it('has a leg that hangs under a write', async () => {
    await second.machine.run('dmsetup suspend --nolockfs b');
    const writing = await second.machine.start('dd if=/dev/zero of=/dev/mapper/m bs=4k count=1 oflag=direct');
    await observer.hears('device-hangs', /leg b .*is suspended/);
    await observer.sees('leg-hangs', /leg b \S+ hangs/, /role="leg",device="b",kind="hangs"/);
    await second.machine.run('dmsetup resume b');
    await writing.exited;
    await observer.becomesWell();
  });

  it('loses a disk below a leg while it is idle', async () => {
    // The flush that ends the last write's lazy clear would meet the lost disk, and have the leg dropped.
    await second.ctl('flush');
    await expect.poll(async () => (await second.singled.status()).logs[0]?.dirtyCount, SLOW).toBe(0);
    // Machines share no SCSI disk, so this one extends the leg beyond the mirror's end.
    const node = `/dev/$(ls ${SCSI_DISK}/block)`;
    await vi.waitFor(() => second.machine.run(`test -b ${node}`), SLOW);
    await second.machine.run(`{ dmsetup table b; echo "8192 2048 linear ${node} 0"; } | dmsetup load b
      dmsetup resume b; echo 1 >${SCSI_DISK}/delete`);
    await observer.hears('device-gone', /leg b .*sda was removed/);
    await observer.sees('leg-gone', /is gone: sda was removed/, /role="leg",device="b",kind="gone"/);
    await second.heal('b');
    await observer.becomesWell();
  });

  it('waits without quorum, and doctor ends meanwhile', async () => {
    await cluster.node(2).cut();
    await expect.poll(() => observer.doctor(), SLOW).toMatch(/^1 .*no-quorum/);
    await cluster.node(2).heal();
    await observer.becomesWell();
  });
});
