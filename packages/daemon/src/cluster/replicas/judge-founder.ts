import { POLL_MS, waitUntil } from '@dmlog/base';
import { isLvmUuid, mirrorNameOf } from '@dmlog/device-mapper/internal';
import { keyOf, sharedOf, UNREADABLE_LOG } from '@dmlog/legs/internal';
import { judgeHeader, type LogParameters, readHeader, readImageRecord, writeImageRecord } from '@dmlog/log';
import { distrustReason, hasDirtyRegion, type ImageSubject, recordFault } from '@dmlog/log/internal';
import type { Logger } from '../../base/logging.js';
import { UNPROVEN } from '../../devices/labelled-store.js';
import { refuseStart, stopStart } from '../../failover/block-stale-start.js';
import type { ImageRead } from '../../logs/device-io.js';
import type { FenceGate } from '../fencing/gate.js';
import type { NamedHost } from '../legs/known-device.js';
import type { LegCoordinator } from '../legs/leg-coordinator.js';
import type { SharedStandby } from '../log-device-failover/standby.js';
import type { ClusterParts } from './parts.js';
import type { UnknownKernels } from './unknown-kernels.js';

/**
 * Other kernels may be at work with the recorded legs while their daemons restart or hand over. So a table
 * with other legs waits this long for such a daemon before it founds the log. If that daemon returns, this
 * node joins instead.
 */
const RESTART_MS = 3000;
/**
 * Other daemons may have lost their state too. Each has its kernel reconnect when it starts, which takes 2 s. The
 * kernel repeats a request after 15 s.
 */
const RECONNECT_MS = 10_000;

const OUTDATED_TABLE = 'another node has changed its legs or its length since this table was made';
const UNPROVEN_START = `${UNPROVEN}: run dmlogctl up again`;
const UNPROVEN_IN_USE = `${UNPROVEN}: bring that leg back. Or take the mirror down everywhere, reboot the nodes whose I/O waits, and run dmlogctl up --force`;

/** For a table that is in use or halted. It cannot be refused, and its founder must not overwrite the record. */
const UNREAD: ImageSubject = { legs: [], doubt: null, keepsRecord: true };

/** The table must not start, in any order of its legs. */
const refused = (subject: ImageSubject, reason: string): ImageSubject => ({
  ...subject,
  doubt: { reason, copies: false, rightFirst: null },
});

interface Founder extends NamedHost {
  readonly coordinator: LegCoordinator | null;
  readonly standby: SharedStandby | null;
  readonly fence: FenceGate | null;
  readonly kernels: UnknownKernels | null;
  /** Why the last read of a labelled log could not be trusted. Null: it could. */
  doubt: string | null;
  /** The verdict for which this node has begun to remove its mirror. */
  stoppedStart: ImageSubject | null;
}

type Parts = Pick<ClusterParts, 'logger' | 'onStartRefused'>;
type Judge = NonNullable<ImageRead['judge']>;

/** Decides whether this node may begin the log from `image`, or compare its state with it. */
export function judgeFounder(founder: Founder, image: Uint8Array, parts: Parts): Judge | null {
  const { replica, kernels } = founder;
  const { logger } = parts;
  const judge = judgeWithFencing(founder, image, logger);
  const isBare = replica.parameters.labelled !== true;
  if (kernels === null || !(isBare ? replica.image?.isFounding : replica.wantsSubject)) return judge;
  return async (isRead, check) => {
    const judgeRead = () => judge?.(isRead, check) ?? check();
    if (!isRead || (isBare && isLvmUuid((await founder.mapperDevice())?.uuid))) return judgeRead();
    const [subject, refusal] = await kernels.judge(image, judgeRead);
    if (refusal === null || subject?.doubt?.copies === false) return subject;
    if (isBare) return stopBare(founder, refusal, parts);
    if (replica.image?.isFounding !== true) reportWait(founder, refusal, logger);
    return { ...UNREAD, refusal };
  };
}

/**
 * The kernel ignores a failed RESUME, and a bare table may come from any program. So a new mirror is removed, and one
 * that is in use waits.
 */
async function stopBare(
  founder: Founder,
  refusal: string,
  { logger, onStartRefused }: Parts,
): Promise<ImageSubject> {
  const { uuid, replica, coordinator } = founder;
  const isNew = replica.mirror === 'resuming' && !replica.isReturning && replica.member?.phase === 'founding';
  if (isNew && coordinator !== null) {
    const { ask, actAlone: act } = coordinator.devices;
    const start = await refuseStart({ ask, act }, uuid, null).catch(() => null);
    if (start?.kind === 'removed') {
      logger.error({ uuid }, `MIRROR ${mirrorNameOf(start.name)} IS NOT STARTED: ${refusal}`);
      onStartRefused(uuid, refusal);
      founder.stoppedStart = { ...refused(UNREAD, refusal), refusal };
      return founder.stoppedStart;
    }
  }
  reportWait(founder, refusal, logger);
  return { ...UNREAD, refusal, doubt: { reason: refusal, copies: false, awaitsLog: true } };
}

/** Checks the table with which this node founds the log, and finds the nodes that its resync has to wait for. */
function judgeWithFencing(founder: Founder, image: Uint8Array, logger: Logger): Judge | null {
  const { replica, fence } = founder;
  const judge = judgeTable(founder, image, logger);
  // Halted nodes that found a longer log know each other.
  if (fence === null || replica.image?.isFounding !== true || founder.coordinator?.growth.isUnderWay === true)
    return judge;
  return async (isRead, check) => {
    const subject = await (judge?.(isRead, check) ?? check());
    if (subject?.doubt?.copies !== false) await fence.loseAbsentNodes(!isRead || mayBeInUse(founder, image));
    return subject;
  };
}

/** A node without quorum gets no new marks, so it can write only regions that are dirty. */
function mayBeInUse({ replica }: Founder, image: Uint8Array): boolean {
  if (replica.image?.outage.isOutdated === true) return true;
  const header = readHeader(image);
  const regionCount = Math.min(header.regionCount, replica.parameters.regionCount);
  return judgeHeader(header).kind !== 'blank' && hasDirtyRegion(image, { regionCount });
}

/** Stops the table if its first leg may be stale. */
function judgeTable(founder: Founder, image: Uint8Array, logger: Logger): Judge | null {
  const { uuid, replica, coordinator, standby } = founder;
  const isFounding = replica.image?.isFounding === true;
  // The previous daemon has lost its state, and ended before it checked this table.
  const isUnchecked =
    replica.parameters.labelled === true &&
    replica.mirror === 'suspended' &&
    coordinator?.hasVerifiedTable === false &&
    !coordinator.growth.isUnderWay;
  if (isFounding && (replica.isReturning || isUnchecked))
    return (isRead, check) => judgeReconnect(founder, isRead ? image : null, check);
  if (coordinator === null && standby === null) return null;
  // This node has been out of the group, which may have dropped a leg meanwhile. A start is refused below.
  const needsProof =
    replica.wantsSubject &&
    replica.parameters.labelled === true &&
    !(isFounding ? replica.mirror === 'resuming' : replica.member?.hadOwnQuorum === true);
  return async (isRead, check) => {
    if (isFounding && coordinator?.growth.isUnderWay === true && replica.mirror === 'suspended')
      return coordinator.growth.judge(isRead ? readImageRecord(image) : null, coordinator.recorded);
    if (isRead && needsProof && !(await checkProof(founder, logger))) return UNREAD;
    // A halted table may be older than the record, and is never resumed.
    if (coordinator !== null && replica.mirror === 'suspended') return isRead ? null : UNREAD;
    // So may a table in use, whose node has given up its state for a snapshot that never came.
    if (coordinator?.hasVerifiedTable === true && isFounding && replica.mirror !== 'resuming') {
      await waitForOthers(replica);
      return isRead ? null : UNREAD;
    }
    const corrected = isRead && isFounding ? coordinator?.devices.labelled?.recordForStart : null;
    if (corrected != null) writeImageRecord(image, corrected);
    const probed = isRead ? await refusePulled(await check(), coordinator) : null;
    if (!isFounding) return probed;
    const found = probed && refuseReplaced(probed, image, founder);
    // A ring change voids a refusal, and the legs of a device that is being removed cannot be probed again.
    if (found === null && replica.mirror === 'resuming' && founder.stoppedStart) return founder.stoppedStart;
    // `dmlogctl up` leaves the proof to the group if another node is in it. But that node may have been waiting
    // for its legs itself (rule: a lone leg needs a witness).
    const awaitsLog = standby === null && found !== null && !(await isProven(coordinator));
    const checked = awaitsLog
      ? refused(found, UNPROVEN_START)
      : refuseShorter(found, image, replica.parameters);
    const judged = standby === null ? checked : await standby.judge(isRead ? image : null, found);
    const subject = isRead ? judged : (judged ?? (await refuseUnread(founder)));
    const doubt = subject?.doubt;
    const isLabelled = replica.parameters.labelled === true;
    if (
      coordinator !== null &&
      doubt?.rightFirst !== undefined &&
      !isLvmUuid((await founder.mapperDevice())?.uuid) &&
      // Otherwise another node has founded the log meanwhile, and its writes have spoilt these reads.
      replica.member?.phase === 'founding'
    ) {
      const { ask, actAlone: act } = coordinator.devices;
      const { reason: why, rightFirst } = doubt;
      founder.stoppedStart = subject;
      const isRemoved = await stopStart({ ask, act }, logger, {
        uuid,
        why,
        rightFirst,
        isLabelled,
        awaitsLog,
        isOutdated: why === OUTDATED_TABLE,
      });
      // A refused reload would read its first leg, which may be stale or dead.
      if (awaitsLog && !isRemoved) {
        founder.stoppedStart = null;
        return { legs: [], doubt: { reason: UNPROVEN_IN_USE, copies: false, awaitsLog } };
      }
    }
    const isAlone = replica.member?.ringNodes.length === 1;
    if (subject !== null && doubt?.copies !== false && !isAlone && changesLegs(image, subject))
      await waitUntil(() => replica.member?.phase !== 'founding', RESTART_MS, POLL_MS.peer);
    // Another kernel writes such regions without its daemon. Their resync would make them clean under those writes.
    if (
      isLabelled &&
      subject !== null &&
      doubt?.copies !== false &&
      hasDirtyRegion(image, replica.parameters)
    )
      await waitForOthers(replica);
    return subject;
  };
}

/** Gives the other daemons time to restart, and their kernels to reconnect. */
async function waitForOthers(replica: Founder['replica']): Promise<void> {
  const mayFound = (): boolean => replica.member?.phase !== 'founding' || replica.member.hasAllNodes;
  await waitUntil(mayFound, RECONNECT_MS, POLL_MS.peer);
}

/**
 * No daemon may have seen the RESUME of a table that reconnects, so its legs are checked as at a start. But
 * the table may also be older than the record. So the record stays, unless the check finds other legs.
 * Labelled tables are checked before they are loaded.
 */
async function judgeReconnect(
  founder: Founder,
  image: Uint8Array | null,
  check: () => Promise<ImageSubject | null>,
): Promise<ImageSubject | null> {
  const { replica, coordinator } = founder;
  const { parameters } = replica;
  const hasFailover = async () => coordinator !== null && !isLvmUuid((await founder.mapperDevice())?.uuid);
  if (parameters.labelled === true || (await hasFailover())) await waitForOthers(replica);
  if (image === null) return (await hasFailover()) ? UNREAD : null;
  if (!(await isProven(coordinator))) return { legs: [], doubt: { reason: UNPROVEN_IN_USE, copies: false } };
  // This node was halted for a growth. The refusal makes it read the recorded length (`Growth`).
  if (hasGrown(image, parameters))
    return {
      legs: [],
      doubt: { reason: 'the mirror has grown, and this node has yet to follow', copies: false },
    };
  if (parameters.labelled === true || recordFault(image) !== null) return null;
  // The table of a degraded mirror is replaced if it has other legs than the record.
  if (coordinator !== null && (sharedOf(readImageRecord(image))?.missing.length ?? 0) > 0) return null;
  const subject = await check();
  // The first start was interrupted. Without a record no leg could ever be dropped.
  const isBlank = judgeHeader(readHeader(image)).kind === 'blank';
  if (isBlank && subject !== null && (await hasFailover())) return withoutPulled(subject, coordinator);
  if (subject === null || distrustReason(image, parameters, subject) === null) return null;
  // An earlier daemon may have begun the log without a pulled disk, and ended before it replaced this table.
  const named = (await hasFailover()) ? await withoutPulled(subject, coordinator) : null;
  return named !== null && distrustReason(image, parameters, named) === null ? null : subject;
}

/** The founder would overwrite the record, and forget stale legs and the length. LVM repairs its own logs. */
async function refuseUnread(founder: Founder): Promise<ImageSubject | null> {
  const { syncMode, labelled } = founder.replica.parameters;
  if (founder.coordinator === null || syncMode !== 'default' || labelled === true) return null;
  if (isLvmUuid((await founder.mapperDevice())?.uuid)) return null;
  return refused({ legs: [], doubt: null }, UNREADABLE_LOG);
}

/** The numbers of disks that were pulled before any record named them. They would never be found again. */
async function unnamedPulled(
  { devices = [] }: ImageSubject,
  coordinator: LegCoordinator | null,
): Promise<string[]> {
  if (coordinator === null) return [];
  const pulled: string[] = [];
  for (const { identity, deviceNumber } of devices) {
    const number = deviceNumber ?? '';
    if (identity === null && (await coordinator.devices.search.look(number).catch(() => null)) === null)
      pulled.push(number);
  }
  return pulled;
}

async function refusePulled(
  subject: ImageSubject | null,
  coordinator: LegCoordinator | null,
): Promise<ImageSubject | null> {
  if (subject === null) return null;
  const [pulled] = await unnamedPulled(subject, coordinator);
  if (pulled === undefined) return subject;
  return refused(subject, `the disk of leg ${pulled} was pulled: bring it back, and start the mirror again`);
}

/** A table in use cannot be refused, so its new log begins without such disks. Null: the first leg is one of them. */
async function withoutPulled(
  subject: ImageSubject,
  coordinator: LegCoordinator | null,
): Promise<ImageSubject | null> {
  const pulled = await unnamedPulled(subject, coordinator);
  const devices = subject.devices?.filter(({ deviceNumber }) => !pulled.includes(deviceNumber ?? '')) ?? [];
  if (devices[0] !== subject.devices?.[0]) return null;
  return { ...subject, devices, legs: devices.map(({ identity }) => identity) };
}

/** Such a table could never write the log. */
const hasGrown = (image: Uint8Array, { labelled, targetSectors }: LogParameters): boolean =>
  labelled === true && (readImageRecord(image)?.targetSectors ?? 0) > targetSectors;

/** Another node has grown a labelled mirror since `up` read its length. */
function refuseShorter(
  subject: ImageSubject | null,
  image: Uint8Array,
  parameters: LogParameters,
): ImageSubject | null {
  if (subject === null || !hasGrown(image, parameters)) return subject;
  return refused(subject, OUTDATED_TABLE);
}

/** Another node has taken a leg out of the mirror since this table was made, and has died. */
function refuseReplaced(
  subject: ImageSubject,
  image: Uint8Array,
  { replica, coordinator }: Founder,
): ImageSubject {
  if (replica.mirror !== 'resuming' || coordinator?.isLateStart !== true) return subject;
  const record = readImageRecord(image);
  const isRemoved = (identity: string | null): boolean =>
    identity !== null && record?.legs.includes(identity) === false;
  if (sharedOf(record) === null || !subject.legs.some(isRemoved)) return subject;
  return refused(subject, OUTDATED_TABLE);
}

/** Like {@link isProven}, and tells the operator of a failure. */
async function checkProof(founder: Founder, logger: Logger): Promise<boolean> {
  const doubt = (await isProven(founder.coordinator)) ? null : UNPROVEN_IN_USE;
  if (doubt !== null) reportWait(founder, doubt, logger);
  return doubt === null;
}

function reportWait(founder: Founder, doubt: string, logger: Logger): void {
  if (doubt !== founder.doubt) logger.error({ uuid: founder.uuid }, `I/O waits, because ${doubt}`);
  founder.doubt = doubt;
}

/** True for bare legs, whose log device is their witness. */
const isProven = (coordinator: LegCoordinator | null): Promise<boolean> | true =>
  coordinator?.devices.labelled?.isProven().catch(() => false) ?? true;

function changesLegs(image: Uint8Array, { legs }: ImageSubject): boolean {
  const recorded = sharedOf(readImageRecord(image));
  return recorded !== null && keyOf(recorded) !== legs.join();
}
