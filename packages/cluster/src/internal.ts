/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { type Entry, EntryType, encodeEntries, entry, regionEntries } from './agreed/entries.js';
export { type NodeState, Presence } from './agreed/node-state.js';
export { leasedRuns, markedRuns } from './agreed/region-runs.js';
export { decodeSnapshot } from './agreed/snapshot.js';
export { ImageWriter } from './image/image-writer.js';
export { readUpNodes } from './image/up-nodes.js';
export type { MemberCounters } from './membership/member-types.js';
export { mergeHistories } from './membership/merge-histories.js';
export {
  decodeChunk,
  decodeMessage,
  decodeTarget,
  encodeChunk,
  encodeMessage,
  encodePositions,
  encodeTarget,
  type Geometry,
  type Message,
  MessageKind,
  NO_POSITIONS,
  sameRing,
  stamp,
} from './membership/messages.js';
export { Topic } from './membership/notes.js';
export { doubtLacking, doubtRegions, retireTable } from './node/leg-changes.js';
export { warmUpCluster } from './node/warm-up.js';
