import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { connectorListeners } from '@dmlog/connector';
import type { Logger } from '../base/logging.js';

/**
 * The reference daemon's programs: cmirrord of lvm2, and clogd before it. They take no lock that dmlog could
 * share, and do not check for other daemons.
 */
const REFERENCE_DAEMONS: readonly string[] = ['cmirrord', 'clogd'];
/** The process names of dmlog's daemons. They take a lock, but a container may have a separate lock file. */
const OWN_DAEMONS: readonly string[] = ['singled', 'clusterd'];
/** How often a running daemon checks for a second daemon. */
export const OTHER_DAEMON_POLL_MS = 15_000;

/** Another process that receives the kernel's requests. */
export interface Listener {
  readonly pid: number;
  /** /proc/<pid>/comm. */
  readonly program: string;
  /**
   * The real user id, whatever the privileges: a set-uid program that a user runs does not count as root's.
   */
  readonly uid: number;
  /** The inode of its socket. */
  readonly inode: string;
}

/**
 * The other processes that listen on the connector group of dm-log-userspace. They are found by their
 * sockets, because pid files are optional. A socket shared with this process (a hand-over) does not count.
 * Empty if /proc does not tell.
 */
export function otherListeners(procRoot = '/proc'): Listener[] {
  const portOf = new Map<string, number>();
  try {
    for (const { inode, port } of connectorListeners(join(procRoot, 'self/net/netlink')))
      portOf.set(inode, port);
  } catch {
    return [];
  }
  for (const inode of socketsOf(join(procRoot, 'self'))) portOf.delete(inode);
  if (portOf.size === 0) return [];
  // Process 1 may store a socket for the next daemon (sd_pid_notify_with_fds(3)), so it is checked last.
  const pids = processes(procRoot).sort((a, b) => Number(a === 1) - Number(b === 1));
  const found = pids.flatMap((pid) => {
    const inode = socketsOf(join(procRoot, String(pid))).find((socket) => portOf.has(socket));
    if (inode === undefined) return [];
    portOf.delete(inode);
    return listener(procRoot, pid, inode);
  });
  // Without CAP_SYS_PTRACE the descriptors of more privileged processes are hidden. But a socket's port is
  // its owner's pid by default.
  const guessed = [...portOf].flatMap(([inode, port]) => listener(procRoot, port, inode));
  return [...found, ...guessed];
}

/** Empty if the process does not exist. */
function listener(procRoot: string, pid: number, inode: string): Listener[] {
  const directory = join(procRoot, String(pid));
  try {
    const program = readFileSync(join(directory, 'comm'), 'utf8').trim();
    const uid = /^Uid:\t(\d+)/m.exec(readFileSync(join(directory, 'status'), 'utf8'))?.[1];
    return [{ pid, program, uid: Number(uid), inode }];
  } catch {
    return [];
  }
}

/** The listener that is known to answer the kernel, too, or null. Only root's processes can answer. */
export function otherDaemonOf(listeners: readonly Listener[]): Listener | null {
  const known = [...REFERENCE_DAEMONS, ...OWN_DAEMONS];
  return listeners.find(({ program, uid }) => uid === 0 && known.includes(program)) ?? null;
}

export function describeListener({ program, pid }: Listener): string {
  return `${program} (process ${pid})`;
}

/**
 * Logs loudly when a second daemon starts. No lock stops the reference daemon, or a daemon in a container.
 * Returns a function that stops the watch.
 */
export function watchForOtherDaemons(
  logger: Logger,
  findListeners: () => readonly Listener[] = otherListeners,
): () => void {
  let known: number | null = null;
  const timer = setInterval(() => {
    const otherDaemon = otherDaemonOf(findListeners());
    if (otherDaemon !== null && otherDaemon.pid !== known) {
      logger.error(
        { rival: otherDaemon.pid },
        `${describeListener(otherDaemon)} answers the kernel beside this daemon, and the two do not know of each other: MIRRORS MAY BE CORRUPTED; stop it at once`,
      );
    }
    known = otherDaemon?.pid ?? null;
  }, OTHER_DAEMON_POLL_MS);
  timer.unref();
  return () => clearInterval(timer);
}

function processes(procRoot: string): number[] {
  return readdirSync(procRoot)
    .filter((name) => /^[0-9]+$/.test(name))
    .map(Number);
}

/** Inodes of the sockets that a process has open; none where it has ended or its descriptors are hidden. */
function socketsOf(directory: string): string[] {
  try {
    return readdirSync(join(directory, 'fd')).flatMap((fd) => {
      try {
        const inode = /^socket:\[([0-9]+)\]$/.exec(readlinkSync(join(directory, 'fd', fd)))?.[1];
        return inode === undefined ? [] : [inode];
      } catch {
        return [];
      }
    });
  } catch {
    return [];
  }
}
