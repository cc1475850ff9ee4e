/** Decides with which of the found devices a declared mirror may start, and which comes first. */

import { currentBoot } from '@dmlog/block-device/internal';
import { type LegMatch, matchOf } from '@dmlog/legs';
import { missingLegs } from '@dmlog/legs/internal';
import { isComplete } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { Declaration } from '../declarations/schema.js';
import { type ProbedDevice, probeLeg } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { allDevicesOf, type DeclaredDevices } from './declared-legs.js';
import { writeProtection } from './device-fit.js';
import { compareLeg, contentOn, hasLegIdOnly, haveSameSignature, signaturesOf } from './leg-comparison.js';

/** Treats a device as missing if it has a leg's id, but cannot be that leg. Warns on standard error. */
export async function withoutUnfitLegs(
  { name, legs: paths }: Declaration,
  found: DeclaredDevices,
  environment: MirrorEnvironment,
): Promise<DeclaredDevices> {
  const unfit = await unfitLegs(name, found, environment);
  for (const why of unfit.values()) environment.error(`dmlogctl: ${why}\n`);
  const legs = found.legs.map((leg) => (leg !== null && unfit.has(leg) ? null : leg));
  return {
    ...found,
    legs,
    missing: [...found.missing, ...paths.filter((_, i) => legs[i] !== found.legs[i])],
  };
}

async function unfitLegs(
  name: string,
  { legs, named, log, known }: DeclaredDevices,
  environment: MirrorEnvironment,
): Promise<Map<ProbedDevice, string>> {
  const unfit = new Map<ProbedDevice, string>();
  const there = legs.filter((leg) => leg !== null);
  if (known === null) return unfit;
  const isNamed = (leg: ProbedDevice): boolean => named.includes(leg);
  const reject = (device: ProbedDevice): void => {
    const path = isNamed(device) ? device.path : `${device.leg?.name} (${device.number})`;
    // Only its path shows that a disk without an id is a leg. Such a disk is copied in full, or refused.
    if (device.leg?.identity == null) return;
    unfit.set(
      device,
      `${path} has the id of a leg of ${name}, but not its data, and is left alone; to make it a leg: dmlogctl leg replace ${name} <old> <new>`,
    );
  };
  const complete = known.devices.filter(isComplete).map(({ identity }) => identity);
  const source = there.find(
    ({ leg, content }) => typeof content === 'object' && complete.includes(leg?.identity ?? ''),
  );
  for (const leg of there)
    if (
      source !== undefined &&
      typeof leg.content === 'object' &&
      (await hasLegIdOnly(source, leg, log, environment))
    )
      reject(leg);
  const left = there.filter((leg) => !unfit.has(leg));
  const reference = left.find(isNamed) ?? left[0];
  if (reference === undefined) return unfit;
  for (const leg of left.filter((other) => other !== reference)) {
    const comparison = await compareLeg(reference, leg, log, environment);
    const isForeign = comparison === 'other' || (comparison === 'unknown' && signaturesOf(leg).length > 0);
    if (comparison === 'reference-blank') reject(reference);
    else if (comparison === 'blank' || (isForeign && isNamed(reference) && !isNamed(leg))) reject(leg);
  }
  if (there.length === 1 && !isNamed(reference) && isZeros(reference)) reject(reference);
  // In the table it would count as complete again if it has missed no write.
  const missing = missingLegs(known).flatMap(({ identity }) => identity ?? []);
  for (const leg of there)
    if (leg.content === 'unreadable' && missing.includes(leg.leg?.identity ?? ''))
      unfit.set(leg, `${leg.path} was missing, and cannot be read`);
  for (const leg of there)
    if (leg.isReadOnly === true) unfit.set(leg, `${writeProtection(leg)}, and cannot be a leg of ${name}`);
  return unfit;
}

const isZeros = (device: ProbedDevice): boolean =>
  typeof device.content === 'object' &&
  contentOn(device).digest === undefined &&
  signaturesOf(device).length === 0;

/** Without a log every start copies the first leg. Says so if that is blank, and another leg has data. */
export function whyFirstIsBlank({ legs, log, known }: DeclaredDevices): string | null {
  const [first, ...others] = legs.filter((leg) => leg !== null);
  if (log !== null || known !== null || first === undefined || !isZeros(first)) return null;
  const used = others.find((leg) => contentOn(leg).digest !== undefined && signaturesOf(leg).length === 0);
  return used === undefined
    ? null
    : `${first.path} is blank, and would be copied over the data on ${used.path}`;
}

const MATCHES: readonly LegMatch[] = ['certain', 'by-name', 'none'];

/**
 * The legs that are there, with the best matches of the record first. If some leg is stale, the record of
 * stale legs decides instead. The nodes of a cluster have other names for a disk, and must agree on the
 * order.
 */
export function knownLegsFirst({ clustered }: Declaration, { legs, known }: DeclaredDevices): ProbedDevice[] {
  const there = legs.filter((leg) => leg !== null);
  if (known === null || clustered === true || known.devices.some(({ staleSince }) => staleSince !== null))
    return there;
  const rank = ({ leg }: ProbedDevice): number =>
    leg === undefined ? 0 : MATCHES.indexOf(matchOf(known, leg, currentBoot()));
  return there.sort((a, b) => rank(a) - rank(b));
}

/**
 * Explains why none of the devices may come first, if the log knows none of them. Disks without an id may all
 * have new names after a boot. They are accepted if all are there, and no copy of them has a recorded name.
 */
export async function whyNoLegIsKnown(
  { legs, known }: DeclaredDevices,
  environment: MirrorEnvironment,
): Promise<string | null> {
  const there = legs.filter((leg) => leg !== null);
  const [first] = there;
  if (known === null || known.devices.length === 0 || first === undefined) return null;
  if (there.some(({ leg }) => leg === undefined || matchOf(known, leg, currentBoot()) !== 'none'))
    return null;
  const why = `the log belongs to the legs ${known.devices.map(({ name }) => name).join(' and ')}, and does not know ${there.map(({ path }) => path).join(' or ')}`;
  if (there.length < legs.length) return why;
  for (const device of await allDevicesOf(environment)) {
    if (matchOf(known, device, currentBoot()) === 'none') continue;
    const namesake = await probeLeg(device.deviceNumber ?? '', environment).catch(() => null);
    if (namesake !== null && (signaturesOf(first).length === 0 || haveSameSignature(first, namesake)))
      return why;
  }
  return null;
}

/** The leg that `--from` names. @throws CommandFailure if the mirror cannot begin with it. */
export async function chosenSource(
  { name, log, logs, clustered }: Declaration,
  found: DeclaredDevices,
  path: string,
  environment: MirrorEnvironment,
): Promise<ProbedDevice> {
  const refusal = (why: string): CommandFailure =>
    new CommandFailure(ExitCode.USAGE, `${name} was not started: ${why}`);
  const { number, content } = await probeLeg(path, environment);
  const source = found.legs.find((leg) => leg?.number === number);
  if (source == null) {
    const legs = found.legs.flatMap((leg) => leg?.path ?? []);
    throw refusal(`${path} is not one of its available legs (${legs.join(', ') || 'none'})`);
  }
  if (content === 'unreadable') throw refusal(`${path} cannot be read`);
  if (clustered !== true) return source;
  if (found.missing.length > 0)
    throw refusal(`it is clustered, and ${found.missing.join(' and ')} is missing`);
  // Otherwise the other nodes take the order of the legs from the log device.
  if (
    source !== found.legs[0] &&
    ((log ?? logs) === undefined || found.legs.some((leg) => leg?.leg?.identity == null))
  )
    throw refusal(`all nodes must have ${path} first: put it first in the declaration on each of them`);
  return source;
}
