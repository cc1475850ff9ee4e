/** The mirrors below the file systems of a benchmark. All are up at once, on slices of three disks. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { DaemonStatus } from '@dmlog/control';
import { STATUS_POLL_MS } from '../constants.js';
import type { Daemon } from '../daemon.js';
import { type Disk, disk } from '../disk.js';
import { LabError } from '../errors.js';
import type { Machine } from '../machine.js';
import { mirrorTable } from '../mirror.js';
import { programPath } from '../programs.js';
import type { FileSubject } from './file-loads.js';

const SLICE_SECTORS = { a: 640 * 2048, b: 640 * 2048, log: 2048 } as const;
const DIRECT_TIMEOUT_MS = 120_000;

export interface FileMirror extends FileSubject {
  /** The `name` of an md array is that of its device, such as `md0`. */
  readonly kind: 'md' | 'kernel' | 'dmlog' | 'direct reads' | 'direct writes';
  readonly lacksLeg?: boolean;
}

export function slicedDisks(mirrors: readonly FileMirror[], shared: boolean): Record<string, Disk> {
  return Object.fromEntries(
    Object.entries(SLICE_SECTORS).map(([key, sectors]) => [
      key,
      disk(mirrors.length * sectors * 512, { shared }),
    ]),
  );
}

function slices(machine: Machine, mirrors: readonly FileMirror[], delayMs: number): [string, string][] {
  return mirrors.flatMap(({ name }, index) =>
    Object.entries(SLICE_SECTORS).map(([key, sectors]): [string, string] => [
      `${name}-${key}`,
      `0 ${sectors} delay ${machine.device(key)} ${index * sectors} ${delayMs}`,
    ]),
  );
}

/** The uuids are what a cluster knows its legs by. */
export async function createSlices(machine: Machine, mirrors: readonly FileMirror[]): Promise<void> {
  const devices = slices(machine, mirrors, 0).map(([name, table]) => `${name},SLICE-${name},,,${table}`);
  await machine.run(`dmsetup create --concise '${devices.join(';')}'`);
}

/** From now on each request to a leg or a log device takes so long. */
export async function delaySlices(
  machine: Machine,
  mirrors: readonly FileMirror[],
  ms: number,
): Promise<void> {
  const all = slices(machine, mirrors, ms);
  const loads = all.map(([name, table]) => `dmsetup load ${name} --table '${table}'`);
  await machine.run(`set -e\n${loads.join('\n')}\ndmsetup resume ${all.map(([name]) => name).join(' ')}`);
}

export const deviceOf = ({ kind, name }: FileMirror): string =>
  kind === 'md' ? `/dev/${name}` : `/dev/mapper/${name}`;

/** Makes the mirror on the first machine, and has the others join it. Its legs are equal, as they are new. */
export async function createMirror(machines: readonly Machine[], mirror: FileMirror): Promise<void> {
  const { name, kind, lacksLeg } = mirror;
  const isClustered = machines.length > 1;
  if (kind === 'kernel') return createKernelMirror(machines[0] as Machine, name);
  const legs = `/dev/mapper/${name}-a ${lacksLeg && !isClustered ? 'missing' : `/dev/mapper/${name}-b`}`;
  const bitmap = isClustered ? `clustered --nodes ${machines.length}` : 'internal';
  const dmlog = [
    `node ${programPath('dmlogctl')} mirror create ${name} --leg ${legs} --log /dev/mapper/${name}-log`,
    ...(isClustered ? ['--clustered'] : []),
    ...(kind === 'direct reads' ? ['--direct-reads'] : []),
    ...(kind === 'direct writes' ? ['--direct-writes'] : []),
  ].join(' ');
  const [create, join] =
    kind === 'md'
      ? [
          `mdadm --create ${deviceOf(mirror)} --run --level 1 --raid-devices 2 --metadata 1.2 --bitmap ${bitmap} --assume-clean ${legs}`,
          `mdadm --assemble ${deviceOf(mirror)} ${legs}`,
        ]
      : [`${dmlog} --sync nosync`, dmlog];
  for (const [index, machine] of machines.entries()) await machine.run(index === 0 ? create : join);
  if (lacksLeg && isClustered) await loseLeg(machines, mirror);
}

/** The table that takes dmlog's direct writes, with nothing above it and no daemon. */
async function createKernelMirror(machine: Machine, name: string): Promise<void> {
  const table = mirrorTable({
    lengthSectors: SLICE_SECTORS.a,
    log: { kind: 'core', args: [2 ** 20, 'nosync'] },
    legs: [`/dev/mapper/${name}-a`, `/dev/mapper/${name}-b`],
    features: ['handle_errors'],
  });
  await machine.dmCreate(name, table);
}

/** Neither kind of clustered mirror can be made with one leg. So the second fails under a write. */
async function loseLeg(machines: readonly Machine[], mirror: FileMirror): Promise<void> {
  const leg = `${mirror.name}-b`;
  for (const machine of machines)
    await machine.run(`dmsetup load ${leg} --table '0 ${SLICE_SECTORS.b} error' && dmsetup resume ${leg}`);
  for (const machine of machines)
    await machine.run(`dd if=/dev/zero of=${deviceOf(mirror)} bs=4k count=1 oflag=direct conv=fsync`);
}

/** Waits until the daemon has switched the reads of all mirrors that ask for it. */
export async function readsAreDirect(daemon: Daemon, mirrors: readonly FileMirror[]): Promise<void> {
  const wanted = mirrors.filter(({ kind }) => kind.startsWith('direct')).length;
  const deadline = Date.now() + DIRECT_TIMEOUT_MS;
  for (;;) {
    const { logs } = (await daemon.status()) as DaemonStatus;
    if (logs.filter(({ reads }) => reads?.path === 'direct').length === wanted) return;
    if (Date.now() > deadline)
      throw new LabError('ERR_LAB_TIMEOUT', `not ${wanted} mirrors read directly: ${JSON.stringify(logs)}`);
    await sleep(STATUS_POLL_MS);
  }
}
