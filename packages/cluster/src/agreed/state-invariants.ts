import type { ReplicatedState } from './state.js';

/**
 * Throws when an invariant does not hold. For tests and the simulator: costs a step per eight regions and
 * node.
 */
export function checkState(state: ReplicatedState): void {
  const leases = new Set<number>();
  for (const node of state.nodes.values()) {
    for (const region of node.leases) {
      if (leases.has(region)) throw new Error(`invariant 3: region ${region} is leased twice`);
      leases.add(region);
    }
  }
  if (leases.size !== state.leased.count) {
    throw new Error(`invariant 3: ${leases.size} leases, ${state.leased.count} regions count as leased`);
  }
  if (leases.size > 0) for (const region of leases) checkRegion(state, region, leases);
  for (let from = 0; from < state.regionCount; from += 8) {
    if (areEightValid(state, from)) continue;
    const to = Math.min(from + 8, state.regionCount);
    for (let region = from; region < to; region++) checkRegion(state, region, leases);
    throw new Error(`the state of regions ${from} to ${to - 1} is wrong`);
  }
}

/** A fast form of {@link checkRegion} for the eight regions that start at `from`. It ignores leases. */
function areEightValid(state: ReplicatedState, from: number): boolean {
  const at = from >>> 3;
  const inSync = state.inSync.bytes[at] as number;
  const suspect = state.suspect.bytes[at] as number;
  const givenUp = state.givenUp.bytes[at] as number;
  const assumedInSync = state.believed.bytes[at] as number;
  let marked = 0;
  for (const { marks } of state.nodes.values()) marked |= marks.bytes[at] as number;
  const regions = (1 << Math.min(8, state.regionCount - from)) - 1;
  return (
    state.clean.bytes[at] === (inSync & ~suspect & ~marked) &&
    state.work.bytes[at] === (~inSync & ~givenUp & regions) &&
    (suspect & ~inSync) === 0 &&
    (givenUp & inSync) === 0 &&
    (assumedInSync & ~givenUp) === 0 &&
    (state.needReload.size > 0 || ((suspect & ~marked) === 0 && givenUp === 0))
  );
}

function checkRegion(state: ReplicatedState, region: number, leases: ReadonlySet<number>): void {
  const inSync = state.inSync.get(region);
  const suspect = state.suspect.get(region);
  const marked = state.isMarked(region);
  if (state.clean.get(region) !== (inSync && !suspect && !marked)) {
    throw new Error(
      `invariant 1: region ${region}: clean is ${state.clean.get(region)}, in sync ${inSync}, suspect ${suspect}, marked ${marked}`,
    );
  }
  if (state.work.get(region) !== (!inSync && !state.givenUp.get(region))) {
    throw new Error(`invariant 2: region ${region}: work is ${state.work.get(region)}, in sync ${inSync}`);
  }
  if ((suspect && !inSync) || (state.givenUp.get(region) && inSync)) {
    throw new Error(
      `invariant 2: region ${region}: suspect ${suspect}, given up ${state.givenUp.get(region)}, in sync ${inSync}`,
    );
  }
  if (state.believed.get(region) && !state.givenUp.get(region)) {
    throw new Error(`invariant 5: region ${region} is in the believed bitmap, but is not given up`);
  }
  if (leases.has(region) && (inSync || !state.leased.get(region))) {
    throw new Error(`invariant 3: region ${region} is leased, but is in sync`);
  }
  if (state.needReload.size === 0 && ((suspect && !marked) || state.givenUp.get(region))) {
    throw new Error(`invariant 4: region ${region} waits for reloads, but no node is waited for`);
  }
}
