/** How a clustered mirror starts: with the legs that its log device names, as on all other nodes. */

import { errorText, pollFor } from '@dmlog/base';
import { currentBoot } from '@dmlog/block-device/internal';
import type { Connection, DaemonStatus, LogStatus } from '@dmlog/control';
import { knowsRegions } from '@dmlog/control/internal';
import { innerName } from '@dmlog/device-mapper/internal';
import { staleReason } from '@dmlog/legs';
import type { ImageRecord } from '@dmlog/log';
import { orderLegs } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { refusalOf } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { comesUp, deviceLinesOf, hasMirror, logHolderOf, mapperDirectoryOf } from '../tables/live-table.js';
import { unsafeStart } from './complete-leg.js';
import { recordOn } from './known-legs.js';
import type { MirrorDevices } from './mirror-checks.js';

const JOINED_MS_MAX = 60_000;

/** Whether all nodes can identify each recorded leg. */
export const namesEachLeg = (record: ImageRecord | null): record is ImageRecord =>
  record !== null && record.legs.length > 0 && !record.legs.includes(null);

/**
 * The legs for the table, in the recorded order. If a leg is missing, the last is named twice in its place.
 * Null: the log device does not know these legs, or the operator has left one out.
 *
 * @param lacksLeg the operator has named a leg as missing.
 * @throws CommandFailure if no leg has all data.
 */
export function sharedLegs({ legs, log }: MirrorDevices, lacksLeg: boolean): ProbedDevice[] | null {
  const record = recordOn(log);
  if (!namesEachLeg(record) || legs.some(({ leg }) => !record.legs.includes(leg?.identity ?? null)))
    return null;
  if (!lacksLeg && legs.length < record.legs.length) return null;
  const alive = legs.filter(({ content }) => content !== 'unreadable');
  const used = record.legs
    .slice(0, record.inTable)
    .flatMap((identity) => alive.find(({ leg }) => leg?.identity === identity) ?? []);
  const known = (devices: readonly ProbedDevice[]) => devices.flatMap(({ leg }) => leg ?? []);
  const ordered = orderLegs(record, known(used), currentBoot()).order?.flatMap((i) => used[i] ?? []) ?? [];
  if (ordered.length === 0)
    throw unsafeStart(staleReason(known(alive), orderLegs(record, known(alive), currentBoot())));
  return ordered.length === 1 || ordered.length < record.inTable
    ? [...ordered, ...ordered.slice(-1)]
    : ordered;
}

/** @throws CommandFailure unless the daemon refuses a table that lacks a leg which other nodes use. */
export async function requireSharedLegSupport(name: string, connection: Connection): Promise<void> {
  if ((await connection.status()).status.tendsSharedLegs === true) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} was not started: it lacks a leg, and this daemon does not manage the legs of clustered mirrors (deadLegs, cluster.reload). Bring the leg back`,
  );
}

const UNREACHED_LEG =
  "the other nodes use a leg that this node cannot reach; clusterd's log names it. Repair the path, and try again";

/** @throws CommandFailure if clusterd has removed the mirror that was made after `sinceMs`. */
export async function requireAdmitted(
  { name, uuid, sinceMs }: { readonly name: string; readonly uuid: string; readonly sinceMs: number },
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  if (await comesUp(name, environment)) return;
  const reason = (await refusalOf(connect(), [uuid], sinceMs)) ?? UNREACHED_LEG;
  throw new CommandFailure(ExitCode.NOT_DONE, `${name} was not started: ${reason}`);
}

/**
 * Whether a start may have ended before {@link requireVerifiedTable}. With direct reads the device that users open
 * is then missing. Without them only clusterd can tell.
 */
export async function hasUncheckedTable(
  name: string,
  uuid: string,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<boolean> {
  const inner = innerName(name, 'writes');
  const isThere = (device: string) => mapperDirectoryOf(device, environment.sysfsRoot) !== undefined;
  const isLive = async (device: string) => hasMirror((await deviceLinesOf(device, environment)) ?? []);
  if (isThere(inner)) return !isThere(name) && isLive(inner);
  if (!isThere(name) || !(await isLive(name))) return false;
  const answer = await askStatus(connect);
  const logs = answer?.status.logs.filter((log) => log.uuid === uuid) ?? [];
  return logs.some(({ cluster }) => cluster?.refusal != null || cluster?.hasUnverifiedTable === true);
}

const askStatus = (connect: () => Connection): Promise<{ readonly status: DaemonStatus } | null> =>
  connect()
    .status()
    .catch(() => null);

/**
 * The kernel ignores a failed RESUME. A table that clusterd has not compared with the group's legs could read a
 * stale one as soon as this node joins. Writes to a table that the group has refused would wait for ever.
 *
 * @throws CommandFailure unless clusterd has accepted the table. The mirror is removed again.
 */
export async function requireVerifiedTable(
  name: string,
  uuid: string,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const log = await awaitLog(
    uuid,
    () => askStatus(connect),
    environment,
    (one) =>
      one.state !== 'constructed' &&
      (one.cluster?.refusal != null || (knowsRegions(one) && one.cluster?.hasUnverifiedTable !== true)),
  );
  const refusal = log?.cluster?.refusal ?? null;
  if (log !== null && refusal === null) return;
  const why = refusal ?? "clusterd has not accepted its legs; clusterd's log says why";
  await removeAgain(name, environment).catch((cause: unknown) => {
    const message = `${name} may read stale data: ${why}. Stop using it, and take it down (${errorText(cause)})`;
    throw new CommandFailure(ExitCode.NOT_DONE, message, { cause });
  });
  throw new CommandFailure(ExitCode.NOT_DONE, `${name} was not started: ${why}`);
}

/** clusterd may have removed the device, and be about to make it again with the group's legs. */
async function removeAgain(name: string, environment: MirrorEnvironment): Promise<void> {
  if (await comesUp(name, environment))
    await environment.dmsetup(['remove', '--retry', await logHolderOf(name, environment)]);
}

/** A node that joins a live log takes the group's state, so its `sync` copies nothing. */
const notFounder = (name: string, why: string): CommandFailure =>
  new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} was not started: ${why}, so no leg would be copied. Take it down on all nodes, and start it here first`,
  );

/** @throws CommandFailure if corosync knows of a node that has the mirror. */
export async function requireUnserved(
  name: string,
  uuid: string,
  { isLogServed }: MirrorEnvironment,
): Promise<void> {
  if ((await isLogServed?.(uuid)) === true) throw notFounder(name, 'another node has it up');
}

/**
 * After the start, because another node may have begun at the same time.
 *
 * @throws CommandFailure if other nodes have the mirror. It is removed here again.
 */
export async function requireFounder(
  name: string,
  uuid: string,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<void> {
  const others = await otherMembers(uuid, connection, environment);
  if (others?.length === 0) return;
  await removeAgain(name, environment);
  throw notFounder(
    name,
    others === null ? 'its log has not joined the cluster' : `node ${others.join(', ')} has it up`,
  );
}

/**
 * The other nodes that serve the log. Null: this node has not joined in time. clusterd may be making the
 * mirror again, with the group's legs.
 */
export async function otherMembers(
  uuid: string,
  connection: Connection,
  environment: MirrorEnvironment,
): Promise<number[] | null> {
  const isJoined = (log: LogStatus) => log.state === 'live' && log.cluster !== undefined && knowsRegions(log);
  const { cluster } = (await awaitLog(uuid, () => connection.status(), environment, isJoined)) ?? {};
  return cluster?.members.map(({ nodeId }) => nodeId).filter((id) => id !== cluster.nodeId) ?? null;
}

/** The status of the log, as soon as it `isDue`. Null: the time for a join is over. */
async function awaitLog(
  uuid: string,
  ask: () => Promise<{ readonly status: DaemonStatus } | null>,
  { signal }: MirrorEnvironment,
  isDue: (log: LogStatus) => boolean,
): Promise<LogStatus | null> {
  const find = async () => (await ask())?.status.logs.find((one) => one.uuid === uuid && isDue(one));
  return (await pollFor(find, JOINED_MS_MAX, { signal })) ?? null;
}
