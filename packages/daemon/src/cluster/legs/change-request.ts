import { errorText, POLL_MS, pollFor } from '@dmlog/base';
import { LEG_CHANGE_MS_MAX } from '@dmlog/control/internal';
import {
  idsOf,
  LEG_PROBE_MS,
  type LegChangeRequest,
  planChange,
  reachOf,
  sharedLeg,
} from '@dmlog/legs/internal';
import type { LegSearch } from '../../failover/leg-search.js';
import type { LegChange } from '../../requests/served.js';
import type { LegCoordinator } from './leg-coordinator.js';
import type { NodeDevices } from './node-devices.js';

/** By then each node has looked for its missing legs again. */
const REPROBE_MS = LEG_PROBE_MS + 2000;

export interface ChangeCoordinator
  extends Pick<LegCoordinator, 'directive' | 'reports' | 'reaches' | 'requestChange'> {
  readonly devices: { readonly search: Pick<LegSearch, 'look'> } & Pick<NodeDevices, 'labelled'>;
}

/**
 * Has all nodes change the legs of a mirror. Resolves with null when the log device records the change, or
 * with the reason for a failure.
 */
export async function changeSharedLegs(
  coordinator: ChangeCoordinator,
  change: LegChange,
): Promise<string | null> {
  const { add, first, remove = null, loseWrites: force } = change;
  const [older] = [...coordinator.reports].find(([, { mismatches }]) => mismatches === undefined) ?? [];
  if (change.isNew === true && older !== undefined)
    return `clusterd of node ${older} is older, and would copy only what the missing leg lacks: upgrade it first`;
  const named = add ?? first;
  const found = named === undefined ? null : await coordinator.devices.search.look(named).catch(errorText);
  if (typeof found === 'string') return found;
  const { identity, name = '' } = found ?? {};
  if (identity === null)
    return `${name} has no identity (WWID, device-mapper uuid) by which other nodes find it`;
  if (identity === remove) return 'the old and the new leg are the same disk';
  const staleSince = Math.floor(Date.now() / 1000);
  const offsetSectors = coordinator.devices.labelled?.offsetOf(identity ?? '') ?? 0;
  const leg =
    identity === undefined ? null : sharedLeg({ identity, name, offsetSectors, staleSince, isNew: true });
  const request: LegChangeRequest =
    first === undefined ? { add: leg, remove, force } : { add: null, remove, force, first: identity };
  const dead = remove === null || force ? null : await deadSource(coordinator, request);
  if (dead !== null) return `leg ${dead} would be the source of the copy, and cannot be read`;
  if ([...coordinator.reports.values()].some((report) => report.wish !== null))
    return 'another change is under way';
  try {
    coordinator.requestChange(request);
    const probedAtMs = performance.now() + REPROBE_MS;
    const outcome = await pollFor(
      () => outcomeOf(coordinator, request, performance.now() > probedAtMs),
      LEG_CHANGE_MS_MAX,
      {
        pollMs: POLL_MS.command,
      },
    );
    if (outcome !== undefined) return outcome;
    return (
      coordinator.directive?.obstacle?.why ??
      'the nodes did not agree in time; dmlogctl status shows the legs'
    );
  } finally {
    coordinator.requestChange(null);
  }
}

/** The name of the leg that would be first, if it cannot be read. An idle mirror does not notice that. */
async function deadSource(coordinator: ChangeCoordinator, request: LegChangeRequest): Promise<string | null> {
  const { directive } = coordinator;
  const next = directive?.legs == null ? null : planChange(directive.legs, request);
  const [first] = next === null || typeof next === 'string' ? [] : next.used;
  return first === undefined || (await coordinator.reaches(first)) ? null : first.name;
}

/**
 * Null: done. A text: why it failed. Undefined: not decided yet.
 *
 * @param isReprobed the reports about missing legs are newer than the request.
 */
function outcomeOf(
  { directive, reports }: ChangeCoordinator,
  request: LegChangeRequest,
  isReprobed: boolean,
): string | null | undefined {
  if (directive === null || directive.halt !== null) return undefined;
  const { legs, off, obstacle } = directive;
  if (legs === null || off !== null)
    return `${off}. Take the mirror down on all nodes, and bring it up with other legs`;
  const next = planChange(legs, request);
  if (next === null || typeof next === 'string') return next;
  for (const [nodeId, report] of reports) {
    if (request.first !== undefined && report.reorders !== true) return `clusterd of node ${nodeId} is older`;
    const { add } = request;
    if (
      add !== null &&
      reachOf(report, legs, add) === false &&
      (isReprobed || !idsOf(legs.missing).includes(add.id))
    )
      return `node ${nodeId} cannot reach ${add.name}`;
  }
  return obstacle?.isLasting === false ? obstacle.why : undefined;
}
