/**
 * A leg that is in use while its mirror is down (mounted, or held by LVM, md or dm-crypt) is written without
 * the log. The start that finds this makes sure that no later start trusts the log.
 */

import { hostname } from 'node:os';
import { errorText, readTextFile, removeFile, sleep, writeWhole } from '@dmlog/base';
import { currentBoot } from '@dmlog/block-device/internal';
import { matchOf, recordAfterBareUse } from '@dmlog/legs';
import { isComplete } from '@dmlog/log/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import { MIRRORS_DIRECTORY } from '../declarations/files.js';
import { type ProbedDevice, probeLeg } from '../devices/block-device.js';
import type { ImageSource } from '../devices/image-source.js';
import { addFindings, clearFindings, type FindingsBlock, readFindings } from '../devices/log-findings.js';
import { distrustLog } from '../devices/log-head.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { hasMirror, linesOf } from '../tables/live-table.js';
import { clusteredUuid } from '../tables/log-group.js';
import { type MirrorRecords, recordFaultOf, recordOn } from './known-legs.js';
import { contentOn, signaturesOf } from './leg-comparison.js';

/** Programs that probe a device claim it for a moment, dmlogctl among them. */
const REPROBE_MS = 300;

/** A mirror that is about to be started. */
export interface Start extends MirrorRecords {
  readonly name: string;
  /** The log's uuid, if the operator has chosen it. */
  readonly uuid?: string | undefined;
  /** In the order in which they were named; null: missing. */
  readonly legs: readonly (ProbedDevice | null)[];
  readonly log: ProbedDevice | null;
  /** The mirror is configured with a log device, which may be missing. */
  readonly hasLog: boolean;
  readonly isClustered: boolean;
  /** A declaration names the legs. Otherwise they were typed, and only the log shows that they are legs. */
  readonly isDeclared: boolean;
  readonly isDryRun: boolean;
}

/** An entry of the file `<mirror>.bare-legs`, which has one in JSON on each line. */
interface BareLeg {
  /** The path that named the leg. */
  readonly word: string;
  readonly identity: string | null;
  /** For the operator: what was found, and when. */
  readonly finding: string;
}

const fileOf = (name: string, { mirrorsDirectory = MIRRORS_DIRECTORY }: MirrorEnvironment): string =>
  `${mirrorsDirectory}/${name}.bare-legs`;

const useOf = ({ path, holders }: ProbedDevice): string =>
  `${path} is in use ${holders.length > 0 ? `by ${holders.join(', ')}` : 'as a mounted file system, swap or through a partition'}`;

/**
 * Refuses a start if one of the mirror's legs is in use by something else, and records that for the next
 * start. Devices that were never legs of this mirror are left to the other checks.
 *
 * @throws CommandFailure
 */
export async function refuseBareLegs(start: Start, environment: MirrorEnvironment): Promise<void> {
  // The mirror is up under another name.
  if ((start.log?.holders.length ?? 0) > 0) return;
  const bare: ProbedDevice[] = [];
  for (const leg of start.legs)
    if (leg !== null && isLegOf(start, leg) && (await isBare(leg, environment))) bare.push(leg);
  if (bare.length === 0) return;
  const found = `${start.name} was not started: its leg ${bare.map(useOf).join(', and ')}, and may be written without the mirror`;
  const then = start.isDryRun
    ? 'Free it'
    : await distrust(start, bare, environment).catch(
        (cause: Error) =>
          `THAT COULD NOT BE RECORDED (${cause.message}), so the next start would assume that the legs are equal. ${chooseLegAdvice(start)}`,
      );
  throw new CommandFailure(ExitCode.SYSTEM, `${found}. ${then}`);
}

function isLegOf({ known, isDeclared }: Start, { leg }: ProbedDevice): boolean {
  return isDeclared || (known !== null && leg !== undefined && matchOf(known, leg, currentBoot()) !== 'none');
}

async function isBare(leg: ProbedDevice, environment: MirrorEnvironment): Promise<boolean> {
  for (const holder of leg.holders) {
    // No lines: its table is just being loaded. Null: md or bcache.
    const lines = await linesOf(holder, environment);
    if (lines === null || (lines.length > 0 && !hasMirror(lines))) return true;
  }
  if (leg.holders.length > 0 || leg.isClaimed !== true) return false;
  await sleep(REPROBE_MS);
  return (await probeLeg(leg.number, environment)).isClaimed === true;
}

/** Makes sure that the next start does not trust the log. Returns what the operator has to do. */
async function distrust(
  start: Start,
  bare: readonly ProbedDevice[],
  environment: MirrorEnvironment,
): Promise<string> {
  const { record, log, legs, saved, isClustered, hasLog } = start;
  const wins = `Free it, and start the mirror again: ${bare[0]?.path} is then copied in full to the other legs`;
  const hasNoLog = !hasLog || (log !== null && !contentOn(log).isLog);
  // Such a start copies the first leg to the others anyway.
  if (hasNoLog && !isClustered && saved === null && bare.every((leg) => leg === legs[0])) return wins;
  // The image of a clustered mirror that is up elsewhere belongs to the node that writes it.
  const isLogFree =
    !isClustered || (await environment.isLogServed?.(start.uuid ?? clusteredUuid(start.name))) === false;
  // Also if no node serves the log: a clusterd that is just restarting would write over the image again.
  const obstacle = isClustered ? await recordOnLogDevice(start, bare, environment) : null;
  if (record === null || log === null || !isLogFree) {
    if (isClustered && obstacle === null)
      return `No node starts it until a leg is chosen. ${chooseLegAdvice(start)}`;
    await recordInFile(start, bare, environment);
    if (obstacle === null) return chooseLegAdvice(start);
    return `The other nodes do not know of this, because ${obstacle}. Only this node refuses to start it, so choose a leg here. ${chooseLegAdvice(start)}`;
  }
  // In a cluster no leg wins: another node could start to copy from it while it is still in use here.
  const identities = isClustered ? [] : bare.map(({ leg }) => leg?.identity ?? null);
  const next = recordAfterBareUse(record, identities, Math.floor(Date.now() / 1000));
  await (environment.distrustLog ?? distrustLog)(log.number, next);
  if (next.devices.some(isComplete)) return wins;
  // The log device refuses the next start. The file only adds the reason, and / may be read-only. In a
  // cluster it would outlast a choice that is made on another node.
  if (!isClustered) await recordInFile(start, bare, environment).catch(() => {});
  return chooseLegAdvice(start);
}

/** Writes the findings behind the image. Returns why that cannot be done, or null. */
async function recordOnLogDevice(
  start: Start,
  bare: readonly ProbedDevice[],
  environment: MirrorEnvironment,
): Promise<string | null> {
  const { log, hasLog } = start;
  if (!hasLog) return 'the log is in memory';
  if (log === null || typeof log.content !== 'object') return 'the log device is missing or cannot be read';
  const [foreign] = signaturesOf(log);
  if (foreign !== undefined) return `the log device ${log.path} holds ${foreign.what}`;
  const findings = bare.map((leg) => findingOf(start, leg, ` on ${hostname()}`));
  return withLog(log, true, environment, (device) => addFindings(device, findings)).then(
    () => null,
    (error: unknown) => `the log device ${log.path} cannot be updated (${errorText(error)})`,
  );
}

async function withLog<Result>(
  { number }: ProbedDevice,
  writable: boolean,
  { openLogDevice }: MirrorEnvironment,
  use: (device: ImageSource) => Promise<Result>,
): Promise<Result> {
  if (openLogDevice === undefined) throw new Error('log devices cannot be opened');
  const device = await openLogDevice(number, { writable });
  return use(device).finally(() => device.close());
}

function findingOf({ known }: Start, leg: ProbedDevice, where = ''): string {
  const stale = (known?.devices ?? [])
    .filter(({ staleSince }) => staleSince !== null)
    .map(({ name }) => name);
  const then = stale.length === 0 ? '' : `, while the log called ${stale.join(' and ')} stale,`;
  return `${useOf(leg).replace(' is in ', ' was in ')}${where}${then} at ${new Date().toISOString()}`;
}

async function recordInFile(start: Start, bare: readonly ProbedDevice[], environment: MirrorEnvironment) {
  const { name } = start;
  const before = await bareLegsOf(name, environment);
  const added = bare
    .filter((leg) => !before.some((entry) => isEntryOf(entry, leg)))
    .map((leg) => ({
      word: leg.path,
      identity: leg.leg?.identity ?? null,
      finding: findingOf(start, leg),
    }));
  const text = [...before, ...added].map((entry) => `${JSON.stringify(entry)}\n`).join('');
  if (added.length > 0) await writeWhole(fileOf(name, environment), text);
}

const isEntryOf = ({ word, identity }: BareLeg, device: ProbedDevice): boolean =>
  word === device.path || (identity !== null && identity === device.leg?.identity);

/** Advice on how to choose the leg that has the right data. */
export function chooseLegAdvice({
  name,
  isClustered,
  isDeclared,
}: Pick<Start, 'name' | 'isClustered' | 'isDeclared'>): string {
  const command = isDeclared
    ? `dmlogctl up ${name} --from <leg>`
    : `dmlogctl mirror create ${name} … --sync sync, with that leg first`;
  return `dmlog cannot know which leg is right. Save what you need from each (mount -o ro), and free them${isClustered ? '; take the mirror down on all nodes' : ''}. Then have one leg copied over the others: ${command}`;
}

/** The legs that earlier starts found in use, until the operator chooses a leg. @throws CommandFailure */
export async function bareLegsOf(name: string, environment: MirrorEnvironment): Promise<BareLeg[]> {
  const path = fileOf(name, environment);
  try {
    const text = readTextFile(path, { kind: 'a list of legs' });
    const entries = text.split('\n').flatMap((line): BareLeg[] => (line === '' ? [] : [JSON.parse(line)]));
    if (entries.every(({ word, finding }) => typeof word === 'string' && typeof finding === 'string'))
      return entries;
    throw new Error('an entry is incomplete');
  } catch (cause) {
    if (['ENOENT', 'ENAMETOOLONG'].includes((cause as NodeJS.ErrnoException).code ?? '')) return [];
    throw new CommandFailure(
      ExitCode.DATA,
      `${path} cannot be read (${(cause as Error).message}). It says that a leg of ${name} was written without the mirror: dmlogctl up ${name} --from <the right leg>`,
      { cause },
    );
  }
}

/** The findings that starts on any node have written behind the image, until the operator chooses a leg. */
export async function sharedFindingsOf(
  { log, isClustered }: Pick<Start, 'log' | 'isClustered'>,
  environment: MirrorEnvironment,
): Promise<FindingsBlock[]> {
  if (log === null || typeof log.content !== 'object' || environment.openLogDevice === undefined) return [];
  const blocks = await withLog(log, false, environment, readFindings);
  // Only starts of clustered mirrors write there. A bad sector behind the image need not stop any other mirror.
  return blocks.filter(({ isUnreadable }) => isClustered || !isUnreadable);
}

/**
 * @throws CommandFailure if an earlier start found one of these legs in use, and no leg was chosen since; or
 *   if the record that would show that is damaged.
 */
export async function requireChosenLeg(start: Start, environment: MirrorEnvironment): Promise<void> {
  const entries = await bareLegsOf(start.name, environment);
  // A missing leg may be the leg that an entry names.
  const its = entries.filter((entry) => start.legs.some((leg) => leg === null || isEntryOf(entry, leg)));
  const shared = (await sharedFindingsOf(start, environment)).flatMap(({ findings }) => findings);
  const all = [...its.map(({ finding }) => finding), ...shared];
  const fault = recordFaultOf(start.log, start.saved);
  if (fault !== null) all.push(fault);
  if (all.length === 0) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${start.name} was not started: its legs may differ, as ${all.join(', and ')}. ${chooseLegAdvice(start)}`,
  );
}

/**
 * Call it before the start that copies the chosen leg. clusterd may write the image only after that start, and
 * a power cut must not find the old image without the findings.
 */
export async function distrustUnservedLog(
  log: ProbedDevice,
  uuid: string,
  environment: MirrorEnvironment,
): Promise<void> {
  if ((await environment.isLogServed?.(uuid)) !== false) return;
  // Another node may have changed the record before it took the mirror down.
  const record = recordOn(await probeLeg(log.number, environment));
  if (record === null) return;
  const next = recordAfterBareUse(record, [], Math.floor(Date.now() / 1000));
  await (environment.distrustLog ?? distrustLog)(log.number, next);
}

/** Call it once a leg is being copied over the others: that settles the findings that were `seen` before. */
export const clearSharedFindings = (
  log: ProbedDevice,
  seen: readonly FindingsBlock[],
  environment: MirrorEnvironment,
): Promise<void> =>
  withLog(log, true, environment, (device) => clearFindings(device, seen)).catch((cause: unknown) => {
    const message = `the mirror is up, and its first leg is being copied, but ${log.path} still says that a leg was used without it (${errorText(cause)}): the next start is refused. Repair the log device, or replace it`;
    throw new CommandFailure(ExitCode.SYSTEM, message, { cause });
  });

/** Call it once a leg is being copied over the others. */
export async function clearBareLegs(name: string, environment: MirrorEnvironment): Promise<void> {
  if (await hasBareLegs(name, environment)) await removeFile(fileOf(name, environment));
}

export const hasBareLegs = (name: string, environment: MirrorEnvironment): Promise<boolean> =>
  bareLegsOf(name, environment).then(
    (entries) => entries.length > 0,
    () => true,
  );
