import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { constants, totalmem } from 'node:os';
import { errorText } from '@dmlog/base';
import { loadBinding, type ProcessBinding } from '@dmlog/connector';
import type { Logger } from './logging.js';

/** The out-of-memory killer spares a process with this score: OOM_SCORE_ADJ_MIN, include/uapi/linux/oom.h. */
const OOM_SCORE_ADJ_MIN = '-1000';
/** Descriptors that a service manager passes begin here. */
const FIRST_PASSED_DESCRIPTOR = 3;

const SCARCE_KIB_MIN = 32 << 10;
const SCARCE_SHARE = 1 / 32;

function processBinding(): ProcessBinding | null {
  try {
    return loadBinding();
  } catch {
    return null; // The transport reports that, or serves without the addon.
  }
}

/**
 * Declares to the kernel that writeback depends on this process (PR_SET_IO_FLUSHER). Its allocations then
 * never wait for dirty pages, which may be the mirror's own. Only its own writes throttle it.
 *
 * The setting is per thread, and new threads inherit it. V8's threads start before the daemon's code, and the
 * garbage collector waits for them. So under a service manager the process executes itself again, and all its
 * threads inherit the setting. At a prompt and in tests it saves that half second. The re-executed process
 * collects garbage without other threads, too: see {@link hasSingleThreadedGc}.
 *
 * To be called before the thread pool is first used. Returns the problem, or null.
 */
export function becomeIoFlusher(
  environment: NodeJS.ProcessEnv = process.env,
  binding: ProcessBinding | null = processBinding(),
  supports: (option: string) => boolean = nodeSupports,
): string | null {
  if (binding === null) return 'the addon of @dmlog/connector does not load';
  const before = binding.isIoFlusher();
  if (before === 1) return null;
  const errno = before < 0 ? -before : binding.becomeIoFlusher();
  if (errno !== 0) return `PR_SET_IO_FLUSHER fails with errno ${errno}`;
  if (environment['NOTIFY_SOCKET'] === undefined) return null;
  const args = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  const passed = Number(environment['LISTEN_FDS'] ?? 0);
  const options = [...process.execArgv];
  if (!hasSingleThreadedGc() && supports(SINGLE_THREADED_GC)) options.unshift(SINGLE_THREADED_GC);
  const failed = binding.execute(
    process.execPath,
    [process.argv0, ...options, ...process.argv.slice(1)],
    args,
    FIRST_PASSED_DESCRIPTOR + (Number.isInteger(passed) ? passed : 0),
  );
  return `this process cannot be executed once more (errno ${failed}): threads of V8 are no flushers`;
}

/** A mapping of this process that is backed by a file. */
interface FileMapping {
  readonly start: number;
  readonly end: number;
}

/**
 * Lines of /proc/self/maps: `start-end perms offset dev inode path`. Devices and anonymous mappings are left
 * out.
 */
export function fileMappings(maps: string): FileMapping[] {
  return maps.split('\n').flatMap((line) => {
    const parts = /^([0-9a-f]+)-([0-9a-f]+) \S+ \S+ \S+ \d+ +(\/\S.*)$/.exec(line);
    if (parts === null || parts[3]?.startsWith('/dev/') === true) return [];
    return [{ start: Number.parseInt(parts[1] as string, 16), end: Number.parseInt(parts[2] as string, 16) }];
  });
}

/**
 * Locks the pages that reclaim would take first: the text of node, its libraries and the addons, and the
 * state of logs. A dropped page of text would have to be read from a disk that may wait for the daemon.
 * Resident pages are locked now, others when they are touched (MLOCK_ONFAULT). Returns the bytes covered.
 *
 * The heap is not locked, because V8 aborts if it cannot give pages back (seen with mlockall). The heap can
 * only go to swap, which the unit forbids (MemorySwapMax=0).
 */
export function lockFilePages(binding: ProcessBinding | null = processBinding()): number | string {
  if (binding === null) return 'the addon of @dmlog/connector does not load';
  let bytes = 0;
  for (const { start, end } of fileMappings(readFileSync('/proc/self/maps', 'latin1'))) {
    const errno = binding.lockMapping(start, end);
    // ENOMEM: the range was unmapped after the list was read.
    if (errno !== 0 && errno !== constants.errno.ENOMEM) return `mlock2 fails with errno ${errno}`;
    if (errno === 0) bytes += end - start;
  }
  return bytes;
}

/** An option of V8. */
const SINGLE_THREADED_GC = '--single-threaded-gc';

/** An option that node does not know would keep the daemon from starting. */
function nodeSupports(option: string): boolean {
  return spawnSync(process.execPath, [option, '--version'], { stdio: 'ignore' }).status === 0;
}

/**
 * Whether this thread collects garbage without helper threads. V8 spins until its helpers are done. A
 * real-time thread would spin while they wait for memory. That leaves no processor for the mirror, whose
 * writes would free the memory.
 */
export function hasSingleThreadedGc(): boolean {
  return process.execArgv.includes(SINGLE_THREADED_GC);
}

/**
 * Below this much available memory, in KiB, the daemon's threads need real-time priority
 * (`Transport.guardMemory`). A machine of this size can use up that amount between two checks.
 */
export function scarceBelowKib(totalBytes = totalmem()): number {
  return Math.max(SCARCE_KIB_MIN, Math.round((totalBytes / 1024) * SCARCE_SHARE));
}

/** Explains why `Transport.guardMemory` failed with `errno`. Null if it did not fail. */
export function scarcityProblem(errno: number): string | null {
  if (errno === 0) return null;
  if (errno !== constants.errno.EPERM) return `errno ${errno}`;
  return 'it has neither CAP_SYS_NICE nor LimitRTPRIO=, or the kernel refuses it to services where one has CPUWeight= or CPUQuota= (CONFIG_RT_GROUP_SCHED)';
}

/**
 * Applies the protections that a loaded process can give itself. Failures are logged, and the daemon serves
 * anyway.
 */
export function hardenForIoPath(logger: Logger, flusherProblem: string | null): void {
  const problems: string[] = flusherProblem === null ? [] : [flusherProblem];
  try {
    writeFileSync('/proc/self/oom_score_adj', OOM_SCORE_ADJ_MIN);
  } catch (error) {
    problems.push(`oom_score_adj cannot be set: ${errorText(error)}`);
  }
  const locked = lockFilePages();
  if (typeof locked === 'string') problems.push(locked);
  const boost = watermarkBoost();
  if (boost !== '0') {
    problems.push(
      `the kernel may raise its mark of free memory while everybody waits for this daemon (vm.watermark_boost_factor is ${boost}: set it to 0)`,
    );
  }
  if (mayBeSwapped()) {
    problems.push('memory of this process may be swapped out (set MemorySwapMax=0, as the unit does)');
  }
  if (problems.length === 0) {
    logger.debug({ lockedBytes: locked }, 'this process is ready for the I/O path');
  } else {
    logger.warn(
      { problems },
      'under memory pressure this daemon may wait for a disk that waits for it, or be killed: run it by its unit, or with CAP_SYS_RESOURCE and CAP_IPC_LOCK',
    );
  }
}

/**
 * The kernel's watermark boost, in 1/10,000 of the high watermark; '0' also if the kernel lacks the feature.
 * The kernel raises the watermark by it after taking a page block of another type (mm/page_alloc.c,
 * boost_watermark; Documentation/admin-guide/sysctl/vm.rst). A watermark above twice the free memory stalls
 * all allocations until kswapd has freed memory. kswapd in turn waits for the mirror whose dirty pages it
 * writes.
 */
function watermarkBoost(): string {
  try {
    return readFileSync('/proc/sys/vm/watermark_boost_factor', 'latin1').trim();
  } catch {
    return '0';
  }
}

/** Whether there is swap, and the cgroup of this process may use it. */
function mayBeSwapped(): boolean {
  try {
    if (readFileSync('/proc/swaps', 'latin1').trim().split('\n').length < 2) return false;
    const path = /^0::(.*)$/m.exec(readFileSync('/proc/self/cgroup', 'latin1'))?.[1] ?? '/';
    return readFileSync(`/sys/fs/cgroup${path}/memory.swap.max`, 'latin1').trim() !== '0';
  } catch {
    return true;
  }
}
