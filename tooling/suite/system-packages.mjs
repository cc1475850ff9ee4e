/**
 * Programs that tests compile or run on this machine, and the Debian packages that bring them. The lab
 * fetches its own.
 */
import { spawnSync } from 'node:child_process';
import { run } from './steps.mjs';

/** @type {Readonly<Record<string, readonly string[]>>} */
const PROGRAMS = {
  cc: ['gcc', 'libc6-dev'],
  blkid: ['util-linux'],
  'mkfs.minix': ['util-linux'],
  taskset: ['util-linux'],
  dpkg: ['dpkg'],
  corosync: ['corosync', 'libcpg4', 'libquorum5'],
  ip: ['iproute2'],
  chromium: ['chromium'],
  'systemd-analyze': ['systemd'],
  'qemu-system-x86_64': ['qemu-system-x86'],
  spin: ['spin'],
  xz: ['xz-utils'],
  'musl-gcc': ['musl-tools'],
};

/** Also where the caller's PATH lacks sbin. @param {string} program */
const has = (program) =>
  spawnSync('sh', ['-c', `PATH="$PATH:/usr/sbin:/sbin"; command -v ${program}`]).status === 0;

const missingPrograms = () => Object.keys(PROGRAMS).filter((program) => !has(program));

/** Installs what is missing; ends the process where it may not. */
export async function installSystemPackages() {
  const missing = missingPrograms();
  const names = missing.flatMap((program) => PROGRAMS[program] ?? []);
  if (names.length === 0) return;
  if (process.getuid?.() !== 0) {
    console.error(`✗ missing: ${missing.join(', ')}. As root: apt-get install ${names.join(' ')}`);
    process.exit(1);
  }
  await run({ title: 'update the package lists', command: 'apt-get', args: ['update', '-qq'] });
  await run({
    title: `install ${names.join(', ')}`,
    command: 'apt-get',
    args: ['install', '-y', '-qq', '--no-install-recommends', ...names],
    env: { DEBIAN_FRONTEND: 'noninteractive' },
    // What counts is what is there. corosync's package also starts a service, which the tests do not need,
    // and which fails without a service manager.
    succeeded: () => missingPrograms().length === 0,
  });
}
