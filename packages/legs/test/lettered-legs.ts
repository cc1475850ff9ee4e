import { keyOf, type Leg, type MirrorLegs } from '../src/failover/legs.js';
import type { Report } from '../src/failover/reports.js';

/** A capital letter is a leg with all data, a small one is stale. Missing legs follow the bar: `Ab|c`. */
export const legOf = (letter: string): Leg => ({
  id: letter.toLowerCase(),
  identity: letter.toLowerCase(),
  deviceNumber: null,
  sequence: null,
  name: letter.toLowerCase(),
  offsetSectors: 0,
  staleSince: letter === letter.toLowerCase() ? 1 : null,
  isNew: false,
});

export function legsOf(text: string): MirrorLegs {
  const [used = '', missing = ''] = text.split('|');
  return { used: [...used].map(legOf), missing: [...missing].map(legOf) };
}

export function textOf(plan: MirrorLegs | string | null): string | null {
  if (plan === null || typeof plan === 'string') return plan;
  const letters = (legs: Leg[]) =>
    legs.map(({ name, staleSince }) => (staleSince === null ? name.toUpperCase() : name)).join('');
  return `${letters(plan.used)}|${letters(plan.missing)}`;
}

export const reportOf = (legs: MirrorLegs, failed: string, reaches: Report['reaches'] = {}): Report => ({
  key: keyOf(legs),
  failed: [...failed],
  reaches,
  halted: null,
  foreign: null,
  wish: null,
});
