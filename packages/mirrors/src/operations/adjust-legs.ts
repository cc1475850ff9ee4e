import { SECTOR_BYTES } from '@dmlog/base';
import { currentBoot } from '@dmlog/block-device/internal';
import type { Connection } from '@dmlog/control';
import {
  type ChangeLines,
  formatMirrorLine,
  type LiveDevice,
  legsIn,
  parseLines,
  parseMirrorLine,
  parseMirrorStatus,
  readDevice,
  reloadDevice,
  type TableLeg,
  type TableLog,
  withLegs,
} from '@dmlog/device-mapper';
import { hasLogCopies, logDeviceOf, standInPath } from '@dmlog/device-mapper/internal';
import { inReadOrder } from '@dmlog/legs/internal';
import type { FoundLeg, RecordedLeg } from '@dmlog/log';
import { isComplete, orderLegs, sourceFirst } from '@dmlog/log/internal';
import { type DeclaredDevices, findDeclared } from '../checks/declared-legs.js';
import { requireFit, requireRoom } from '../checks/device-fit.js';
import type { KnownLegs } from '../checks/known-legs.js';
import { compareLeg, hasLegIdOnly } from '../checks/leg-comparison.js';
import { requireEmpty } from '../checks/mirror-checks.js';
import { liveSectorBytes, requireNewLegsDistinct } from '../checks/new-legs.js';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { shellQuote, switchLines } from '../common/shell-line.js';
import { parseBytes } from '../common/sizes.js';
import type { Declaration } from '../declarations/schema.js';
import { isKernelName } from '../declarations/schema.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import { askSoundLegs } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { untilGrown } from '../tables/direct-reads.js';
import { nodeOfNumber } from '../tables/live-mirrors.js';
import { readMirror } from '../tables/live-table.js';
import { growShared } from './grow-shared.js';
import type { DeclaredFlags } from './up.js';

/**
 * Reloads a live mirror with the declared legs and length. Returns what changed.
 *
 * @param typed names that the operator has just typed. They mean the devices that they lead to now.
 */
export async function adjustLive(
  declaration: Declaration,
  flags: Pick<DeclaredFlags, 'dryRun' | 'force'>,
  connect: () => Connection,
  environment: MirrorEnvironment,
  typed: readonly string[] = [],
): Promise<string[]> {
  const { name } = declaration;
  const device = await readMirror(name, environment);
  const mirror = device.lines.length === 1 ? parseMirrorLine(device.lines[0] as string) : null;
  if (mirror === null)
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} has several segments, which a declaration cannot describe`,
    );
  const found = await findDeclared(declaration, environment);
  requireSameLog(declaration, found, mirror.log);
  const live = legsIn(device.lines[0] as string);
  const plan = await planLegs(declaration, found, { live, typed }, environment);
  const lengthSectors = lengthOf(declaration, Number(mirror.lengthSectors));
  const needsNewLog = plan.added.length > 0 || !(await canForget(plan.forgotten, mirror.log, connect));
  const copy = needsNewLog ? ', and the first leg is copied in full' : '';
  const changes = [
    ...plan.added.map(({ path }) => `${path} is now a leg, and gets a full resync`),
    ...plan.returned.map(({ path }) => `${path} is a leg again, and gets the writes that it missed`),
    ...plan.removed
      .map(({ device: number }) => nodeOfNumber(environment.sysfsRoot, number) ?? number)
      .filter((leg) => leg !== standInPath(name))
      .map((leg) => `${leg} is no longer a leg`),
    ...plan.forgotten.map((leg) => `${leg.name} is no longer expected back${copy}`),
    ...(lengthSectors === Number(mirror.lengthSectors)
      ? []
      : [`it has ${lengthSectors} sectors instead of ${mirror.lengthSectors}`]),
  ];
  if (changes.length === 0) return [];
  if (mirror.log.type?.startsWith('clustered') === true) {
    const growth = { name, mirror, found, sectors: lengthSectors, dryRun: flags.dryRun === true };
    const onlyGrows = changes.length === 1 && lengthSectors > Number(mirror.lengthSectors);
    if (onlyGrows && logDeviceOf(mirror.log) !== null) return growShared(growth, connect, environment);
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is clustered, and must have the same legs on all nodes at any time: dmlogctl leg replace|add|remove changes them everywhere. For other changes take it down everywhere, change its declaration, and bring it up again; nothing was changed`,
    );
  }
  if (plan.kept.length + plan.added.length + plan.returned.length < 2)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} has one leg: bring the other one back, or replace it; nothing was changed`,
    );
  const shape = { name, lengthSectors, sectorBytes: await liveSectorBytes(live, environment) };
  for (const leg of plan.returned) requireRoom(leg, shape);
  for (const leg of plan.added) requireFit(leg, shape);
  const staying = [...plan.kept.map((leg) => leg.found), ...(found.log === null ? [] : [found.log])];
  requireNewLegsDistinct([...plan.returned, ...plan.added], staying);
  if (flags.force !== true) for (const leg of plan.added) requireEmpty(leg, name);
  // A new leg needs a full resync, whatever the log has. A new log also forgets the missing legs.
  const args = needsNewLog ? [...mirror.log.args, 'sync'] : mirror.log.args;
  const line = formatMirrorLine({
    ...mirror,
    lengthSectors: String(lengthSectors),
    log: { ...mirror.log, args },
  });
  const dead = await deadLegs(plan.kept, environment);
  const next = async (): Promise<string[]> => {
    const isKept = (number: string): boolean => plan.kept.some(({ device }) => device === number);
    const sound = await askSoundLegs(connect, mirror.log.uuid);
    const sources = (await sourcesOf(device.name, sound, environment)).filter(isKept);
    const alive = sources.filter((number) => !dead.includes(number));
    if (alive.length === 0 && sources.length > 0) throw deadSources(name, sources, environment);
    return [withLegs(line, inOrder(name, plan, found.known, alive), true)];
  };
  if (flags.dryRun === true) {
    environment.out(switchLines(device, await next()));
    return [];
  }
  const forgetting: ChangeLines = async () => {
    const lines = await next();
    for (const { identity } of needsNewLog ? [] : plan.forgotten)
      await connect().request('forgetLeg', { log: mirror.log.uuid, leg: identity });
    return lines;
  };
  await withLockedTables(environment, () =>
    withHeldDisks([...plan.added, ...plan.returned], () =>
      reloadIfUnchanged(device, forgetting, environment),
    ),
  );
  if (device.name !== name) await untilGrown(name, lengthSectors, environment);
  return changes;
}

/** Whether the daemon can take these missing legs off its record. It knows them only by an identity of their own. */
async function canForget(
  legs: readonly RecordedLeg[],
  log: TableLog,
  connect: () => Connection,
): Promise<boolean> {
  if (legs.length === 0) return true;
  const { status } =
    (await connect()
      .status()
      .catch(() => null)) ?? {};
  const live = status?.logs.find(({ uuid, state }) => uuid === log.uuid && state === 'live');
  const isKnown = ({ identity }: RecordedLeg): boolean =>
    identity !== null && live?.legs?.filter((leg) => leg.identity === identity).length === 1;
  return status?.changesLegs === true && live?.logDevice != null && legs.every(isKnown);
}

/** @throws CommandFailure where the mirror has another table than the one that `next` was planned for. */
async function reloadIfUnchanged(
  { name, lines }: LiveDevice,
  next: ChangeLines,
  { dmsetup }: MirrorEnvironment,
): Promise<void> {
  const now = await readDevice(dmsetup, name);
  if (now.state !== 'busy' && now.lines.join() !== lines.join())
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `${name} was reloaded by something else in the meantime: see dmlogctl status, then try again; nothing was changed`,
    );
  if (await reloadDevice(dmsetup, now, next)) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name} is suspended, or has an inactive table (dmsetup info ${shellQuote(name)}): another command may be changing it; nothing was changed`,
  );
}

/**
 * @throws CommandFailure if the declaration describes another log. A reload could change that only with a
 *   full resync.
 */
function requireSameLog(
  { name, log, logs, uuid, regionSize }: Declaration,
  found: DeclaredDevices,
  live: TableLog,
): void {
  const device = logDeviceOf(live);
  const liveRegion = Number(live.args[device === null ? 0 : 1]) * SECTOR_BYTES;
  const isOther =
    ((log ?? logs) === undefined) !== (device === null) ||
    (found.log !== null && !hasLogCopies(live) && found.log.number !== device);
  const changed = [
    ...(isOther && found.saved?.failedLog === undefined ? ['log'] : []),
    ...(uuid === undefined || uuid === live.uuid ? [] : ['uuid']),
    ...(regionSize === undefined || parseBytes(regionSize, 'regionSize') === liveRegion
      ? []
      : ['regionSize']),
  ];
  if (changed.length === 0) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${name}: ${changed.join(' and ')} cannot change while the mirror is up. Nothing was changed; unmount it, then: dmlogctl down ${name} && dmlogctl up ${name}`,
  );
}

function lengthOf({ name, size }: Declaration, liveSectors: number): number {
  const wanted = size === undefined ? liveSectors : Math.floor(parseBytes(size, 'size') / SECTOR_BYTES);
  if (wanted >= liveSectors) return wanted;
  throw new CommandFailure(
    ExitCode.USAGE,
    `${name} has ${liveSectors} sectors, and ${wanted} are declared: the data beyond that would be cut off; nothing was changed`,
  );
}

interface LegsPlan {
  readonly kept: readonly (TableLeg & { readonly found: ProbedDevice })[];
  readonly added: readonly ProbedDevice[];
  /** Legs that come back. The log has the regions that they lack, and they hold the rest. */
  readonly returned: readonly ProbedDevice[];
  readonly removed: readonly TableLeg[];
  /** Missing legs that are not declared any more. */
  readonly forgotten: readonly RecordedLeg[];
}

async function planLegs(
  { name, legs: paths }: Declaration,
  found: DeclaredDevices,
  { live, typed }: { readonly live: readonly TableLeg[]; readonly typed: readonly string[] },
  environment: MirrorEnvironment,
): Promise<LegsPlan> {
  const wanted = paths.flatMap((path, i) => {
    const [named, known] = [found.named[i], found.legs[i]];
    // If the path may change at each boot, the disk with the recorded id is used, wherever it is.
    const isByRecord = isKernelName(path) && !typed.includes(path) && known?.leg?.identity != null;
    return (isByRecord ? known : (named ?? known)) ?? [];
  });
  const isLive = ({ number }: ProbedDevice): boolean => live.some(({ device }) => device === number);
  const source = live.flatMap(({ device }) => wanted.find(({ number }) => number === device) ?? [])[0];
  // An id alone does not show that a disk has what the log calls clean.
  const returned: ProbedDevice[] = [];
  for (const device of wanted) {
    if (isLive(device) || source === undefined || device.leg === undefined || !knows(found.known, device.leg))
      continue;
    const isCopy = (await compareLeg(source, device, found.log, environment)) === 'copy';
    if (isCopy && !(await hasLegIdOnly(source, device, found.log, environment))) returned.push(device);
  }
  // No disk is overwritten only because it has the id of a leg.
  const declared = wanted.filter((leg) => isLive(leg) || returned.includes(leg) || found.named.includes(leg));
  const kept = live.flatMap((leg) => {
    const its = declared.find(({ number }) => number === leg.device);
    return its === undefined ? [] : { ...leg, found: its };
  });
  const others = declared.filter((leg) => !isLive(leg));
  const added = others.filter((device) => !returned.includes(device));
  if (kept.length === 0) {
    const now = live.map(({ device }) => device).join(', ');
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} has the legs ${now}, and none of them is declared: there would be nothing to copy from; nothing was changed`,
    );
  }
  // A leg that is away keeps its place until another one is declared: the daemon takes it back.
  const isWaiting = others.length === 0 && declared.length < paths.length;
  const removed = isWaiting ? [] : live.filter(({ device }) => !kept.some((leg) => leg.device === device));
  const isWhole = kept.filter(({ found }) => found.leg?.isStandIn !== true).length === paths.length;
  const forgotten = isWhole ? (found.known?.devices.slice(found.known.inTable) ?? []) : [];
  return { kept, added, returned, removed, forgotten };
}

/**
 * Whether the log tracks what this very device lacks. A device without an id is known by its number, for one
 * boot. A new disk must never be mistaken for an old disk, because it would not get a full resync.
 */
function knows(record: KnownLegs | null, { identity, deviceNumber, sequence }: FoundLeg): boolean {
  if (record === null) return false;
  if (identity !== null) return record.legs.includes(identity);
  const isSame = (leg: FoundLeg): boolean =>
    leg.identity === null && leg.deviceNumber === deviceNumber && leg.sequence === sequence;
  return sequence !== null && record.boot === currentBoot() && record.devices.some(isSame);
}

/**
 * The legs that may come first, by number: those that are alive, and while regions are copied the one that
 * they are copied from.
 *
 * @param sound see `askSoundLegs`. A failed write puts its region out of sync, and these legs have it all the same.
 */
async function sourcesOf(
  name: string,
  sound: readonly string[],
  { dmsetup }: MirrorEnvironment,
): Promise<readonly string[]> {
  const [line = ''] = parseLines(await dmsetup(['status', '--noflush', name]));
  const status = parseMirrorStatus(line);
  if (status === null)
    throw new CommandFailure(ExitCode.SYSTEM, `the kernel does not report the state of the legs of ${name}`);
  const aliveOf = (legs: typeof status.legs): string[] =>
    legs.flatMap(({ device, health }) => (health === 'A' ? device : []));
  const known = aliveOf(status.legs).filter((device) => sound.includes(device));
  if (known.length > 0) return known;
  return aliveOf(status.inSync < status.regions ? status.legs.slice(0, 1) : status.legs);
}

/**
 * `major:minor` of these legs that fail a read. An idle mirror does not notice (rule: the survivor proves
 * that it works).
 */
async function deadLegs(legs: readonly TableLeg[], { isLegReadable }: MirrorEnvironment): Promise<string[]> {
  const readable = await Promise.all(legs.map((leg) => isLegReadable?.(leg)));
  return legs.flatMap(({ device }, at) => (readable[at] === false ? device : []));
}

function deadSources(
  name: string,
  dead: readonly string[],
  { sysfsRoot }: MirrorEnvironment,
): CommandFailure {
  const nodes = dead.map((number) => nodeOfNumber(sysfsRoot, number) ?? number);
  return new CommandFailure(
    ExitCode.NOT_DONE,
    `${nodes.join(' and ')} cannot be read, and ${name} would keep no other leg with all data; nothing was changed`,
  );
}

/**
 * A leg that has all data comes first, and stale legs follow it. @throws CommandFailure where none would be
 * left.
 */
function inOrder(
  name: string,
  { kept, added, returned }: LegsPlan,
  record: KnownLegs | null,
  sources: readonly string[],
): TableLeg[] {
  const able = kept.filter(({ device }) => sources.includes(device));
  const known = able.flatMap(({ found }) => found.leg ?? []);
  const { order } = orderLegs(known.length < able.length ? null : record, known, currentBoot());
  const first = order === null ? undefined : able[order[0] ?? 0];
  const ordered = sourceFirst(kept, (leg) => leg === first);
  if (ordered === null) {
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      `no leg that ${name} would keep has all data: wait until it is in sync (dmlogctl wait ${shellQuote(name)}), then try again; nothing was changed`,
    );
  }
  const legs = [...ordered, ...[...returned, ...added].map((found) => ({ ...placeOf(found), found }))];
  const complete = record?.devices.filter(isComplete).map(({ identity }) => identity);
  const hasAllData = ({ found }: (typeof legs)[number]): boolean =>
    kept.some((leg) => leg.found === found) && complete?.includes(found.leg?.identity ?? null) !== false;
  return inReadOrder(legs, ({ found }) => found.leg?.identity, hasAllData).map(
    ({ device, offsetSectors }) => ({
      device,
      offsetSectors,
    }),
  );
}

const placeOf = ({ number }: ProbedDevice): TableLeg => ({ device: number, offsetSectors: 0 });
