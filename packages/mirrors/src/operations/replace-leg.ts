import type { Connection } from '@dmlog/control';
import {
  hasLostWrites,
  type LiveDevice,
  legsIn,
  parseMirrorLine,
  parseMirrorStatus,
} from '@dmlog/device-mapper';
import { isLabelled } from '@dmlog/device-mapper/internal';
import { RECORD_LEGS_MAX } from '@dmlog/log/internal';
import { liveDeclaration } from '../checks/declared-legs.js';
import { shellQuote } from '../common/shell-line.js';
import { declaredNames, MIRRORS_DIRECTORY } from '../declarations/files.js';
import { probeDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { readMirror } from '../tables/live-table.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { namedLogs } from '../tables/named-logs.js';
import { changeLegs, type LegChange, type LegFlags } from './change-legs.js';
import { waitInSync } from './wait.js';

/** A replacement whose old leg works, or that has begun. Legs are named by `major:minor`. */
interface Replacement {
  readonly uuid: string;
  readonly leaving: string;
  readonly added: string;
  /** The old leg has died, or lacks data. */
  readonly isUseless: boolean;
}

/**
 * {@link changeLegs}, but an old leg that works stays until its replacement has all data. It gets every
 * write meanwhile, and a sector that another leg cannot read is taken from it. A repeated call continues.
 */
export async function changeLegsInSteps(
  name: string,
  change: LegChange,
  flags: LegFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const { old, new: next } = change;
  const replacement =
    old === undefined || next === undefined || !flags.wait
      ? null
      : await findReplacement(name, { old, next }, connect, environment).catch(() => null);
  if (replacement === null || old === undefined || next === undefined)
    return changeLegs(name, change, flags, connect, environment);
  const { uuid, leaving, added } = replacement;
  await requireNotLvm(name, 'replace', environment);
  if (replacement.isUseless) {
    const code = await changeLegs(name, { old }, flags, connect, environment);
    return flags.dryRun === true ? code : waitInSync(connect(), [uuid], { ...flags, added }, environment);
  }
  // Repeated too: the earlier command may have ended before it declared the new leg.
  const code = await changeLegs(name, { new: next }, { ...flags, wait: false }, connect, environment);
  if (flags.dryRun === true) {
    environment.out(
      `# then, when ${next} has all data: dmlogctl leg remove ${shellQuote(name)} ${shellQuote(old)}\n`,
    );
    return code;
  }
  environment.out(
    `${name}: ${old} stays until ${next} has all data. If this command ends earlier, repeat it\n`,
  );
  await waitInSync(connect(), [uuid], { ...flags, leaving, added }, environment);
  // Only a declaration names a leg that was dropped meanwhile. Without one the whole change forgets that leg.
  const { legs } = await liveDeclaration(name, environment);
  const declared = await declaredNames(environment.mirrorsDirectory ?? MIRRORS_DIRECTORY);
  const isNamed = legs.includes(leaving) || declared.includes(name);
  return changeLegs(name, isNamed ? { old } : change, flags, connect, environment);
}

/** Null: the old leg is of no use to the copy, or the mirror would have too many legs, or too few. */
async function findReplacement(
  name: string,
  { old, next }: { readonly old: string; readonly next: string },
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<Replacement | null> {
  const [device, { number: added }, { status }, live] = await Promise.all([
    probeDevice(old, environment).catch(() => null),
    probeDevice(next, environment),
    connect().status(),
    readMirror(name, environment),
  ]);
  const log = (await namedLogs(status.logs, [name], environment.dmsetup)).find(
    ({ state }) => state === 'live',
  );
  const legs = log?.legs ?? [];
  const present = legs.filter(({ state }) => state !== 'missing');
  // A leg of a labelled mirror may be given by its name in the status, or by its id.
  const line = parseMirrorLine(live.lines[0] ?? '');
  const isByName = device === null && line !== null && isLabelled(line.log);
  const leg = present.find((leg) =>
    isByName ? [leg.name, leg.identity].includes(old) : leg.deviceNumber === device?.number,
  );
  const leaving = leg?.deviceNumber ?? null;
  if (log === undefined || leaving === null || leaving === added) return null;
  if (log.deviceFaults?.some(({ device }) => device === leaving) === true) return null;
  const hasBegun = present.some(({ deviceNumber }) => deviceNumber === added);
  const isPossible = hasBegun ? present.length > 2 : present.length > 1 && legs.length < RECORD_LEGS_MAX;
  const isUseless = leg?.state !== 'complete' || !(await works(leaving, live, environment));
  return isPossible && (hasBegun || !isUseless) ? { uuid: log.uuid, leaving, added, isUseless } : null;
}

/** Without failover a dead leg stays in the table, and complete on record. The copy would wait for it. */
async function works(
  deviceNumber: string,
  { name, lines: [line = ''] }: LiveDevice,
  { dmsetup, isLegReadable }: MirrorEnvironment,
): Promise<boolean> {
  const letters = parseMirrorStatus(await dmsetup(['status', '--noflush', name]))?.legs ?? [];
  if (letters.some((leg) => leg.device === deviceNumber && hasLostWrites(leg))) return false;
  const leg = legsIn(line).find(({ device }) => device === deviceNumber);
  return leg === undefined || (await isLegReadable?.(leg)) !== false;
}
