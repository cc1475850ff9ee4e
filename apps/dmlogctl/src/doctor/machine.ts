import { existsSync, readlinkSync } from 'node:fs';
import { dirname } from 'node:path';
import { formatBytes, linkOf, namesIn, textIn } from '@dmlog/base';
import type { DaemonStatus } from '@dmlog/control';
import type { MirrorView } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import type { CheckResult } from './facts.js';

/** Checks the kernel's modules, swap, the daemon's socket, and where log devices lie. */
export function machineFindings(environment: Environment, status: DaemonStatus | null): CheckResult[] {
  const checks = [modules, namespaces, swap, receiveBuffer, received, stacked, watchdog];
  return checks.flatMap((check) => check(environment, status));
}

const ok = (what: string): CheckResult => ['ok', what, ''];
const note = (what: string, advice: string): CheckResult => ['note', what, advice];
const problem = (what: string, advice: string): CheckResult => ['problem', what, advice];

function modules({ sysfsRoot }: Environment): CheckResult[] {
  const missing = ['dm_mirror', 'dm_log_userspace'].filter(
    (name) => !existsSync(`${sysfsRoot}/module/${name}`),
  );
  if (missing.length === 0) return [ok('kernel modules dm-mirror and dm-log-userspace are loaded')];
  const names = missing.map((name) => name.replaceAll('_', '-')).join(' ');
  return [
    problem(
      `kernel modules missing: ${names}`,
      `modprobe -a ${names}; list them in /etc/modules-load.d to have them after a boot`,
    ),
  ];
}

function namespaces({ procRoot }: Environment, status: DaemonStatus | null): CheckResult[] {
  if (status === null) return [];
  const link = (pid: number): string | null => {
    try {
      return readlinkSync(`${procRoot}/${pid}/ns/net`);
    } catch {
      return null;
    }
  };
  const [init, daemons] = [link(1), link(status.pid)];
  if (init === null || daemons === null)
    return [note('the network namespace of the daemon cannot be seen', 'run this as root')];
  if (init === daemons) return [ok('the daemon is in the initial network namespace')];
  return [
    problem(
      'the daemon is in a network namespace of its own: the kernel sends its requests to the initial namespace only',
      'start it outside of containers; in one it needs the network, the process ids and /run/dmlog of the host',
    ),
  ];
}

function swap({ procRoot }: Environment): CheckResult[] {
  const lines = textIn(`${procRoot}/swaps`).split('\n').slice(1);
  if (lines.length === 0) return [ok('no swap: memory of the daemon cannot be swapped out')];
  const devices = lines.map((line) => line.split(/\s+/)[0]).join(', ');
  return [
    note(
      `swap is on (${devices})`,
      'never put swap on a mirror that the daemon serves, and give its unit MemorySwapMax=0',
    ),
  ];
}

/**
 * The kernel silently grants less than was asked for, which would show only at the next burst of requests.
 */
function receiveBuffer(_environment: Environment, status: DaemonStatus | null): CheckResult[] {
  const asked = status?.transport['receiveBufferAskedBytes'];
  const granted = status?.transport['receiveBufferGrantedBytes'];
  // A daemon of an older version does not report the sizes.
  if (typeof asked !== 'number' || typeof granted !== 'number') return [];
  // The npm package cannot force a size by itself (README of @dmlog/connector).
  const force =
    status?.transport.name === 'netlink'
      ? 'install perl or python3'
      : 'start the daemon as root or by its unit (CAP_NET_ADMIN)';
  if (granted >= asked) return [ok(`the receive buffer has the requested size (${formatBytes(granted)})`)];
  return [
    note(
      `the receive buffer has ${formatBytes(granted)} instead of the requested ${formatBytes(asked)}: a burst of requests may overflow it, which stalls I/O for 2 s`,
      `${force}, or sysctl net.core.rmem_max=${asked}, and start it again`,
    ),
  ];
}

function received(_environment: Environment, status: DaemonStatus | null): CheckResult[] {
  const count = (field: string): number => Number(status?.transport[field] ?? 0);
  if (status === null) return [];
  const found: CheckResult[] = [];
  if (count('overruns') > 0) {
    found.push(
      problem(
        `the receive buffer overflowed ${count('overruns')} times: each overflow stalls I/O for 2 s`,
        'raise receiveBufferBytes in the configuration',
      ),
    );
  }
  if (count('handlerFaults') > 0)
    found.push(
      problem(`${count('handlerFaults')} requests hit a bug in the daemon`, 'report it with its log'),
    );
  if (count('sendFailures') > 0)
    found.push(
      note(
        `${count('sendFailures')} answers were refused by the socket`,
        "the kernel asks again after 15 s; if this continues, see the daemon's log",
      ),
    );
  return found.length > 0 ? found : [ok('no request was lost')];
}

/** Finds logs that lie on their own mirror: a write to such a log would wait for itself. */
function stacked({ sysfsRoot }: Environment, status: DaemonStatus | null): CheckResult[] {
  const found: CheckResult[] = [];
  for (const log of status?.logs ?? []) {
    if (log.logDevice === null || log.dmName === null) continue;
    const device = kernelNameOf(sysfsRoot, log.logDevice);
    if (device !== null && isStackedOn(sysfsRoot, device, log.dmName)) {
      found.push(
        problem(
          `the log of ${log.dmName} (${log.uuid}) is stored on that same mirror (${log.logDevice})`,
          'move the log to a device outside of it: a write would wait for itself',
        ),
      );
    }
  }
  return found;
}

/** The last node of a cluster to shut down has no quorum, so its last writes hang. */
function watchdog({ sysfsRoot }: Environment, status: DaemonStatus | null): CheckResult[] {
  if (status?.logs.every((log) => log.cluster === undefined) !== false) return [];
  if (namesIn(`${sysfsRoot}/class/watchdog`).length > 0) return [ok('a watchdog ends a shutdown that hangs')];
  return [
    note(
      'no watchdog: if quorum is lost during a shutdown, this machine waits until somebody switches it off',
      'load a driver, or softdog, at boot (/etc/modules-load.d): systemd uses it (RebootWatchdogSec=)',
    ),
  ];
}

/** `dm-3` of `/dev/mapper/log`, or of `254:3`. */
function kernelNameOf(sysfsRoot: string, device: string): string | null {
  for (const name of namesIn(`${sysfsRoot}/block`)) {
    const isIt = textIn(`${sysfsRoot}/block/${name}/dev`) === device || device === `/dev/${name}`;
    if (isIt || device === `/dev/mapper/${textIn(`${sysfsRoot}/block/${name}/dm/name`)}`) return name;
  }
  return null;
}

/**
 * Whether the device named `mirror` is below `device`. The depth is bounded: sysfs has no cycles, but it may
 * change during the walk.
 */
function isStackedOn(sysfsRoot: string, device: string, mirror: string, depth = 0): boolean {
  if (depth > 16) return false;
  if (textIn(`${sysfsRoot}/block/${device}/dm/name`) === mirror) return true;
  return namesIn(`${sysfsRoot}/block/${device}/slaves`).some((slave) =>
    isStackedOn(sysfsRoot, slave, mirror, depth + 1),
  );
}

/**
 * Reports legs with a volatile cache. The daemon flushes them before it writes clears, which is safe but
 * costs a flush. Reports nothing if no leg can be examined.
 */
export function cacheFindings({ sysfsRoot }: Environment, mirrors: readonly MirrorView[]): CheckResult[] {
  const caches = mirrors.flatMap(({ name, legs }) =>
    legs.map(({ device, path }) => ({
      leg: `${path ?? device} (${name})`,
      cache: cacheOf(sysfsRoot, device),
    })),
  );
  const volatile = caches.filter(({ cache }) => cache === 'write back').map(({ leg }) => leg);
  if (volatile.length > 0)
    return [
      [
        'note',
        `legs with volatile write caches: ${volatile.join(', ')}`,
        "nothing: the daemon flushes them before it calls regions clean; the kernel's own userspace log path does not",
      ],
    ];
  const isSure = caches.length > 0 && caches.every(({ cache }) => cache !== '');
  return isSure ? [['ok', 'no leg has a volatile write cache', '']] : [];
}

/** `write back` or `write through`; of a partition that of its disk. Empty where it is not known. */
function cacheOf(sysfsRoot: string, device: string): string {
  const node = `${sysfsRoot}/dev/block/${device}`;
  const own = textIn(`${node}/queue/write_cache`);
  if (own !== '') return own;
  const link = linkOf(node);
  return link === null ? '' : textIn(`${sysfsRoot}/dev/block/${dirname(link)}/queue/write_cache`);
}
