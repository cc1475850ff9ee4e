import { WISH_MS_MAX } from '@dmlog/daemon';
import type { ImageRecord } from '@dmlog/log';
import type { Declaration } from '@dmlog/mirrors';
import type { Connection } from '../connection.js';
import { findDeclared } from '../declared-legs.js';
import type { Environment } from '../environment.js';
import { CommandFailure, ExitCode } from '../exit-codes.js';
import { lastingName } from '../lasting-names.js';
import { requireEmpty } from '../mirror-checks.js';
import { namesEachLeg } from '../shared-start.js';
import { lookAtDevice, type TypedDevice } from '../typed-device.js';
import { requireRoom } from './adjust.js';

const ANSWER_MS_MAX = WISH_MS_MAX + 5000;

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
  environment: Environment,
): Promise<string[]> {
  const { name } = declaration;
  const look = environment.lookAtDevice ?? lookAtDevice;
  const { record, legs: found } = await findDeclared(declaration, environment);
  if (!namesEachLeg(record))
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is clustered, and no log device names its legs by WWID or device-mapper uuid: take it down everywhere, change its declaration, and bring it up again; nothing was changed`,
    );
  const added = change.new === undefined ? null : await look(change.new);
  if (added !== null && !isRecorded(record, added)) {
    requireRoom(added, name, record.targetSectors);
    if (change.force !== true) requireEmpty(added, name);
  }
  const old = change.old === undefined ? null : await look(change.old).catch(() => null);
  const remove = change.old === undefined ? null : identityToRemove(record, old, added);
  if (remove === undefined)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${change.old} is no leg of ${name}: its legs are ${record.devices.map((leg) => leg.name).join(', ')}; nothing was changed`,
    );
  const params = {
    log: uuid,
    ...(added === null ? {} : { add: added.number }),
    ...(remove === null ? {} : { remove }),
    loseWrites: change.loseWrites === true,
  };
  if (change.dryRun === true)
    environment.out(`# clusterd would exchange the tables of ${name} on all nodes\n`);
  else await connect().request('legs', params, ANSWER_MS_MAX);
  const stays = declaration.legs.filter((word, i) => {
    const isOld = word === change.old || (remove !== null && found[i]?.leg?.identity === remove);
    return !isOld && (added === null || found[i]?.number !== added.number);
  });
  return added === null ? stays : [...stays, (await lastingName(added.word, added.number)) ?? added.word];
}

const isRecorded = (record: ImageRecord, device: TypedDevice | null): boolean =>
  record.legs.includes(device?.leg?.identity ?? null);

/** Null: it was replaced already, perhaps from another node. Undefined: no leg can be meant. */
function identityToRemove(
  record: ImageRecord,
  old: TypedDevice | null,
  added: TypedDevice | null,
): string | null | undefined {
  const isGone = old === null || old.number === added?.number;
  if (!isGone && isRecorded(record, old)) return old.leg?.identity;
  if (isRecorded(record, added)) return null;
  const missing = record.legs.slice(record.inTable);
  return isGone && missing.length === 1 ? missing[0] : undefined;
}
