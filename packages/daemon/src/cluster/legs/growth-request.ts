import { POLL_MS, pollFor } from '@dmlog/base';
import { LEG_CHANGE_MS_MAX } from '@dmlog/control/internal';
import { requestedSectors, whyNotGrow } from '@dmlog/legs/internal';
import type { LegCoordinator } from './leg-coordinator.js';

/**
 * Has all nodes make a mirror longer. Resolves with null when this node has resumed it, or with the reason for a
 * failure.
 */
export async function requestGrowth(coordinator: LegCoordinator, sectors: number): Promise<string | null> {
  const { growth, reports } = coordinator;
  if (growth.isUnderWay || growth.isRequested || requestedSectors(reports.values()) > 0)
    return 'another change is under way';
  if (sectors < growth.sectors) return `it has ${growth.sectors} sectors, and data would be cut off`;
  const { directive } = coordinator;
  // Outside the group, this may be the length of a table that is only loaded.
  if (directive === null) return 'this node has no quorum, or has not caught up';
  if (sectors === growth.sectors) return null;
  // An older writer would grant the growth of a labelled mirror, and could not record it.
  const obstacle = directive.legs && whyNotGrow(sectors, directive.legs, coordinator);
  if (obstacle != null && coordinator.devices.labelled !== undefined) return obstacle;
  try {
    growth.request(sectors);
    const outcome = await pollFor(() => outcomeOf(coordinator, sectors), LEG_CHANGE_MS_MAX, {
      pollMs: POLL_MS.command,
    });
    return outcome === undefined
      ? 'the nodes did not agree in time; dmlogctl status shows its size'
      : outcome;
  } finally {
    growth.request(undefined);
  }
}

/** Null: done. A text: why it failed. Undefined: not decided yet. */
function outcomeOf(coordinator: LegCoordinator, sectors: number): string | null | undefined {
  const { growth, directive } = coordinator;
  if (growth.isUnderWay) return undefined;
  if (!growth.isRequested)
    return (growth.length.sectors ?? 0) >= sectors
      ? null
      : "a node or the log device did not take the new length, so all keep the old one; clusterd's logs say why";
  if (directive === null || directive.halt !== null) return undefined;
  const { legs, off, obstacle } = directive;
  if (legs === null || off !== null)
    return `${off}. Take the mirror down on all nodes, and bring it up with the new size`;
  return whyNotGrow(sectors, legs, coordinator) ?? obstacle?.why;
}
