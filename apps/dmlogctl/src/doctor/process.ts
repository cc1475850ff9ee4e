import { namesIn, textIn } from '@dmlog/base';
import type { DaemonStatus } from '@dmlog/control';
import type { CheckResult } from './facts.js';

/** Bits of a capability set (linux/capability.h), and what is lost without them. */
const NEEDED = { CAP_NET_ADMIN: 12, CAP_SYS_ADMIN: 21 } as const;
const WANTED = { CAP_IPC_LOCK: 14, CAP_SYS_RESOURCE: 24 } as const;
const OOM_SCORE_SPARED = -1000;

/** Checks the process of a running daemon: its rights, its memory, its unit, and corosync. */
export function processFindings(
  procRoot: string,
  { pid, program }: { pid: DaemonStatus['pid']; program: string },
): CheckResult[] {
  const status = textIn(`${procRoot}/${pid}/status`);
  if (status === '')
    return [['note', `the process of the daemon (${pid}) cannot be seen`, 'run this as root']];
  return [
    ...rights(status),
    ...memory(status, textIn(`${procRoot}/${pid}/oom_score_adj`)),
    ...reclaim(textIn(`${procRoot}/sys/vm/watermark_boost_factor`)),
    ...unit(program, textIn(`${procRoot}/${pid}/cgroup`)),
    ...corosync(program, procRoot),
  ];
}

function rights(status: string): CheckResult[] {
  const has = BigInt(`0x${/^CapEff:\s*([0-9a-f]+)$/m.exec(status)?.[1] ?? '0'}`);
  const without = (set: Readonly<Record<string, number>>): string =>
    Object.keys(set)
      .filter((name) => ((has >> BigInt(set[name] as number)) & 1n) === 0n)
      .join(', ');
  const [needed, wanted] = [without(NEEDED), without(WANTED)];
  if (needed !== '')
    return [
      [
        'problem',
        `the daemon lacks ${needed}: the kernel ignores its answers`,
        'start it as root, or by its unit',
      ],
    ];
  if (wanted !== '')
    return [
      [
        'note',
        `the daemon lacks ${wanted}: under memory pressure it may wait for a disk that waits for it`,
        'start it as root, or by its unit',
      ],
    ];
  return [['ok', 'the daemon has the rights that it needs', '']];
}

function memory(status: string, oomScore: string): CheckResult[] {
  const found: CheckResult[] = [];
  const swapped = Number(/^VmSwap:\s*(\d+) kB$/m.exec(status)?.[1] ?? 0);
  if (swapped > 0)
    found.push([
      'problem',
      `${swapped} KiB of the daemon are in swap: writes wait until they are back, and swap on one of its own mirrors would deadlock`,
      'give its unit MemorySwapMax=0',
    ]);
  if (oomScore !== '' && Number(oomScore) !== OOM_SCORE_SPARED)
    found.push([
      'note',
      `the daemon may be killed when memory runs out (oom_score_adj ${oomScore})`,
      'start it by its unit (OOMScoreAdjust=-1000)',
    ]);
  return found;
}

/**
 * The kernel's free-memory watermark must not jump while writeback waits for the daemon
 * (docs/operating/daemons.md).
 */
function reclaim(boost: string): CheckResult[] {
  if (boost === '' || boost.trim() === '0') return [];
  return [
    [
      'note',
      `vm.watermark_boost_factor is ${boost.trim()}: without free memory the daemon may wait for a reclaim that waits for it`,
      'sysctl vm.watermark_boost_factor=0, and the line vm.watermark_boost_factor = 0 in /etc/sysctl.d/dmlog.conf for the next boot',
    ],
  ];
}

/** Whether the daemon runs in the unit of its name. */
export function isInItsUnit(procRoot: string, { pid, program }: { pid: number; program: string }): boolean {
  return serviceOf(textIn(`${procRoot}/${pid}/cgroup`)) === `${program}.service`;
}

/** The service of a `/proc/<pid>/cgroup`. */
function serviceOf(cgroup: string): string | undefined {
  return /\/([^/\n]+\.service)$/m.exec(cgroup)?.[1];
}

/** The units order the daemon before file systems are mounted and keep it until they are unmounted. */
function unit(program: string, cgroup: string): CheckResult[] {
  const service = serviceOf(cgroup);
  if (service === `${program}.service`) return [['ok', `the daemon runs in its unit (${service})`, '']];
  const where = service === undefined ? 'is not run by a unit' : `runs in ${service}`;
  return [
    [
      'note',
      `the daemon ${where}: nothing starts it before file systems are mounted, or keeps it until they are unmounted`,
      `run it as a service: systemctl enable --now ${program}`,
    ],
  ];
}

function corosync(program: string, procRoot: string): CheckResult[] {
  if (program !== 'clusterd') return [];
  const pid = namesIn(procRoot).find(
    (name) => /^[0-9]+$/.test(name) && textIn(`${procRoot}/${name}/comm`) === 'corosync',
  );
  if (pid !== undefined) {
    // As corosync itself sees it. Without a file it cannot run.
    const configuration = textIn(`${procRoot}/${pid}/root/etc/corosync/corosync.conf`);
    if (configuration === '' || /^\s*provider\s*:\s*corosync_votequorum\s*$/m.test(configuration))
      return [['ok', 'corosync runs', '']];
    return [
      [
        'problem',
        'corosync has no quorum provider: clustered logs are refused',
        'write quorum { provider: corosync_votequorum } into /etc/corosync/corosync.conf on all nodes, see votequorum(5); then restart corosync',
      ],
    ];
  }
  return [['problem', 'corosync does not run: clustered logs wait', 'systemctl start corosync; see its log']];
}
