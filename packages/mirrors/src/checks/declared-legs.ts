import { readdir } from 'node:fs/promises';
import { currentBoot, findLeg, type NamedLeg, SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { legsIn, parseMirrorLine } from '@dmlog/device-mapper';
import { isClustered, logDeviceOf } from '@dmlog/device-mapper/internal';
import { chooseLegs, matchOf } from '@dmlog/legs';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { Declaration } from '../declarations/schema.js';
import { lookAtDevice, lookAtLeg, type TypedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { readMirror } from '../tables/live-table.js';
import { type Knowledge, type KnownLegs, knowledgeOf } from './known-legs.js';

/** What the names of a declaration lead to now. */
export interface DeclaredDevices extends Knowledge {
  /** The legs that the mirror has, wherever they are; null: that leg is missing. */
  readonly legs: readonly (TypedDevice | null)[];
  /** What the names themselves lead to. */
  readonly named: readonly (TypedDevice | null)[];
  /** Null where none is declared, or it is missing or cannot be read. */
  readonly log: TypedDevice | null;
  /** Names that lead nowhere, but for a log device that is known to have failed. */
  readonly missing: readonly string[];
  /** Names that lead to a disk which the log does not know. */
  readonly strangers: readonly string[];
}

/**
 * Looks at the devices of a declared mirror.
 *
 * @throws CommandFailure if the log device is in use by something else.
 */
export async function findDeclared(
  { name, uuid, legs: words, log: logWord, clustered }: Declaration,
  environment: MirrorEnvironment,
): Promise<DeclaredDevices> {
  const orNull = (looked: Promise<TypedDevice>): Promise<TypedDevice | null> =>
    looked.catch((error: unknown) => {
      if (error instanceof CommandFailure && error.exitCode === ExitCode.NO_INPUT) return null;
      throw error;
    });
  const namedLog =
    logWord === undefined ? null : await orNull((environment.lookAtDevice ?? lookAtDevice)(logWord));
  const log = namedLog?.content === 'unreadable' ? null : namedLog;
  const named: (TypedDevice | null)[] = [];
  for (const word of words) named.push(await orNull(lookAtLeg(word, environment)));
  const knowledge = await knowledgeOf({ name, uuid }, named, log, environment);
  const { known: record, saved } = knowledge;
  const declared = named.map((device) => device?.leg ?? null);
  const mayBeElsewhere = record !== null && named.some((device) => !isKnown(device, record));
  const others = mayBeElsewhere ? await allDevicesOf(environment) : [];
  // The device numbers in a clustered log are those of one node.
  const chosen = chooseLegs(record, declared, others, clustered === true ? null : currentBoot());
  const legs: (TypedDevice | null)[] = [];
  for (const [i, leg] of chosen.legs.entries()) {
    const own = named[i] ?? null;
    if (own !== null && (own.leg === undefined || leg === own.leg)) legs.push(own);
    else legs.push(leg === null ? null : await orNull(lookAtLeg(leg.deviceNumber ?? '', environment)));
  }
  const isStranger = (_: string, i: number): boolean => chosen.strangers.some((leg) => leg === named[i]?.leg);
  return {
    legs,
    named,
    log,
    ...knowledge,
    missing: [
      ...words.filter((_, i) => legs[i] === null),
      ...(logWord !== undefined && log === null && saved?.failedLog === undefined ? [logWord] : []),
    ],
    strangers: words.filter(isStranger),
  };
}

const isKnown = (device: TypedDevice | null, record: KnownLegs): boolean =>
  device?.leg !== undefined && matchOf(record, device.leg, currentBoot()) === 'certain';

/** Every block device, as logs know them. */
export async function allDevicesOf({ allDevices }: MirrorEnvironment): Promise<readonly NamedLeg[]> {
  if (allDevices !== undefined) return allDevices();
  const numbers = await readdir(`${SYSTEM_ROOTS.sysfsRoot}/dev/block`);
  const found = await Promise.all(numbers.map((number) => findLeg(number).catch(() => null)));
  return found.filter((leg) => leg !== null);
}

/** A mirror that was made without a declaration, as one would say it. */
export async function liveDeclaration(name: string, environment: MirrorEnvironment): Promise<Declaration> {
  const { lines } = await readMirror(name, environment);
  const mirror = parseMirrorLine(lines[0] ?? '');
  const log = mirror === null ? null : logDeviceOf(mirror.log);
  return {
    name,
    legs: legsIn(lines[0] ?? '').map(({ device }) => device),
    ...(log === null ? {} : { log }),
    ...(mirror !== null && isClustered(mirror.log) ? { clustered: true } : {}),
  };
}
