import { MIRRORS_DIRECTORY, startsAtBoot } from '@dmlog/mirrors/internal';
import type { Environment } from '../shell/environment.js';
import { gatherBootFacts } from './boot-facts.js';
import { bootFindings } from './boot-findings.js';
import type { CheckResult, Facts } from './facts.js';
import { QUORUM_UNITS, quorumUnitFindings } from './unit.js';

/** What the next shutdown and the next boot would do wrong. */
export async function nextBootFindings(environment: Environment, { status }: Facts): Promise<CheckResult[]> {
  const { host, mirrorsDirectory = MIRRORS_DIRECTORY, unitProperties } = environment;
  const facts = host === undefined ? null : await gatherBootFacts(host, mirrorsDirectory);
  const found = facts === null ? [] : bootFindings(facts);
  // Pacemaker unmounts before corosync stops. Mounts from fstab have no such order.
  const isAtBoot = facts?.mirrors.some((mirror) => mirror.declaration?.clustered && startsAtBoot(mirror));
  if (status?.logs.some(({ cluster }) => cluster !== undefined) === true)
    for (const unit of QUORUM_UNITS)
      found.push(...quorumUnitFindings(unit, await unitProperties(unit), isAtBoot ? 'problem' : 'note'));
  return found;
}

/** Prints what the operator has to add before the next boot. */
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
