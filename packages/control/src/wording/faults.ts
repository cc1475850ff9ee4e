/** The messages about device faults that status, doctor, the page, events and the daemon's log share. */

import { titleOf } from '../status/log-facts.js';
import type { DeclaredMirror, DeviceFault, LogStatus } from '../status/schema.js';
import { type DeviceTrouble, deadDiskAdvice } from './advice.js';

/** `leg sdb (8:16)`. */
export const faultPlace = ({ role, name, device }: DeviceFault): string =>
  `${role === 'log' ? 'log device' : role} ${name === '' ? device : `${name} (${device})`}`;

export function faultSentence(fault: DeviceFault, mirror: string): string {
  if (fault.role === 'mirror') return `I/O to ${mirror} hangs: ${fault.why}`;
  const follows = fault.kind === 'gone' ? 'is gone' : 'hangs, and writes to the mirror wait for it';
  return `${mirror}: ${faultPlace(fault)} ${follows}: ${fault.why}`;
}

/** @param argument the mirror as the operator types it. */
export function faultAdvice({ role, kind }: DeviceFault, argument: string, isClustered: boolean): string {
  if (role === 'mirror')
    return "fix the other problems that dmlogctl doctor finds; if it finds none, check the devices below the mirror, and the kernel's log";
  if (kind !== 'gone')
    return 'repair the device or its path, or resume it if it is suspended. If it keeps hanging, disconnect it, so that its requests fail as on a dead disk';
  const back = 'plug the disk in again, or repair its path';
  if (role !== 'log')
    return `${back}: the daemon finds it after the next write to the mirror; ${deadDiskAdvice(argument)}`;
  return isClustered
    ? `${back}; if it comes back as another device, take the mirror down and up on this node`
    : `${back}. If it is dead, or comes back as another device, the log moves to memory at the next write; then: dmlogctl mirror log ${argument} <device>`;
}

/** The codes are `leg-gone`, `leg-hangs`, `log-gone`, `log-hangs` and `mirror-hangs`. */
export function faultTroubles(log: LogStatus, argument = log.dmName ?? '<mirror>'): DeviceTrouble[] {
  const name = titleOf(log);
  return (log.deviceFaults ?? []).map((fault) => ({
    code: `${fault.role}-${fault.kind}`,
    isBad: true,
    what: faultSentence(fault, name),
    advice: faultAdvice(fault, argument, log.cluster !== undefined),
  }));
}

/** A mirror with `atBoot = false` is allowed to be down. */
export const isDown = ({ isUp, atBoot }: DeclaredMirror): boolean => !isUp && atBoot;

/** One for each mirror that should be up and is not. */
export function downTroubles(declared: readonly DeclaredMirror[] = []): DeviceTrouble[] {
  return declared.filter(isDown).map(({ name }) => ({
    code: 'down',
    isBad: true,
    what: `${name} is declared, and is down`,
    advice: `dmlogctl up ${name} starts it, or says why it cannot; if it is to stay down, declare atBoot = false`,
  }));
}
