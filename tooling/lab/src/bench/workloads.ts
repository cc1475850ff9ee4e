import { type FioJob, fio } from '../fio.js';
import type { Machine } from '../machine.js';
import { mirrorTable } from '../mirror.js';

/** A write of 4 KiB fills a region, so that the log's share of the time is as large as it can be. */
const REGION_SECTORS = 8;
export const LEG_BYTES = 2 ** 30;
const SECONDS = 2;
const RESYNC = { bytes: 32 << 20, regionSectors: 128 };

/** `core` and `disk` of the kernel itself, or a log type of a daemon. */
export interface LogChoice {
  readonly type: string;
  readonly inKernel?: boolean;
}

export const JOBS = {
  'hot rewrites': { pattern: 'write', size: 4096 },
  reads: { pattern: 'randread' },
  'first writes in sequence': { pattern: 'write' },
  'first writes at random': { pattern: 'randwrite' },
} as const satisfies Record<string, Partial<FioJob>>;

/** Puts the log device behind a delay. */
export const slowLog = (machine: Machine, ms = 5): Promise<void> =>
  machine.dmCreate('log', `0 2048 delay ${machine.device('log')} 0 ${ms}`);

export function tableOf(machine: Machine, { type, inKernel }: LogChoice, resyncs = false): string {
  const args = [
    ...(type.endsWith('disk') ? ['/dev/mapper/log'] : []),
    ...(resyncs ? [RESYNC.regionSectors, 'sync'] : [REGION_SECTORS, 'nosync']),
  ];
  return mirrorTable({
    lengthSectors: (resyncs ? RESYNC.bytes : LEG_BYTES) / 512,
    log:
      inKernel === true
        ? { kind: type as 'core' | 'disk', args }
        : { kind: 'userspace', uuid: 'LVM-benchmark', type, args },
    legs: [machine.device('a'), machine.device('b')],
    features: ['handle_errors'],
  });
}

/** Requests a second, one at a time, within `part` of `parts` of the mirror `m`. */
export async function rateOf(
  machine: Machine,
  job: keyof typeof JOBS,
  part = 0,
  parts = 1,
  seconds = SECONDS,
): Promise<number> {
  const size = LEG_BYTES / parts;
  const done = await fio(machine, {
    device: '/dev/mapper/m',
    offset: part * size,
    size,
    seconds,
    ...JOBS[job],
  });
  return done.writesPerSecond + done.readsPerSecond;
}

/**
 * Regions a second of a new mirror's first copy, by the machine's clock. The kernel's first event says that
 * all is in sync.
 */
export async function resyncRate(machine: Machine, log: LogChoice): Promise<number> {
  const { stdout } = await machine.run(`set -e
    # cmirrord believes an old log in spite of sync.
    dd if=/dev/zero of=/dev/mapper/log bs=4k count=1 oflag=direct status=none
    dmsetup create m --notable && dmsetup load m --table '${tableOf(machine, log, true)}'
    read from _ </proc/uptime
    dmsetup resume m && dmsetup wait --noflush m 0
    read to _ </proc/uptime
    echo $from $to`);
  await machine.waitInSync('m', 0);
  await machine.dmRemove('m');
  const [from, to] = stdout.split(' ').map(Number) as [number, number];
  return RESYNC.bytes / 512 / RESYNC.regionSectors / (to - from);
}
