/** What the scenarios of direct reads ask of a {@link Rig} with the mirror `m`. */

import type { DaemonStatus, LogStatus } from '@dmlog/control';
import { expect } from 'vitest';
import { DMLOGCTL, type Rig, SLOW } from './legs-rig.js';

export const POLL = { ...SLOW, interval: 100 };

export async function readsOf(rig: Rig): Promise<LogStatus['reads']> {
  const { logs } = (await rig.singled.status()) as DaemonStatus;
  return logs.find(({ state }) => state === 'live')?.reads;
}

/** On demand, scenarios that have a plain mirror get one with direct writes. */
export const DIRECT_WRITES = process.env['DMLOG_DIRECT_WRITES'] === '1';

export async function hotOf(rig: Pick<Rig, 'singled'>): Promise<LogStatus['hot']> {
  const { logs } = (await rig.singled.status()) as DaemonStatus;
  return logs.find(({ state }) => state === 'live')?.hot;
}

export const becomesHot = (rig: Pick<Rig, 'singled'>): Promise<void> =>
  expect.poll(async () => (await hotOf(rig))?.bytes, POLL).toBeGreaterThan(0);

/** Waits until reads go straight to these legs, in this order. */
export const readsFrom = (rig: Rig, ...legs: string[]): Promise<void> =>
  expect.poll(() => readsOf(rig), POLL).toMatchObject({ path: 'direct', legs });

export async function output({ machine }: Rig, script: string): Promise<string> {
  return (await machine.run(`set -e\n${script}`, { timeoutMs: SLOW.timeout })).stdout.trim();
}

/** Names of the devices of `m`, sorted. */
export async function devicesOfM(rig: Rig): Promise<string[]> {
  const names = await output(rig, 'dmsetup info -c --noheadings -o name');
  return names
    .split('\n')
    .filter((name) => /^m($|-)/.test(name))
    .sort();
}

export const ALL_THREE = ['m', 'm-dmlog-reads', 'm-dmlog-writes'];

/** Commands that write a text into a block of 4 KiB of the mirror, and read it past the page cache. */
export const put = (block: number, text: string): string =>
  `echo ${text} | dd of=/dev/mapper/m bs=4k seek=${block} oflag=direct conv=sync,notrunc,fsync status=none`;
export const get = (block: number, device = 'm'): string =>
  `dd if=/dev/mapper/${device} bs=4k skip=${block} count=1 iflag=direct status=none >/run/block; head -n 1 /run/block`;

/** A script that ends with dmlogctl, and kills it after its `count`th call of dmsetup that changes anything. */
export const dmlogctlKilledAfter = (count: number): string => `mkdir -p /run/killer; : >/run/killer/calls
cat >/run/killer/dmsetup <<END
#!/bin/sh
$(command -v dmsetup) "\\$@" || exit
case \\$1 in create | load | suspend | resume | remove) echo >>/run/killer/calls ;; esac
[ \\$(wc -l </run/killer/calls) -lt ${count} ] || kill -KILL \\$(cut -d' ' -f4 /proc/\\$PPID/stat)
END
chmod +x /run/killer/dmsetup
PATH=/run/killer:$PATH ${DMLOGCTL}`;

/** Runs such a command. True if it got far enough to be killed. */
export async function breakOff(rig: Rig, command: string, count: number): Promise<boolean> {
  const said = await output(rig, `${dmlogctlKilledAfter(count)} ${command} >/dev/null && echo 0 || echo $?`);
  expect(said).toMatch(/^(0|137)$/);
  return said === '137';
}
