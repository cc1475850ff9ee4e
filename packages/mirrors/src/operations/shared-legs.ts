import { persistentName } from '@dmlog/block-device';
import type { Connection } from '@dmlog/control';
import { legsIn } from '@dmlog/device-mapper';
import { missingLegs } from '@dmlog/legs/internal';
import type { ImageRecord } from '@dmlog/log';
import { findDeclared, isNamedBy } from '../checks/declared-legs.js';
import { requireFit, requireRoom, sectorBytesOf } from '../checks/device-fit.js';
import { compareLeg, hasLegIdOnly, signaturesOf } from '../checks/leg-comparison.js';
import { requireEmpty } from '../checks/mirror-checks.js';
import { requireNewLegsDistinct } from '../checks/new-legs.js';
import { namesEachLeg } from '../checks/shared-start.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { Declaration } from '../declarations/schema.js';
import { type ProbedDevice, probeDevice, probeLeg } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import { LEG_CHANGE_TIMEOUT_MS } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { mirrorLinesOf } from '../tables/live-table.js';

interface SharedChange {
  readonly old?: string;
  readonly new?: string;
  readonly force?: boolean;
  readonly loseWrites?: boolean;
  readonly dryRun?: boolean;
}

/** Has clusterd change the legs of a clustered mirror on all nodes. Returns the legs to declare. */
export async function changeSharedLegs(
  declaration: Declaration,
  uuid: string,
  change: SharedChange,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const { name } = declaration;
  const { record, log, legs: found } = await findDeclared(declaration, environment);
  if (!namesEachLeg(record))
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is clustered, and no log device names its legs by WWID or device-mapper uuid: take it down everywhere, change its declaration, and bring it up again; nothing was changed`,
    );
  const added = change.new === undefined ? null : await probeDevice(change.new, environment);
  const old = change.old === undefined ? null : await probeDevice(change.old, environment).catch(() => null);
  const remove = change.old === undefined ? null : identityToRemove(record, change.old, old, added);
  if (remove === undefined)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${change.old} is not a leg of ${name}: its legs are ${record.devices.map((leg) => leg.name).join(', ')}; nothing was changed`,
    );
  const mirror = { name, record, log, force: change.force };
  const isNew = added !== null && (await checkNewLeg(added, mirror, environment)) === 'same-id';
  const params = {
    log: uuid,
    ...(added === null ? {} : { add: added.number }),
    ...(remove === null ? {} : { remove }),
    ...(isNew ? { isNew } : {}),
    loseWrites: change.loseWrites === true,
  };
  if (change.dryRun === true) environment.out(`# clusterd would reload the tables of ${name} on all nodes\n`);
  else await withHeldDisks([added], () => connect().request('legs', params, LEG_CHANGE_TIMEOUT_MS));
  const stays = declaration.legs.filter((path, i) => {
    const isOld = path === change.old || (remove !== null && found[i]?.leg?.identity === remove);
    return !isOld && (added === null || found[i]?.number !== added.number);
  });
  return added === null ? stays : [...stays, (await persistentName(added.path, added.number)) ?? added.path];
}

interface SharedMirror {
  readonly name: string;
  readonly record: ImageRecord;
  readonly log: ProbedDevice | null;
  readonly force: boolean | undefined;
}

/**
 * `same-id`: the device has the id of a missing leg, and not its data.
 *
 * @throws CommandFailure if the device must not become a leg.
 */
async function checkNewLeg(
  added: ProbedDevice,
  { name, record, log, force }: SharedMirror,
  environment: MirrorEnvironment,
): Promise<'known' | 'new' | 'same-id'> {
  const table = legsIn((await mirrorLinesOf(name, environment))[0] ?? '');
  // The same command again.
  if (table.some(({ device }) => device === added.number)) return 'known';
  const probed = await Promise.all(
    table.map(({ device }) => probeLeg(device, environment).catch(() => null)),
  );
  const live = probed.filter((leg) => leg !== null);
  const shape = { name, lengthSectors: record.targetSectors, sectorBytes: sectorBytesOf(live) };
  // All nodes find a leg by its id, so the leg that leaves counts, too.
  requireNewLegsDistinct([added], log === null ? live : [...live, log]);
  const [source] = live;
  const isSameId = source !== undefined && (await hasLegIdOnly(source, added, log, environment));
  if (isSameId || !isRecorded(record, added)) {
    requireFit(added, shape);
    if (force !== true) requireEmpty(added, name);
    return isSameId ? 'same-id' : 'new';
  }
  requireRoom(added, shape);
  const comparison = source === undefined ? 'unknown' : await compareLeg(source, added, log, environment);
  if (comparison === 'copy' || (comparison === 'unknown' && signaturesOf(added).length === 0)) return 'known';
  throw new CommandFailure(
    ExitCode.USAGE,
    `${added.path} has the id of a leg of ${name}, but not its data, and would not get a full resync. Name a disk with another id, or a partition of this one; nothing was changed`,
  );
}

const isRecorded = (record: ImageRecord, device: ProbedDevice | null): boolean =>
  record.legs.includes(device?.leg?.identity ?? null);

/** Null: it was replaced already, perhaps from another node. Undefined: no leg can be meant. */
function identityToRemove(
  record: ImageRecord,
  word: string,
  old: ProbedDevice | null,
  added: ProbedDevice | null,
): string | null | undefined {
  const isGone = old === null || old.number === added?.number;
  if (!isGone && isRecorded(record, old)) return old.leg?.identity;
  const [named, ...namesakes] = old === null ? missingLegs(record).filter((leg) => isNamedBy(leg, word)) : [];
  if (named !== undefined && namesakes.length === 0) return named.identity;
  if (isRecorded(record, added)) return null;
  const missing = record.legs.slice(record.inTable);
  return isGone && missing.length === 1 ? missing[0] : undefined;
}
