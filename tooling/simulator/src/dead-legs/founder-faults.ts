/**
 * Seeds in which a node is cut off and stays unfenced for long, while the others reboot and found the log anew. The
 * I/O of its mirror stalls meanwhile.
 */
import { isInBand } from '../families.js';
import type { Random } from '../random.js';
import type { Host } from './host.js';

const CUT_CHANCE = 0.03;
const CRASH_CHANCE = 0.02;

export const meetsFounders = (seed: number): boolean => isInBand(seed, 490_000, 500_000);

export const FOUNDER_PARAMETERS = { meetsFounders: true, fenceChance: 0.0003, load: 0.15 } as const;

export function drawFounderFault({
  random,
  hosts,
}: {
  readonly random: Random;
  readonly hosts: readonly Host[];
}): 'cutOff' | 'crashOthers' | null {
  const isWriting = hosts.some(({ mapper }) => mapper.transfers.some(({ writes }) => writes !== undefined));
  if (!hosts.some(({ isCutOff }) => isCutOff))
    return isWriting && random.chance(CUT_CHANCE) ? 'cutOff' : null;
  const knowsLoss = hosts.some(({ isCutOff, hasBootedApart }) => !isCutOff && !hasBootedApart);
  return knowsLoss && random.chance(CRASH_CHANCE) ? 'crashOthers' : null;
}
