/**
 * What a node tells the group when a table that was in use before is resumed. A labelled mirror takes every dirty
 * region for written for good, so the node doubts only written ones (rule: ever dirty means written).
 */

import { cloneBitmap, RegionBitmap } from '@dmlog/bitmap';
import { bootIdWords, type Entry, EntryType, entry, regionEntries, runEntries } from '../agreed/entries.js';
import type { ReplicatedState } from '../agreed/state.js';
import type { ReplicaCore } from './replica-core.js';

/** For a table whose marks were lost with a daemon. */
export function reconnectEntries(core: ReplicaCore, state: ReplicatedState, isFounder: boolean): Entry[] {
  // The kernel may assume these regions in sync, and write them without asking whether some node recovers them.
  const believed = isFounder ? cloneBitmap(state.work) : inheritLeases(core, state);
  const beliefs = runEntries(EntryType.BROUGHT_IN_SYNC, believed, bootIdWords(core.bootId));
  return [...unknownMarks(core, state), ...beliefs];
}

/** The earlier daemon may have called a leased region in sync, and died before the group heard of its copy. */
function inheritLeases(core: ReplicaCore, state: ReplicatedState): RegionBitmap {
  const leases = isKnown(core, state) ? (state.nodes.get(core.nodeId)?.leases ?? []) : [];
  core.recovery.inherit(leases);
  const regions = new RegionBitmap(state.regionCount);
  for (const region of leases) regions.set(region);
  return regions;
}

/** For a table that was suspended, and whose kernel goes on writing some regions on one leg. */
export function oneLegEntries(core: ReplicaCore, state: ReplicatedState): Entry[] {
  const forgotten = core.kernelView.forgottenOneLeg(state, core.nodeId);
  const written = writtenOf(core, state) ?? core.controls.markable;
  if (written !== null) forgotten.and(written);
  return [...presence(core, state, written), ...giveUp(core, forgotten)];
}

/** The entries above would doubt all regions, only because this node does not know the written ones yet. */
export function awaitsWritten(core: ReplicaCore, state: ReplicatedState, hasReconnected: boolean): boolean {
  const { controls, image, kernelView, parameters, nodeId } = core;
  if (controls.markable !== null || image?.everDirty.areKnown === true) return false;
  if (hasReconnected) return controls.areMarksDurable && !isKnown(core, state);
  if (parameters.labelled !== true || !kernelView.writesOneLeg) return false;
  return !isKnown(core, state) || (kernelView.oneLeg === null && !state.needReload.has(nodeId));
}

function unknownMarks(core: ReplicaCore, state: ReplicatedState): Entry[] {
  const { controls } = core;
  // The group keeps the marks of a node that it knows.
  if (controls.markable === null && controls.areMarksDurable && isKnown(core, state))
    return presence(core, state, null);
  const markable = controls.markable ?? (controls.areMarksDurable ? writtenOf(core, state) : null);
  if (markable === null) return [entry(EntryType.RECONNECTED, [1])];
  const regions: number[] = [];
  for (let r = markable.nextOne(0); r >= 0; r = markable.nextOne(r + 1))
    if (state.inSync.get(r)) regions.push(r);
  return presence(core, state, markable, regions);
}

/**
 * RECONNECTED follows the marks, because `MirrorLifecycle.adoptMarks` takes those that the state has by then. Doubts
 * follow RECONNECTED, because the group waits only for nodes with a live mirror.
 */
function presence(
  core: ReplicaCore,
  state: ReplicatedState,
  written: RegionBitmap | null,
  marks: number[] = [],
): Entry[] {
  const entries = [...regionEntries(EntryType.MARK, marks), entry(EntryType.RECONNECTED, [0])];
  if (written === null || isKnown(core, state)) return entries;
  // The group would give up all regions for a kernel that it does not know. After a second READY it knows it.
  return [entry(EntryType.READY, bootIdWords(core.bootId)), ...entries, ...giveUp(core, written)];
}

function isKnown({ nodeId, bootId }: ReplicaCore, { nodes }: ReplicatedState): boolean {
  const here = nodes.get(nodeId);
  return here?.bootId === bootId && !here.stranger;
}

const writtenOf = ({ image }: ReplicaCore, { clean }: ReplicatedState): RegionBitmap | null =>
  image?.everDirty.all(clean) ?? null;

const giveUp = ({ bootId }: ReplicaCore, regions: RegionBitmap): Entry[] =>
  runEntries(EntryType.BROUGHT_GIVEN_UP, regions, bootIdWords(bootId));
