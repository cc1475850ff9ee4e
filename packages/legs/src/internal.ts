/** For the other packages of dmlog, which have the same version. Any of this may change in any release. */

export { CheckNote, type CheckPeer, isConfirmed, requestsDue } from './cluster/clear-check.js';
export { ClaimNote, type ClaimPeer, claimStep, NO_CLAIMS, withCopied } from './cluster/copy-claims.js';
export {
  type CopyLegs,
  type CopyPlan,
  everFailedOf,
  legsForResync,
  planCopies,
  readsStaleLast,
} from './cluster/copy-plan.js';
export { type AheadFacts, isFirstAhead, losesFirst, mayWriteAll } from './cluster/first-leg-writes.js';
export { checkedJoins } from './cluster/join-check.js';
export {
  hasLostState,
  holdsReconnect,
  type NodeTask,
  type NodeView,
  nextNodeTask,
} from './cluster/node-task.js';
export {
  isLogFailing,
  NO_VOTE,
  OutageAgreement,
  type OutageStep,
  OutageVote,
} from './cluster/outage-agreement.js';
export {
  type Failures,
  failedInTable,
  hasAllWrites,
  NO_FAILURES,
  type SeenLeg,
  type TableFailure,
  withFailure,
  withOnlyFailed,
  withoutNeeded,
  withoutUnread,
  withUnflushed,
} from './failover/failures.js';
export { LEG_PROBE_MS } from './failover/flap-backoff.js';
export { requestedSectors, sectorsToFound, whyNotGrow } from './failover/growth.js';
export { dueToDrop, planChange } from './failover/leg-changes.js';
export {
  canSpare,
  idsOf,
  isCopying,
  keyOf,
  type Leg,
  legsAt,
  type MirrorLegs,
  namesOf,
  trustsOthers,
  without,
} from './failover/legs.js';
export { planLocalChange } from './failover/local-change.js';
export {
  hasSameDevices,
  recordOfDrop,
  situationOfOne,
  withFirstAlone,
} from './failover/one-machine.js';
export {
  describes,
  legsOfRecord,
  missingLegs,
  recordedOf,
  sharedOf,
  staleInTable,
  withForgettable,
  withStaleKept,
  withStaleOf,
} from './failover/record.js';
export {
  type Directive,
  directiveKey,
  emptyReport,
  haveSuspended,
  type LegChangeRequest,
  LegsNote,
  type Report,
  reachOf,
} from './failover/reports.js';
export { Identity, sharedLeg, withSentLegs } from './failover/shared-legs.js';
export type { RecordFacts, Situation } from './failover/situation.js';
export {
  completedLegs,
  directiveOf,
  type FailureCounts,
  failureCountsOf,
  inheritFailures,
  type LegEffect,
  type LegState,
  type LegStep,
  newLegState,
  stepCopied,
  stepLegs,
} from './failover/state-machine.js';
export { type Cluster, type ClusterClaim, claimOf, whyOtherCluster } from './labels/cluster.js';
export type { CopiesAccess } from './labels/copies-access.js';
export { CopyContent, firstContent } from './labels/copy-content.js';
export type { EpochChange } from './labels/epoch-changer.js';
export {
  absentOf,
  covers,
  doubtOf,
  type Epoch,
  nextEpoch,
  type ProposedEpoch,
  settle,
  sortLabels,
  whyNotBehind,
} from './labels/epochs.js';
export { lengthenImage } from './labels/growth.js';
export { type EpochStore, UnprovenCopiesError } from './labels/known-epoch.js';
export {
  ID_BYTES,
  isWitness,
  LABEL_SLOTS,
  LABEL_VERSION,
  type Label,
  type LabelReading,
  readLabel,
  TAG_BYTES,
} from './labels/label.js';
export { labelOn, type RawDisk, writeFirstLabel } from './labels/labelled-disk.js';
export {
  COPY_BLOCK_BYTES,
  copyBytesOf,
  encodeProtection,
  IMAGE_AT,
  isLayout,
  type Layout,
  layoutFor,
  legBytesOf,
  regionCountOf,
  sectorsMaxOf,
  TAIL_BYTES,
  writtenAtOf,
} from './labels/layout.js';
export {
  type FoundLog,
  LogCopies,
  type ReadLog,
} from './labels/log-copies.js';
export {
  type LabelledStart,
  planLabelledStart,
  recordForStart,
  repluggedLegs,
  type StartFacts,
} from './labels/start.js';
export { UnwritableWitnessError } from './labels/witnesses.js';
export {
  blankLabel,
  CopyDisk,
  LOG_DEVICE_BYTES_MIN,
  LOG_DEVICES_MAX,
  labelNameOf,
  type Roster,
  roomOn,
} from './log-devices/copy-format.js';
export { CopyTracker, newestRoster, type SeenCopy } from './log-devices/copy-tracker.js';
export { ImageContent } from './log-devices/image-content.js';
export { judgeLocalImage, outdatedRefusal } from './log-devices/outdated-log.js';
export { legName, OUTDATED_LOG, UNREADABLE_LOG, untrustedImageMessage } from './messages.js';
export { areReadLast, inReadOrder, legReadNext, withStaleSecond } from './read-order.js';
export {
  BY_KERNEL,
  completePlacesOf,
  copiesQueried,
  countsCopies,
  decodeResync,
  encodeResync,
  FROM_FIRST_LEG,
  failedLegsOf,
  isDaemonCopying,
  mayAnswerEarly,
  planResync,
  planUnfinishedDrop,
  ResyncMode,
  type ResyncState,
  sourceCountOf,
  suitsCopier,
  withoutCopier,
} from './resync-state.js';
export { doubtStaleFirst, planStart } from './start-plan.js';
