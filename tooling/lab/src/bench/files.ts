/** What programs see on a file system, beside md raid1: ext4 on one machine, and gfs2 on two. */
import { bootCluster } from '../cluster.js';
import { startClusterd } from '../clusterd.js';
import { GFS2_MACHINES, makeGfs2, mountGfs2, startDlm } from '../gfs2.js';
import type { Lab } from '../lab.js';
import { startSingled } from '../singled.js';
import { ensureMdadm } from '../tools.js';
import { FileLoads, mountPoint, type Schedule } from './file-loads.js';
import {
  createMirror,
  createSlices,
  delaySlices,
  deviceOf,
  type FileMirror,
  readsAreDirect,
  slicedDisks,
} from './file-mirrors.js';

/** The host's speed decides with disks in memory, and changes within a second. */
const IN_MEMORY = { turns: 6, turnMs: 100 };
const DELAYED = { turns: 1, turnMs: 600 };
const GFS2 = { turns: 1, turnMs: 1500 };
/** What mkfs.gfs2 chooses for a large device. */
const JOURNAL_MIB = 128;
const DELAY_MS = 4;
const QUIET = { args: ['--log-level', 'info'] };
/** A hundredth of the file that is written. */
const SCATTERED_HOT_BYTES = Math.floor((64 << 20) / 100);
/** Extents become hot only with fencing. No node dies here. */
const FENCING = '[cluster]\nfencing = "manual"\n';
const NO_UDEV = { MDADM_NO_UDEV: '1' };

const MD: FileMirror = { name: 'md0', title: 'md', kind: 'md' };
const DMLOG: FileMirror = { name: 'plain', title: 'dmlog', kind: 'dmlog', peer: MD };
const DIRECT: FileMirror = { name: 'direct', title: 'with direct reads', kind: 'direct reads', peer: MD };
const HOT: FileMirror = {
  name: 'hot',
  title: 'and direct writes',
  kind: 'direct writes',
  peer: MD,
  warmMs: 2000,
};
/** The ceiling of direct writes. It keeps no log, so a crash leaves its legs different. */
const KERNEL: FileMirror = { name: 'kernel', title: 'dm mirror without a log', kind: 'kernel', peer: MD };
const DEGRADED = { lacksLeg: true, onlyReads: true };
const MD_DEGRADED: FileMirror = { ...MD, ...DEGRADED, name: 'md1', title: 'md, a leg missing' };
const DIRECT_DEGRADED: FileMirror = {
  ...DIRECT,
  ...DEGRADED,
  name: 'direct1',
  title: 'direct reads, a leg missing',
  peer: MD_DEGRADED,
};
const ALL = [MD, DMLOG, DIRECT, HOT, MD_DEGRADED, DIRECT_DEGRADED];
const BASE: FileMirror = { name: 'plain', title: 'dmlog', kind: 'dmlog' };
/** The twin shows how far two equal mirrors differ. */
const WITH_AND_WITHOUT = [
  BASE,
  { ...BASE, name: 'twin', title: 'its twin', peer: BASE },
  { ...DIRECT, peer: BASE },
];

async function print(what: string, loads: FileLoads, schedule: Schedule, workloads: RegExp): Promise<void> {
  const table = await loads.table(schedule, workloads);
  const turns = schedule.rounds * schedule.turns;
  const how = `multiples of the rate to their left, medians of ${turns} turns with 95 % intervals`;
  console.log(`\n${what}: ${how}\n\n${table}`);
}

export const ext4Files = (lab: Lab, rounds: number): Promise<void> => ext4(lab, rounds, ALL, /./);

/** The part of it that direct reads change. */
export const ext4Reads = (lab: Lab, rounds: number): Promise<void> => ext4(lab, rounds, ALL, /^read/);

/** The part of it that direct writes change. */
export const ext4Writes = (lab: Lab, rounds: number): Promise<void> =>
  ext4(lab, rounds, [MD, DMLOG, DIRECT, HOT, KERNEL], /^write/);

/** What direct reads cost a write. A difference of a few percent shows only in many turns. */
export async function writeCost(lab: Lab, rounds: number): Promise<void> {
  await ext4(lab, rounds, WITH_AND_WITHOUT, /^write/, { turns: 6, turnMs: 300 });
  await gfs2(lab, WITH_AND_WITHOUT, rounds, /^write/);
}

export const gfs2Files = (lab: Lab, rounds: number): Promise<void> => gfs2(lab, ALL, rounds, /./);

export const gfs2Reads = (lab: Lab, rounds: number): Promise<void> => gfs2(lab, ALL, rounds, /^read/);

async function ext4(
  lab: Lab,
  rounds: number,
  mirrors: readonly FileMirror[],
  workloads: RegExp,
  delayed: Omit<Schedule, 'rounds'> = DELAYED,
): Promise<void> {
  const machine = await lab.boot({
    disks: slicedDisks(mirrors, false),
    processors: 2,
    memoryMiB: 512,
    modules: ['dm-delay', 'raid1'],
    path: await ensureMdadm(),
    env: NO_UDEV,
  });
  const [daemon] = await Promise.all([startSingled(machine, QUIET), createSlices(machine, mirrors)]);
  for (const mirror of mirrors) await createMirror([machine], mirror);
  await readsAreDirect(daemon, mirrors);
  // No inode tables are left to be written in the background. The journal is zeroes already.
  for (const mirror of mirrors)
    await machine.run(`set -e
      mkfs.ext4 -q -b 4096 -N 2048 -E nodiscard,lazy_itable_init=0,lazy_journal_init=1 ${deviceOf(mirror)}
      mkdir ${mountPoint(mirror)}; mount -t ext4 -o noatime ${deviceOf(mirror)} ${mountPoint(mirror)}`);
  const loads = await FileLoads.prepare([machine], mirrors, mirrors[1] as FileMirror);
  await print('ext4, disks in memory', loads, { rounds, ...IN_MEMORY }, workloads);
  await delaySlices(machine, mirrors, DELAY_MS);
  await readsAreDirect(daemon, mirrors);
  await print(`ext4, disks of ${DELAY_MS} ms`, loads, { rounds, ...delayed }, workloads);
  if (workloads.test('write-deep') && mirrors.includes(HOT)) {
    await delaySlices(machine, mirrors, 0);
    await daemon.set({ hotBytesMax: SCATTERED_HOT_BYTES });
    const scattered = 'ext4, disks in memory, 100 times as much as may be hot';
    await print(scattered, loads, { rounds, ...IN_MEMORY }, /write-deep/);
  }
  await machine.powerCut();
}

async function gfs2(
  lab: Lab,
  mirrors: readonly FileMirror[],
  rounds: number,
  workloads: RegExp,
): Promise<void> {
  const cluster = await bootCluster(lab, {
    ...GFS2_MACHINES,
    disks: slicedDisks(mirrors, true),
    memoryMiB: 512,
    modules: [...GFS2_MACHINES.modules, 'dm-delay', 'raid1', 'md-cluster'],
    env: NO_UDEV,
  });
  const machines = cluster.nodes.map(({ machine }) => machine);
  await startDlm(cluster);
  await Promise.all(machines.map((machine) => createSlices(machine, mirrors)));
  for (const machine of machines)
    await machine.run('mkdir -p /etc/dmlog && cat >/etc/dmlog/clusterd.toml', { input: FENCING });
  const daemons = await Promise.all(machines.map((machine) => startClusterd(machine, QUIET)));
  for (const mirror of mirrors) await createMirror(machines, mirror);
  for (const daemon of daemons) await readsAreDirect(daemon, mirrors);
  for (const mirror of mirrors) {
    await makeGfs2(cluster, deviceOf(mirror), mirror.name, JOURNAL_MIB);
    await mountGfs2(cluster, deviceOf(mirror), mountPoint(mirror));
  }
  const loads = await FileLoads.prepare(machines, mirrors, DMLOG);
  await print('gfs2, two nodes at once, disks in memory', loads, { rounds, ...GFS2 }, workloads);
  await cluster.powerCut();
}
