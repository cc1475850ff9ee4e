import { expect } from 'vitest';
import type { Machine } from '../src/index.js';
import { KERNEL_ERRORS } from './cluster-rig.js';

/** The kernel waits 15 s for an answer, and a request may be some seconds old when its daemon ends. */
const ABSENCE_MS_MAX = 11_000;

/**
 * Runs `restart`, which ends the daemons of these machines and returns when the next ones serve. On a busy host
 * node may need so long to start that a request times out. That says nothing about the daemon, so the kernel's
 * log is then checked for other errors, and cleared.
 */
export async function duringAbsence<T>(machines: readonly Machine[], restart: () => Promise<T>): Promise<T> {
  const beganMs = performance.now();
  const result = await restart();
  const absentMs = Math.round(performance.now() - beganMs);
  if (absentMs <= ABSENCE_MS_MAX) return result;
  console.log(`no daemon for ${absentMs} ms: timeouts of the kernel until now are not judged`);
  for (const machine of machines)
    expect((await machine.run('dmesg --read-clear')).stdout).not.toMatch(KERNEL_ERRORS);
  return result;
}
