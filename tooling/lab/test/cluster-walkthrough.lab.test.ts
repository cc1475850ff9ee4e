import { expect, it, onTestFailed, onTestFinished } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { startClusterd } from '../src/clusterd.js';
import { ringState } from '../src/corosync.js';
import { GFS2_MACHINES, startDlm } from '../src/gfs2.js';
import { bootCluster, type Cluster, type ClusterNode, disk, type Machine } from '../src/index.js';
import { installPcs, Pacemaker } from '../src/pacemaker.js';
import { ensureSharedLvmPackages } from '../src/system-packages.js';
import { WAIT } from './cluster-rig.js';
import { areEqual } from './labelled-rig.js';
import { baseConfiguration } from './pacemaker-cib.js';
import { blocksOf, commandsOf, paste } from './pages.js';
import { useLab } from './support.js';

const lab = useLab();

const PAGE = 'docs/start/cluster.md';
const chapter = (title: string): string => commandsOf(PAGE, title);
const shared = (size: string) => disk(size, { shared: true });
/** These machines have no systemd. `systemd-clustered.lab` starts clusterd by its unit. */
const START = 'systemctl enable --now clusterd\n';

const ONLINE = expect.stringContaining('Online: [ n1 n2 ]');
const newDisks = () => ({ a: shared('16M'), b: shared('16M'), w: shared('1M') });

/** Follows the page until both nodes have the mirror. */
async function startMirror(cluster: Cluster, fencing: 'manual' | 'pacemaker'): Promise<void> {
  const [n1, n2] = [cluster.node(1).machine, cluster.node(2).machine];
  const setUp = chapter('Start clusterd').replace('manual', fencing);
  expect(setUp.endsWith(START)).toBe(true);
  const prepare = async (machine: Machine) => {
    const links = ['a', 'b', 'w'].map((name) => `ln -s ${machine.device(name)} /dev/disk/by-id/${name}`);
    await machine.run(['mkdir -p /dev/disk/by-id', ...links].join(' && '));
    await paste(machine, setUp.slice(0, -START.length));
    return startClusterd(machine);
  };
  await Promise.all([n1, n2].map(prepare));
  expect(await paste(n1, chapter('Create the mirror'))).toContain('/dev/mapper/m is ready');
  expect(await paste(n2, chapter('Import it'))).toContain('/dev/mapper/m is ready');
}

it('the walkthrough of a cluster makes a mirror on two nodes, and fails over', async () => {
  const disks = newDisks();
  const cluster = await bootCluster(lab(), { machines: 2, disks, twoNode: true, modules: ['dm-delay'] });
  const [n1, n2] = [cluster.node(1).machine, cluster.node(2).machine];
  await startMirror(cluster, 'manual');

  await paste(n2, chapter('Write on n2'));
  await cluster.node(2).kill();
  await expect.poll(() => paste(n1, 'dmlogctl --columns name,health'), WAIT).toContain('not fenced');

  expect(await paste(n1, chapter('Fail over to n1'))).toContain('written on n2\n');
  expect((await n1.run('dmsetup ls | cut -f 1 | sort')).stdout).toBe('No devices found\n');
  expect(await n1.dmesg()).not.toMatch(/I\/O error|EXT4-fs error/);
  await cluster.powerCut();
  expect(areEqual(disks.a, disks.b, 11 << 20)).toBe(true);
});

it('the Pacemaker page has the file system mounted, and moves it when its node dies', {
  tags: 'long',
}, async () => {
  const page = 'docs/operating/pacemaker.md';
  const disks = newDisks();
  const machines = { machines: 2, disks, twoNode: true, modules: ['dm-delay'], memoryMiB: 512 };
  const cluster = await bootCluster(lab(), { ...machines, tokenMs: PATIENT_TOKEN_MS });
  const pacemaker = new Pacemaker(cluster);
  onTestFinished(() => pacemaker.close());
  onTestFailed(async () => console.log(await pacemaker.story()));
  await startMirror(cluster, 'pacemaker');
  await paste(cluster.node(2).machine, `${chapter('Write on n2')}umount /mnt`);
  const [onEveryNode = '', onOneNode = ''] = blocksOf(page, 'Fail over ext4 on a clustered mirror');
  const prepare = async (node: ClusterNode) => {
    await paste(node.machine, onEveryNode);
    await installPcs(node.machine);
    await pacemaker.start(node, baseConfiguration());
    await expect.poll(() => node.machine.run('crm_mon -1'), WAIT).toHaveProperty('stdout', ONLINE);
  };
  await Promise.all(cluster.nodes.map(prepare));
  const viewOf = async ({ machine }: ClusterNode) =>
    (await machine.run('cat /data/file || ls /dev/mapper/m || echo down')).stdout.trim();
  const views = async () => (await Promise.all(cluster.nodes.map(viewOf))).sort();

  await paste(cluster.node(1).machine, `${onOneNode}crm_resource --wait`);
  expect(await views()).toEqual(['/dev/mapper/m', 'written on n2']);
  await paste(
    cluster.node(1).machine,
    `${commandsOf(page, 'Fail over the mirror itself')}crm_resource --wait`,
  );
  expect(await views()).toEqual(['down', 'written on n2']);

  const standby = cluster.node((await viewOf(cluster.node(1))) === 'down' ? 1 : 2);
  const active = cluster.node(3 - standby.id);
  await active.machine.run('echo written last >/data/file && sync -f /data');
  await active.kill();
  await expect.poll(() => viewOf(standby), WAIT).toBe('written last');
  expect(pacemaker.fencings).toEqual([active.name]);
  await standby.machine.run('dmlogctl wait m && fsfreeze -f /data');
  await cluster.powerCut();
  expect(areEqual(disks.a, disks.b, 11 << 20)).toBe(true);
});

/** Restarts corosync with the page's file. Only the addresses and the timing are the lab's. */
async function setUpCorosync(cluster: Cluster): Promise<void> {
  const [fromPage = ''] = blocksOf(PAGE, 'Set up corosync', 'text');
  const conf = fromPage
    .replace(/192\.0\.2\.(\d)/g, (_, id: string) => cluster.node(Number(id)).address)
    .replace('totem {', `system {\n  sched_rr: no\n}\ntotem {\n  token: ${PATIENT_TOKEN_MS}`);
  const key = await cluster.node(1).machine.run('corosync-keygen >&2 && base64 /etc/corosync/authkey');
  await Promise.all(cluster.nodes.map((node) => node.killCorosync()));
  for (const { machine } of cluster.nodes) {
    await machine.run('base64 -d >/etc/corosync/authkey', { input: key.stdout });
    await machine.run('cat >/etc/corosync/corosync.conf', { input: conf });
    await machine.start('corosync -f');
  }
  for (const { machine } of cluster.nodes)
    await expect.poll(() => ringState(machine), WAIT).toMatchObject({ quorate: true, members: [1, 2] });
}

it('the walkthrough sets up corosync, and puts legs on shared LVM volumes', async () => {
  const disks = { sdb: shared('11G'), sdc: shared('11G') };
  const modules = [...GFS2_MACHINES.modules, 'dm-delay'];
  const cluster = await bootCluster(lab(), {
    ...GFS2_MACHINES,
    disks,
    modules,
    twoNode: true,
    memoryMiB: 512,
  });
  const [n1, n2] = [cluster.node(1).machine, cluster.node(2).machine];
  await setUpCorosync(cluster);
  await startDlm(cluster);
  const packages = await ensureSharedLvmPackages();
  for (const machine of [n1, n2]) {
    await machine.run(`set -e
      cp -rsf '${packages}'/usr/* /usr
      ln -s ${machine.device('sdb')} /dev/sdb; ln -s ${machine.device('sdc')} /dev/sdc
      mkdir -p /etc/lvm /run/lvm /run/lock/lvm; echo 'global { use_lvmlockd = 1 }' >/etc/lvm/lvm.conf`);
    await machine.start('lvmlockd --foreground');
    await expect
      .poll(async () => (await machine.run('ls /run/lvm')).stdout, WAIT)
      .toContain('lvmlockd.socket');
    await paste(machine, chapter('Start clusterd').slice(0, -START.length));
    await startClusterd(machine);
  }

  const [onOneNode = '', onEveryNode = ''] = blocksOf(PAGE, 'Legs on shared LVM volumes');
  await paste(n1, onOneNode);
  for (const machine of [n1, n2]) await paste(machine, onEveryNode);
  await paste(n1, 'dmlogctl create m /dev/vg/leg0 /dev/vg/leg1 --clustered');
  await paste(n2, 'dmlogctl import m');

  await n2.run('echo written on n2 | dd of=/dev/mapper/m bs=4k conv=sync,fsync oflag=direct');
  const read = await n1.run('dd if=/dev/mapper/m bs=4k count=1 iflag=direct status=none | head -n 1');
  expect(read.stdout).toBe('written on n2\n');
  await cluster.powerCut();
});
