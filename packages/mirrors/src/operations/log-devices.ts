/** Adds and removes the log devices of a live bare mirror. The daemon that writes the log gives them their copies. */

import { pollFor } from '@dmlog/base';
import type { Connection } from '@dmlog/control';
import {
  formatMirrorLine,
  legsIn,
  type MirrorLine,
  parseMirrorLine,
  reloadDevice,
} from '@dmlog/device-mapper';
import { isClustered, LOG_COPIES, logDeviceOf, withLogDevice } from '@dmlog/device-mapper/internal';
import {
  absentOf,
  blankLabel,
  LOG_DEVICE_BYTES_MIN,
  LOG_DEVICES_MAX,
  labelNameOf,
  nextEpoch,
  type Roster,
  roomOn,
  settle,
} from '@dmlog/legs/internal';
import { haveSameId, logBytesOf, sameIdRefusal } from '../checks/device-fit.js';
import { requireNoOverlap } from '../checks/mirror-checks.js';
import { requireLabelFit } from '../checks/new-legs.js';
import { otherMembers } from '../checks/shared-start.js';
import { CommandFailure, ExitCode, refusal } from '../common/failure.js';
import { type ProbedDevice, probeLeg } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { newId, newTag } from '../labels/disks.js';
import { dropLogAnchor, liveAnchor, makeLogAnchor } from '../log-copies/anchor.js';
import { readCopies, readCopy, withCopyDisk } from '../log-copies/copy-devices.js';
import { CopySet, idOf } from '../log-copies/copy-set.js';
import { readMirror } from '../tables/live-table.js';
import { deviceBusy } from './attach.js';

/** The daemons poll every two seconds. A disk that has to spin up takes longer. */
const TAKEN_MS_MAX = 40_000;

export interface LiveLog {
  readonly name: string;
  readonly connect: () => Connection;
  readonly environment: MirrorEnvironment;
}

/** Null: the mirror has one log device, or none. */
export async function liveCopies({ name, environment }: LiveLog): Promise<CopySet | null> {
  const anchor = await liveAnchor(name, environment);
  return anchor && new CopySet(anchor.id, await readCopies(anchor.id, anchor.numbers));
}

/** Its id in the roster. Null: the device has none. */
export async function idIn(copies: CopySet | null, number: string): Promise<string | null> {
  const [copy] = copies === null ? [] : await readCopies(copies.id, [number]);
  return copy !== undefined && copies?.roster.ids.includes(idOf(copy)) === true ? idOf(copy) : null;
}

/** Whether the device has a copy of a log of this mirror, however old. */
export async function hadCopy(name: string, { number }: ProbedDevice): Promise<boolean> {
  return (await readCopy(number).catch(() => null))?.label.name === labelNameOf(name);
}

/** Checks everything, and returns the step that adds the device. @throws CommandFailure */
export async function planAdd(
  log: LiveLog,
  added: ProbedDevice,
  force: boolean,
): Promise<() => Promise<void>> {
  const { name, connect, environment } = log;
  const [text = '', ...more] = (await readMirror(name, environment)).lines;
  const line = parseMirrorLine(text);
  const first = line?.log.kind === 'userspace' && more.length === 0 ? logDeviceOf(line.log) : null;
  if (line === null || first === null)
    throw refusal(`${name} is not a single-segment mirror with a disk log of the daemon (dmlogctl status)`);
  const { status } = await connect().status();
  if (status.copiesLogs !== true)
    throw refusal('this daemon does not support several log devices: upgrade it');
  const copies = await liveCopies(log);
  if (copies?.current.length === 0)
    throw refusal(`no log device of ${name} has a current copy that can be read here`);
  if ((copies?.devices.length ?? 0) >= LOG_DEVICES_MAX)
    throw refusal(`a mirror has at most ${LOG_DEVICES_MAX} log devices`);
  const probe = async (numbers: readonly string[]): Promise<ProbedDevice[]> =>
    (
      await Promise.all([...new Set(numbers)].map((one) => probeLeg(one, environment).catch(() => null)))
    ).filter((device) => device !== null);
  const legs = await probe(legsIn(text).map(({ device }) => device));
  const logs = await probe(copies?.devices.map(({ deviceNumber }) => deviceNumber) ?? [first]);
  for (const other of [...legs, ...logs]) {
    requireNoOverlap({ legs: [other], log: added }, [legs.includes(other) ? 'a leg' : 'a log device']);
    if (haveSameId(other, added)) throw sameIdRefusal(other, added);
  }
  await requireLabelFit(added, { name, force: force || (await hadCopy(name, added)) }, environment);
  requireRoom(name, line, added);
  if (copies !== null) return () => withHeldDisks([added], () => addFurther(log, added));
  const [own] = logs;
  if (typeof own?.content !== 'object') throw refusal(`the log device of ${name} cannot be read`);
  requireRoom(name, line, own);
  await requireAlone(log, line);
  return () => withHeldDisks([added], () => addSecond(log, line, own, added));
}

function requireRoom(
  name: string,
  { lengthSectors, log }: MirrorLine,
  { path, sizeBytes }: ProbedDevice,
): void {
  const bytes = logBytesOf(Number(lengthSectors) / Number(log.args[1]));
  let needed = LOG_DEVICE_BYTES_MIN;
  while (roomOn(needed) < bytes) needed *= 2;
  if (sizeBytes < needed)
    throw refusal(`${path} has ${sizeBytes} bytes, and a copy of the log of ${name} needs ${needed}`);
}

/** A node whose table names the first device would write that one alone. */
async function requireAlone({ name, connect, environment }: LiveLog, { log }: MirrorLine): Promise<void> {
  const others = isClustered(log) ? await otherMembers(log.uuid ?? '', connect(), environment) : [];
  if (others?.length === 0) return;
  const who = others === null ? 'its log has not joined the cluster' : `node ${others.join(', ')} has it up`;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} can get its second log device only while it is down on all other nodes, but ${who}; nothing was changed`,
  );
}

/** The first device stays a plain log until the daemon begins an epoch, so a power cut may come at any step. */
async function addSecond(
  log: LiveLog,
  line: MirrorLine,
  own: ProbedDevice,
  added: ProbedDevice,
): Promise<void> {
  const { name, environment } = log;
  const [id, ownId, addedId] = [newId(), newId(), newId()];
  const blank = blankLabel({ mirror: id, leg: addedId, name, isClustered: isClustered(line.log) });
  const roster = { sequence: 1, ids: [ownId, addedId] };
  await withLockedTables(environment, async () => {
    const device = await readMirror(name, environment);
    const now = parseMirrorLine(device.lines[0] ?? '');
    if (device.state !== 'live' || now === null || logDeviceOf(now.log) !== own.number)
      throw deviceBusy(device.name);
    const first = settle(nextEpoch({ ...blank, leg: ownId }, [ownId], null, newTag()));
    await withCopyDisk(placeOf(own), (disk) => disk.format(first, roster));
    await withCopyDisk(placeOf(added), (disk) => disk.format(blank, roster));
    await dropLogAnchor(name, environment);
    const anchor = await makeLogAnchor(name, { id, devices: [own, added].map(placeOf) }, environment);
    const next = formatMirrorLine({ ...now, log: { ...now.log, args: [...now.log.args, LOG_COPIES] } });
    try {
      if (!(await reloadDevice(environment.dmsetup, device, () => [withLogDevice(next, anchor)])))
        throw deviceBusy(device.name);
    } finally {
      await dropLogAnchor(name, environment);
    }
  });
  await untilMember(log, addedId, added.path);
}

async function addFurther(log: LiveLog, added: ProbedDevice): Promise<void> {
  const leg = newId();
  await changeRoster(
    log,
    (ids) => [...ids, leg],
    async ({ label }, roster) => {
      const blank = blankLabel({ ...(label as NonNullable<typeof label>), leg });
      await withCopyDisk(placeOf(added), (disk) => disk.format(blank, roster));
    },
  );
  await untilMember(log, leg, added.path);
}

/** The device keeps its label, which leads a node with an old declaration to the other devices. */
export async function removeCopy(log: LiveLog, id: string): Promise<void> {
  await changeRoster(
    log,
    (ids) => ids.filter((other) => other !== id),
    async (copies) => requireOtherCopy(log.name, copies, id),
  );
  await until(
    log,
    'the daemon that writes the log has not released the device yet',
    ({ label, devices }, held) => {
      return label !== null && !absentOf(label, []).includes(id) && held.length === devices.length;
    },
  );
}

/** @throws CommandFailure unless the log can do without the device with this id. */
export function requireOtherCopy(name: string, { current }: CopySet, id: string): void {
  if (current.every((copy) => idOf(copy) === id))
    throw refusal(`no other device has a current copy of the log of ${name}`);
}

function changeRoster(
  log: LiveLog,
  change: (ids: readonly string[]) => string[],
  prepare: (copies: CopySet, roster: Roster) => Promise<void>,
): Promise<void> {
  return withLockedTables(log.environment, async () => {
    const copies = await liveCopies(log);
    if (copies === null || copies.current.length === 0)
      throw refusal(`${log.name} has lost its log devices in the meantime`);
    const roster = { sequence: copies.roster.sequence + 1, ids: change(copies.roster.ids) };
    await prepare(copies, roster);
    const writes = await Promise.allSettled(
      copies.current.map((copy) => withCopyDisk(copy, (disk) => disk.writeRoster(roster))),
    );
    const [failure] = writes.filter((write) => write.status === 'rejected');
    if (writes.every(({ status }) => status === 'rejected')) throw failure?.reason;
  });
}

const untilMember = (log: LiveLog, id: string, path: string): Promise<void> =>
  until(
    log,
    `${path} has no copy yet: the daemon that writes the log does not find it, or cannot write it`,
    (copies) => copies.current.some((copy) => idOf(copy) === id && copy.label.settled === copy.label.epoch),
  );

async function until(
  { name, environment }: LiveLog,
  otherwise: string,
  isDone: (copies: CopySet, held: readonly string[]) => boolean,
): Promise<void> {
  const { signal } = environment;
  const probe = async (): Promise<true | undefined> => {
    const { id, numbers } = (await liveAnchor(name, environment)) ?? { id: '', numbers: [] };
    return isDone(new CopySet(id, await readCopies(id, numbers)), numbers) || undefined;
  };
  if (await pollFor(probe, TAKEN_MS_MAX, { signal })) return;
  throw new CommandFailure(ExitCode.NOT_DONE, `${name}: ${otherwise}. It keeps trying: see dmlogctl status`);
}

const placeOf = ({ number, sizeBytes }: ProbedDevice) => ({
  deviceNumber: number,
  roomBytes: roomOn(sizeBytes),
});
