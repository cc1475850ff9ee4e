/** Which of a mirror's declared log devices has its log. */

import { type Declaration, logsOf } from '../declarations/schema.js';
import { orMissing, type ProbedDevice, probeDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { liveAnchor } from '../log-copies/anchor.js';
import { type CopyDevice, readCopies, readCopy } from '../log-copies/copy-devices.js';
import { CopySet } from '../log-copies/copy-set.js';
import { clusteredUuid } from '../tables/log-group.js';
import { contentOn } from './leg-comparison.js';

export interface DeclaredLog {
  /** With several log devices, a device with a current copy. Null: none is declared, readable, or trusted. */
  readonly log: ProbedDevice | null;
  /** Present if that log has copies. */
  readonly copies: CopySet | null;
  /** Why none of the present devices can be trusted. */
  readonly logDoubt: string | null;
  /** The paths that lead to no readable device, if the log may be on one of them. */
  readonly missingLogs: readonly string[];
}

type Candidate = Pick<DeclaredLog, 'log' | 'copies'>;

/**
 * @param isValid whether the mirror's state file leaves the log on this device valid.
 * @throws CommandFailure if a log device is in use by something else.
 */
export async function findLog(
  declaration: Declaration,
  isValid: (log: ProbedDevice) => Promise<boolean>,
  environment: MirrorEnvironment,
): Promise<DeclaredLog> {
  const paths = logsOf(declaration);
  const probe = async (path: string): Promise<ProbedDevice | null> => {
    const device = await orMissing(probeDevice(path, environment));
    return device?.content === 'unreadable' ? null : device;
  };
  const named = await Promise.all(paths.map(probe));
  const absent = paths.filter((_, i) => named[i] === null);
  const there = named.filter((device) => device !== null);
  const ofSet = async (copies: CopySet): Promise<Candidate> => {
    const number = copies.current[0]?.deviceNumber;
    const log = there.find((device) => device.number === number);
    return { log: log ?? (number === undefined ? null : await probe(number)), copies };
  };
  const without = (logDoubt: string | null): DeclaredLog => ({
    ...{ log: null, copies: null, logDoubt, missingLogs: absent },
  });

  const live = paths.length === 0 ? null : await liveAnchor(declaration.name, environment);
  if (live !== null) {
    const found = await ofSet(new CopySet(live.id, await readCopies(live.id, live.numbers)));
    return { ...found, logDoubt: null, missingLogs: found.log === null ? absent : [] };
  }
  const copies = there.filter((device) => contentOn(device).isCopy === true);
  const plain = there.filter((device) => contentOn(device).isLog && !copies.includes(device));
  const all: Candidate[] = [
    ...plain.map((log) => ({ log, copies: null })),
    ...(await Promise.all((await setsOn(copies, environment)).map(ofSet))),
  ];
  if (all.length === 0) {
    if (copies.length > 0) return without('none of the available log devices has a complete copy of its log');
    // A blank device gets a new log, unless a missing device may have the old log.
    return { ...without(null), log: absent.length === 0 ? (there[0] ?? null) : null };
  }
  const valid: Candidate[] = [];
  for (const one of all.length > 1 ? all : [])
    if (one.log === null || (await isValid(one.log))) valid.push(one);
  if (valid.length > 1)
    return without('its log devices hold different logs: wipe those that do not belong to it');
  const chosen = valid[0] ?? (all[0] as Candidate);
  const doubt = chosen.copies && (await doubtOf(declaration, chosen.copies, environment));
  if (doubt !== null || chosen.log === null) return without(doubt);
  return { ...chosen, logDoubt: null, missingLogs: chosen.copies?.lacksMember === true ? absent : [] };
}

async function setsOn(devices: readonly ProbedDevice[], environment: MirrorEnvironment): Promise<CopySet[]> {
  const byId = new Map<string, CopyDevice[]>();
  for (const { number } of devices) {
    const copy = await readCopy(number).catch(() => null);
    if (copy !== null) byId.set(copy.label.mirror, [...(byId.get(copy.label.mirror) ?? []), copy]);
  }
  const sets = await Promise.all([...byId].map(([id, found]) => CopySet.find(id, found, environment)));
  return sets.filter(({ hasLog }) => hasLog);
}

async function doubtOf(
  { name, uuid = clusteredUuid(name), clustered = false }: Declaration,
  copies: CopySet,
  { isLogServed }: MirrorEnvironment,
): Promise<string | null> {
  // The witness of one machine knows nothing of what a cluster does.
  if (copies.label !== null && copies.label.isClustered !== clustered)
    return `its log devices were labelled for a mirror that is ${clustered ? 'not ' : ''}clustered`;
  // The group has the log, and reports to this node which copies are outdated.
  if (clustered && copies.current.length > 0 && (await isLogServed?.(uuid)) === true) return null;
  return copies.doubt();
}
