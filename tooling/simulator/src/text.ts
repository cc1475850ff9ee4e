import { type Coverage, SITUATIONS } from './coverage.js';
import { EXCUSES, type Excuse, kindOf } from './excuses.js';
import type { Thread } from './kernel/thread.js';
import type { Report } from './orders.js';

/** One line, and how to see more. */
export const nameOfRun = ({ seed, variation }: Report): string =>
  variation === 0 ? `${seed}` : `${seed} in variation ${variation}`;

/** The command that plays this run again. */
export const commandOf = ({ seed, variation }: Report): string =>
  `pnpm simulate --seed ${seed}${variation === 0 ? '' : ` --variation ${variation}`}`;

export function describeFailure(report: Report, commit: string): string {
  const { seed, variation, parameters, failure } = report;
  if (failure === null) return `seed ${seed}: nothing found`;
  const { invariant, step, node, region, message } = failure;
  const where = [
    `seed=${seed}`,
    ...(variation === 0 ? [] : [`variation=${variation}`]),
    `commit=${commit}`,
    `step=${step}`,
    ...(node === null ? [] : [`node=${node}`]),
    ...(region === null ? [] : [`region=${region}`]),
  ];
  return [
    `FAIL ${invariant} ${where.join(' ')}: ${message}`,
    `  ${parameters}`,
    `  the story: ${commandOf(report)} --trace; the shortest one: ${commandOf(report)} --shrink`,
  ].join('\n');
}

export function summary(
  totals: { runs: number; steps: number; requests: number; milliseconds: number },
  coverage: Coverage,
  seconds: number,
): string {
  const perSecond = Math.round((totals.requests / totals.milliseconds) * 1000);
  const lines = SITUATIONS.map((name) => `  ${String(coverage.counts[name]).padStart(9)}  ${name}`);
  return [
    ...lines,
    `${totals.runs} seeds, ${totals.steps} steps, ${totals.requests} requests in ${seconds.toFixed(1)} s; ${perSecond} requests a second of one thread's processor time`,
  ].join('\n');
}

/** `used`: an entry for each run and excuse. */
export const describeExcuses = (used: readonly Excuse[]): string =>
  EXCUSES.map((name) => {
    const runs = String(used.filter((one) => one === name).length).padStart(9);
    return `  ${runs}  runs with the ${kindOf(name)} excuse ${name}`;
  }).join('\n');

/** `1-5,9` as numbers. Throws a RangeError. */
export function parseSteps(text: string): number[] {
  return text.split(',').flatMap((part) => {
    const [from, to = from] = part.split('-').map(Number) as [number, number?];
    if (!Number.isInteger(from) || !Number.isInteger(to))
      throw new RangeError(`"${part}" is no range of steps`);
    return Array.from({ length: (to as number) - from + 1 }, (_, i) => from + i);
  });
}

export function textOfSteps(steps: readonly number[]): string {
  const parts: string[] = [];
  for (let i = 0; i < steps.length; ) {
    let end = i;
    while (end + 1 < steps.length && steps[end + 1] === (steps[end] as number) + 1) end++;
    parts.push(end === i ? `${steps[i]}` : `${steps[i]}-${steps[end]}`);
    i = end + 1;
  }
  return parts.join(',');
}

/** By type, as in dm-log-userspace.h. */
const NAMES = [
  '',
  'CTR',
  'DTR',
  'PRESUSPEND',
  'POSTSUSPEND',
  'RESUME',
  'GET_REGION_SIZE',
  'IS_CLEAN',
  'IN_SYNC',
  'FLUSH',
  'MARK_REGION',
  'CLEAR_REGION',
  'GET_RESYNC_WORK',
  'SET_REGION_SYNC',
  'GET_SYNC_COUNT',
  'STATUS_INFO',
  'STATUS_TABLE',
  'IS_REMOTE_RECOVERING',
];

/** What it asks, and for which table: an exchange has two of them. */
export function describeRequest({ request, name }: Thread): string {
  if (request === null) return name;
  const table = (request.log.luid >>> 0).toString(16).slice(-5);
  return `${NAMES[request.type]} ${request.text ?? request.words.join(' ')} of table ${table}`;
}
