import type { Host } from '../dead-legs/host.js';
import { excuse } from '../excuses.js';

/**
 * I4, for reads that no program makes. The kernel does not ask the log about a region under a write. It reads any leg
 * without a letter, if the others fail. That is too rare to wait for.
 */
export function checkUnaskedReads({ nodeId, kernel, mapper }: Host): void {
  const { live } = kernel;
  const { table, reads, site } = mapper;
  if (live === null || table === null || live.inSync || !mapper.isOpen) return;
  const takesReads = !kernel.suspended && (reads?.isIndirect ?? true);
  if (!takesReads) return;
  const paths = table.paths.filter((_, place) => live.letters[place] === 'A');
  try {
    for (const region of live.hash.regions.keys())
      if (live.opinion(region) === true) site.ledger.checkReadPath(nodeId, paths, region);
  } catch (error) {
    const isKnown = !site.parameters.clustered && reads === null && table.hasSeenFault;
    if (!isKnown || !excuse('no-dm-delay')) throw error;
  }
}
