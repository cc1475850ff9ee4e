/** The rebuild of a leg beside md raid1: how fast it is, and what is left for programs meanwhile. */

import { disk } from '../disk.js';
import { type FioJob, fioCommand, fioResult } from '../fio.js';
import type { Lab } from '../lab.js';
import type { Machine } from '../machine.js';
import { programPath } from '../programs.js';
import { startSingled } from '../singled.js';
import { ensureMdadm } from '../tools.js';

const DMLOGCTL = `node ${programPath('dmlogctl')}`;
const MIB = 4096;
const SECTORS = MIB * 2048;
/** Rates are taken over this time, or until the rebuild ends. */
const SECONDS = 3;
const LOADS = [null, 'randwrite', 'randread'] as const;
export const REBUILD_COLUMNS = ['MiB idle', 'MiB under writes', 'writes', 'MiB under reads', 'reads'];

interface Subject {
  readonly device: string;
  /** Shell commands. `up` begins a rebuild; `copied` prints the sectors that are done. */
  readonly up: string;
  readonly copied: string;
  readonly down: string;
}

const mirror = (log: string, options = ''): Subject => ({
  device: '/dev/mapper/m',
  up: `dmsetup create m ${options} --table '0 ${SECTORS} mirror ${log} 1024 sync 2 /dev/mapper/a 0 /dev/mapper/b 0 1 handle_errors'`,
  copied: `dmsetup status --noflush m | awk '{ print $7 * 1024 }'`,
  down: 'dmsetup remove --retry m',
});

const SUBJECTS: Readonly<Record<string, Subject>> = {
  // md's own ceiling of 200 MB/s is lifted; its floor under load stays.
  md: {
    device: '/dev/md0',
    up: `echo 100000000 >/proc/sys/dev/raid/speed_limit_max
      mdadm --create /dev/md0 --run --force --level 1 --raid-devices 2 --bitmap internal --metadata 1.2 --size ${MIB}M /dev/mapper/a missing
      mdadm --zero-superblock /dev/mapper/b; mdadm --add /dev/md0 /dev/mapper/b`,
    copied: `awk '/recovery *= *[0-9]/ { split(substr($0, index($0, "(") + 1), n, "/"); done = n[1] * 2 } /\\[UU\\]/ { done = ${SECTORS} } END { print done + 0 }' /proc/mdstat`,
    down: 'mdadm --stop /dev/md0; mdadm --zero-superblock /dev/mapper/a /dev/mapper/b',
  },
  // singled leaves the copies of LVM's mirrors to the kernel.
  'singled, kernel copies': mirror('userspace 5 benchmark disk /dev/mapper/log', '--uuid LVM-benchmark'),
  singled: mirror('userspace 5 benchmark disk /dev/mapper/log'),
  'singled, direct reads': {
    device: '/dev/mapper/m',
    up: `${DMLOGCTL} mirror create m --direct-reads --sync sync --force --size ${MIB}M --leg /dev/mapper/a /dev/mapper/b --log /dev/mapper/log`,
    copied: `dmsetup status --noflush m-dmlog-writes | awk '{ print $7 * 1024 }'`,
    down: `${DMLOGCTL} mirror remove m`,
  },
};

/** For each subject, the values of each of {@link REBUILD_COLUMNS}. The subjects take turns. */
export async function rebuildRates(
  lab: Lab,
  delayMs: number,
  rounds: number,
): Promise<Map<string, number[][]>> {
  const disks = { a: disk(`${MIB + 8}M`), b: disk(`${MIB + 8}M`), log: disk('1M') };
  const machine = await lab.boot({
    disks,
    processors: 2,
    memoryMiB: 512,
    modules: ['dm-delay', 'raid1'],
    path: await ensureMdadm(),
    env: { MDADM_NO_UDEV: '1' },
  });
  await startSingled(machine, { args: ['--log-level', 'info'] });
  for (const [name, { sectors }] of Object.entries(disks))
    await machine.dmCreate(name, `0 ${sectors} delay ${machine.device(name)} 0 ${delayMs}`);
  const rows = new Map(Object.keys(SUBJECTS).map((name) => [name, REBUILD_COLUMNS.map((): number[] => [])]));
  // The first round only warms the daemon up.
  for (let round = 0; round <= rounds; round++)
    for (const [name, subject] of Object.entries(SUBJECTS)) {
      const values: number[] = [];
      for (const load of LOADS) values.push(...(await measure(machine, subject, load)));
      if (round > 0) for (const [i, value] of values.entries()) rows.get(name)?.[i]?.push(value);
    }
  await machine.powerCut();
  return rows;
}

const FIO_OUTPUT = '/run/tmp/rebuild.fio';

/** Shell commands that start a load, and return once fio has made its queue. `stop` prints its result. */
function loadOn(device: string, pattern: FioJob['pattern']): { start: string; stop: string } {
  const fio = fioCommand({ device, pattern, size: MIB * 2 ** 20, seconds: 60, depth: 16 });
  return {
    start: `${fio} >${FIO_OUTPUT} & fio=$!
      for i in $(seq 200); do grep -qF '[aio]' /proc/$fio/maps && break; sleep 0.05; done`,
    stop: `kill -INT $fio; wait $fio || true; cat ${FIO_OUTPUT}`,
  };
}

/**
 * MiB a second of the rebuild, and the requests a second of a load of 4 KiB at random, 16 deep. The load ends
 * with the rebuild, so that both rates are of the same time.
 */
async function measure(machine: Machine, subject: Subject, load: (typeof LOADS)[number]): Promise<number[]> {
  const { start = '', stop = '' } = load === null ? {} : loadOn(subject.device, load);
  const { stdout } = await machine.run(
    `${subject.up}
    ${start}
    before=$(${subject.copied}); read from _ </proc/uptime
    for i in $(seq ${SECONDS * 5}); do sleep 0.2; [ $(${subject.copied}) -lt ${SECTORS} ] || break; done
    after=$(${subject.copied}); read to _ </proc/uptime
    ${stop}
    ${subject.down}
    echo; echo $before $after $from $to`,
    { timeoutMs: 300_000 },
  );
  const [before = 0, after = 0, from = 0, to = 0] = (stdout.trim().split('\n').at(-1) ?? '')
    .split(' ')
    .map(Number);
  if (before >= SECTORS) throw new Error('the rebuild has ended before it was measured: enlarge the mirror');
  const rate = (after - before) / 2048 / (to - from);
  if (load === null) return [rate];
  const { writesPerSecond, readsPerSecond } = fioResult(stdout);
  return [rate, writesPerSecond + readsPerSecond];
}
