import { MIRRORS_DIRECTORY } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import { gatherBootFacts } from './boot-facts.js';
import { bootFindings } from './boot-findings.js';

/** Says what the operator has to add before the next boot. */
export async function adviseOnBoot(
  name: string,
  { host, error, mirrorsDirectory }: Environment,
): Promise<void> {
  const facts =
    host === undefined ? null : await gatherBootFacts(host, mirrorsDirectory ?? MIRRORS_DIRECTORY);
  if (facts?.hasUdev !== true) return;
  for (const [level, what, advice] of bootFindings(facts, name))
    if (level !== 'ok') error(`dmlogctl: ${what}\n  → ${advice}\n`);
}
