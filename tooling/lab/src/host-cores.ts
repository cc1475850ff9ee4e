/**
 * Keeps each User-Mode Linux on one of the host's cores. Its processes take turns at every system call and page
 * fault. On two cores each turn wakes an idle one, which makes a guest several times slower in a virtual machine.
 */
import { readdirSync } from 'node:fs';
import { textIn } from '@dmlog/base';
import { findHostProgram } from './host-command.js';

/** A machine that was started so recently may not show in /proc yet. */
const STARTING_MS = 500;

let starting: { readonly core: number; readonly atMs: number }[] = [];

const fieldOf = (status: string, name: string): string =>
  new RegExp(`^${name}:\\s*(\\S+)`, 'm').exec(status)?.[1] ?? '';

/** `0-2,5` */
function coresOf(status: string): number[] {
  return fieldOf(status, 'Cpus_allowed_list')
    .split(',')
    .flatMap((range) => {
      const [from = 0, to = from] = range.split('-').map(Number);
      return Array.from({ length: to - from + 1 }, (_, i) => from + i);
    });
}

/** The core of each guest on this host, also of other runs. A guest's kernel leads a session. */
function takenCores(): number[] {
  return readdirSync('/proc').flatMap((pid) => {
    const status = /^\d+$/.test(pid) ? textIn(`/proc/${pid}/status`) : '';
    const isGuest = fieldOf(status, 'Name').startsWith('linux') && fieldOf(status, 'NSsid') === pid;
    return isGuest ? coresOf(status) : [];
  });
}

/** A prefix that runs a command on the core with the fewest guests. Empty without `taskset`. */
export function onOneCore(): string[] {
  const taskset = findHostProgram('taskset');
  if (taskset === undefined) return [];
  const atMs = performance.now();
  starting = starting.filter((machine) => atMs - machine.atMs < STARTING_MS);
  const taken = [...takenCores(), ...starting.map(({ core }) => core)];
  const load = (core: number): number => taken.filter((other) => other === core).length;
  const core = coresOf(textIn('/proc/self/status')).reduce((best, next) =>
    load(next) < load(best) ? next : best,
  );
  starting.push({ core, atMs });
  return [taskset, '-c', String(core)];
}
