import { readdir } from 'node:fs/promises';
import { basename } from 'node:path';
import { currentBoot, findLeg, type NamedLeg, SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { legsIn, parseMirrorLine } from '@dmlog/device-mapper';
import { isClustered, logDeviceOf } from '@dmlog/device-mapper/internal';
import { chooseLegs, matchOf } from '@dmlog/legs';
import type { RecordedLeg } from '@dmlog/log';
import type { Declaration } from '../declarations/schema.js';
import { orMissing, type ProbedDevice, probeLeg } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { liveAnchor } from '../log-copies/anchor.js';
import { readMirror } from '../tables/live-table.js';
import { type DeclaredLog, findLog } from './declared-logs.js';
import { type KnownLegs, type MirrorRecords, recordsOf } from './known-legs.js';

/** The devices that the paths of a declaration lead to now. */
export interface DeclaredDevices extends MirrorRecords, DeclaredLog {
  /** The legs that the mirror has, wherever they are; null: that leg is missing. */
  readonly legs: readonly (ProbedDevice | null)[];
  /** What the names themselves lead to. */
  readonly named: readonly (ProbedDevice | null)[];
  /** Paths that lead to no device, except that of a log device which is known to have failed. */
  readonly missing: readonly string[];
  /** Names that lead to a disk which the log does not know. */
  readonly unknownDisks: readonly string[];
}

/**
 * Probes the devices of a declared mirror.
 *
 * @throws CommandFailure if the log device is in use by something else.
 */
export async function findDeclared(
  declaration: Declaration,
  environment: MirrorEnvironment,
): Promise<DeclaredDevices> {
  const { name, uuid, legs: paths, clustered } = declaration;
  const named: (ProbedDevice | null)[] = [];
  for (const path of paths) named.push(await orMissing(probeLeg(path, environment)));
  const recordsWith = (log: ProbedDevice | null): Promise<MirrorRecords> =>
    recordsOf({ name, uuid }, named, log, environment);
  const isValid = async (log: ProbedDevice): Promise<boolean> => {
    const { saved, hasLogMoved } = await recordsWith(log);
    return saved === null && !hasLogMoved;
  };
  const found = await findLog(declaration, isValid, environment);
  const records = await recordsWith(found.log);
  const { known: record, saved } = records;
  const declared = named.map((device) => device?.leg ?? null);
  const mayBeElsewhere = record !== null && named.some((device) => !isKnown(device, record));
  const others = mayBeElsewhere ? await allDevicesOf(environment) : [];
  // The device numbers in a clustered log are those of one node.
  const chosen = chooseLegs(record, declared, others, clustered === true ? null : currentBoot());
  const legs: (ProbedDevice | null)[] = [];
  for (const [i, leg] of chosen.legs.entries()) {
    const own = named[i] ?? null;
    if (own !== null && (own.leg === undefined || leg === own.leg)) legs.push(own);
    else legs.push(leg === null ? null : await orMissing(probeLeg(leg.deviceNumber ?? '', environment)));
  }
  const isUnknown = (_: string, i: number): boolean => chosen.strangers.some((leg) => leg === named[i]?.leg);
  return {
    legs,
    named,
    ...found,
    ...records,
    missing: [
      ...paths.filter((_, i) => legs[i] === null),
      ...(saved?.failedLog === undefined ? found.missingLogs : []),
    ],
    unknownDisks: paths.filter(isUnknown),
  };
}

const isKnown = (device: ProbedDevice | null, record: KnownLegs): boolean =>
  device?.leg !== undefined && matchOf(record, device.leg, currentBoot()) === 'certain';

/** A pulled disk is known by its name or identity. */
export const isNamedBy = ({ name, identity }: RecordedLeg, word: string): boolean =>
  basename(word) === name || word === identity;

/** Every block device, with the identity that a record of legs would have. */
export async function allDevicesOf({ allDevices }: MirrorEnvironment): Promise<readonly NamedLeg[]> {
  if (allDevices !== undefined) return allDevices();
  const numbers = await readdir(`${SYSTEM_ROOTS.sysfsRoot}/dev/block`);
  const found = await Promise.all(numbers.map((number) => findLeg(number).catch(() => null)));
  return found.filter((leg) => leg !== null);
}

/** The declaration that would describe a live mirror which has none. */
export async function liveDeclaration(name: string, environment: MirrorEnvironment): Promise<Declaration> {
  const { lines } = await readMirror(name, environment);
  const mirror = parseMirrorLine(lines[0] ?? '');
  const log = mirror === null ? null : logDeviceOf(mirror.log);
  const logs = (await liveAnchor(name, environment))?.numbers;
  return {
    name,
    legs: legsIn(lines[0] ?? '').map(({ device }) => device),
    ...(log === null ? {} : logs === undefined ? { log } : { logs }),
    ...(mirror !== null && isClustered(mirror.log) ? { clustered: true } : {}),
  };
}
