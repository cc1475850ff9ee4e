import { errorText, retryOn, SECTOR_BYTES } from '@dmlog/base';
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
import { hasLogCopies, logDeviceOf, mirrorNameOf, standInPath } from '@dmlog/device-mapper/internal';
import { inReadOrder } from '@dmlog/legs/internal';
import type { RecordedLeg } from '@dmlog/log';
import { isComplete, orderLegs, sourceFirst } from '@dmlog/log/internal';
import { type DeclaredDevices, findDeclared } from '../checks/declared-legs.js';
import { requireFit, requireRoom } from '../checks/device-fit.js';
import type { KnownLegs } from '../checks/known-legs.js';
import { requireEmpty } from '../checks/mirror-checks.js';
import { liveSectorBytes, requireNewLegsDistinct } from '../checks/new-legs.js';
import { CommandFailure, ExitCode, refusal } from '../common/failure.js';
import { shellQuote, switchLines } from '../common/shell-line.js';
import { parseBytes } from '../common/sizes.js';
import type { Declaration } from '../declarations/schema.js';
import type { ProbedDevice } from '../devices/block-device.js';
import { withHeldDisks } from '../devices/held-disks.js';
import { askSoundLegs } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { untilGrown } from '../tables/direct-reads.js';
import { nodeOfNumber } from '../tables/live-mirrors.js';
import { readMirror } from '../tables/live-table.js';
import { growShared } from './grow-shared.js';
import { type LegsPlan, type NamedLegs, planLegs } from './plan-legs.js';
import type { DeclaredFlags } from './up.js';

/** How long a change is planned again while the daemon drops, tests or takes back a leg. */
const REPLAN_MS_MAX = 5000;

/** The table has changed since the plan was made, but only within the declared legs. */
class OutdatedPlan extends CommandFailure {}

/** The daemon's test of a missing leg claims it for a moment. */
const isTransient = (error: unknown): boolean =>
  error instanceof OutdatedPlan || /reload ioctl.*resource busy/.test(errorText(error));

interface Adjusted {
  /** For the operator. */
  readonly changes: readonly string[];
  /** The declared paths of missing legs that the new log has forgotten. */
  readonly abandoned: readonly string[];
}

interface LegCommand extends NamedLegs {
  /** Runs under the table lock, just before a table with a core log is loaded. See {@link Adjusted.abandoned}. */
  readonly beforeCoreReload: (abandoned: readonly string[]) => Promise<void>;
}

const UNCHANGED: Adjusted = { changes: [], abandoned: [] };

/** Reloads a live mirror with the declared legs and length. */
export function adjustLive(
  declaration: Declaration,
  flags: Pick<DeclaredFlags, 'dryRun' | 'force'>,
  connect: () => Connection,
  environment: MirrorEnvironment,
  command: LegCommand | null = null,
): Promise<Adjusted> {
  const attempt = () => adjustOnce(declaration, flags, connect, environment, command);
  return retryOn(isTransient, attempt, REPLAN_MS_MAX, { signal: environment.signal });
}

async function adjustOnce(
  declaration: Declaration,
  flags: Pick<DeclaredFlags, 'dryRun' | 'force'>,
  connect: () => Connection,
  environment: MirrorEnvironment,
  command: LegCommand | null,
): Promise<Adjusted> {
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
  const plan = await planLegs(declaration, found, { live, command }, environment);
  const lengthSectors = lengthOf(declaration, Number(mirror.lengthSectors));
  const needsNewLog = plan.added.length > 0 || !(await canForget(plan.forgotten, mirror.log, connect));
  const copy = needsNewLog ? ', and the first leg is copied in full' : '';
  const wasExpected = found.known !== null && found.known.devices.length > plan.kept.length;
  const abandoned = needsNewLog && wasExpected ? plan.away : [];
  const changes = [
    ...plan.added.map(({ path }) => `${path} is now a leg, and gets a full resync`),
    ...plan.returned.map(({ path }) => `${path} is a leg again, and gets the writes that it missed`),
    ...plan.removed
      .map(({ device: number }) => nodeOfNumber(environment.sysfsRoot, number) ?? number)
      .filter((leg) => leg !== standInPath(name))
      .map((leg) => `${leg} is no longer a leg`),
    ...plan.forgotten.map((leg) => `${leg.name} is no longer expected back${copy}`),
    ...abandoned.map(
      (path) => `${path} does not return by itself any more. Once it works: dmlogctl leg add ${name} <disk>`,
    ),
    ...(lengthSectors === Number(mirror.lengthSectors)
      ? []
      : [`it has ${lengthSectors} sectors instead of ${mirror.lengthSectors}`]),
  ];
  if (changes.length === 0) return UNCHANGED;
  if (mirror.log.type?.startsWith('clustered') === true) {
    const growth = { name, mirror, found, sectors: lengthSectors, dryRun: flags.dryRun === true };
    const onlyGrows = changes.length === 1 && lengthSectors > Number(mirror.lengthSectors);
    if (onlyGrows && logDeviceOf(mirror.log) !== null)
      return { ...UNCHANGED, changes: await growShared(growth, connect, environment) };
    throw new CommandFailure(
      ExitCode.USAGE,
      `${name} is clustered, and must have the same legs on all nodes at any time: dmlogctl leg replace|add|remove changes them everywhere. For other changes take it down everywhere, change its declaration, and bring it up again; nothing was changed`,
    );
  }
  if (plan.kept.length + plan.added.length + plan.returned.length < 2)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      plan.removed.some(({ device }) => device === command?.removed?.number)
        ? `${name} would have only one working leg: replace ${plan.away.join(' or ') || 'the failed one'} first; nothing was changed`
        : `${name} has one leg: bring the other one back, or replace it; nothing was changed`,
    );
  // Nothing would record that such a leg is stale, and a start copies from the first declared one.
  if (command === null && abandoned.length > 0 && logDeviceOf(mirror.log) === null)
    throw refusal(
      `${name} would forget that ${abandoned.join(' and ')} is stale: take that out of the declaration first`,
      ExitCode.NOT_DONE,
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
    return UNCHANGED;
  }
  const forgetting: ChangeLines = async () => {
    const lines = await next();
    if (logDeviceOf(mirror.log) === null) await command?.beforeCoreReload(abandoned);
    for (const { identity } of needsNewLog ? [] : plan.forgotten)
      await connect().request('forgetLeg', { log: mirror.log.uuid, leg: identity });
    return lines;
  };
  await withLockedTables(environment, () =>
    withHeldDisks([...plan.added, ...plan.returned], () =>
      reloadIfUnchanged(device, forgetting, found, environment),
    ),
  );
  if (device.name !== name) await untilGrown(name, lengthSectors, environment);
  return { changes, abandoned };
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
  found: DeclaredDevices,
  { dmsetup, sysfsRoot }: MirrorEnvironment,
): Promise<void> {
  const now = await readDevice(dmsetup, name);
  if (now.state !== 'busy' && now.lines.join() !== lines.join()) {
    // A new plan would take out the leg that another command has just added.
    const isKnown = ({ device }: TableLeg): boolean =>
      found.legs.some((leg) => leg?.number === device) ||
      legsIn(lines[0] ?? '').some((leg) => leg.device === device) ||
      nodeOfNumber(sysfsRoot, device) === standInPath(mirrorNameOf(name));
    throw new (legsIn(now.lines[0] ?? '').every(isKnown) ? OutdatedPlan : CommandFailure)(
      ExitCode.NOT_DONE,
      `${name} was reloaded by something else in the meantime: see dmlogctl status, then try again; nothing was changed`,
    );
  }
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
