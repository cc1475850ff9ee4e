import type { Connection } from '@dmlog/control';
import { RECORD_LEGS_MAX } from '@dmlog/log/internal';
import { liveDeclaration } from '../checks/declared-legs.js';
import { shellQuote } from '../common/shell-line.js';
import { declaredNames, MIRRORS_DIRECTORY } from '../declarations/files.js';
import { probeDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { requireNotLvm } from '../tables/lvm-mirrors.js';
import { namedLogs } from '../tables/named-logs.js';
import { changeLegs, type LegChange, type LegFlags } from './change-legs.js';
import { waitInSync } from './wait.js';

/**
 * {@link changeLegs}, but an old leg that works stays until its replacement has all data. It gets every
 * write meanwhile, and a sector that another leg cannot read is taken from it.
 */
export async function changeLegsInSteps(
  name: string,
  change: LegChange,
  flags: LegFlags,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<number> {
  const { old, new: next } = change;
  const staying =
    old === undefined || next === undefined || !flags.wait
      ? null
      : await stayingLeg(name, { old, next }, connect, environment).catch(() => null);
  if (staying === null || old === undefined || next === undefined)
    return changeLegs(name, change, flags, connect, environment);
  await requireNotLvm(name, 'replace', environment);
  const added = await changeLegs(name, { new: next }, { ...flags, wait: false }, connect, environment);
  const removal = `dmlogctl leg remove ${shellQuote(name)} ${shellQuote(old)}`;
  if (flags.dryRun === true) {
    environment.out(`# then, when ${next} has all data: ${removal}\n`);
    return added;
  }
  environment.out(
    `${name}: ${old} stays until ${next} has all data. If this command ends earlier: dmlogctl wait ${shellQuote(name)}, then ${removal}\n`,
  );
  await waitInSync(connect(), [staying.uuid], { ...flags, leaving: staying.number }, environment);
  // Only a declaration names a leg that was dropped meanwhile. Without one the whole change forgets that leg.
  const { legs } = await liveDeclaration(name, environment);
  const declared = await declaredNames(environment.mirrorsDirectory ?? MIRRORS_DIRECTORY);
  const isNamed = legs.includes(staying.number) || declared.includes(name);
  return changeLegs(name, isNamed ? { old } : change, flags, connect, environment);
}

/** The old leg and its log. Null: it is of no use to the copy, or the mirror has no room for one more leg. */
async function stayingLeg(
  name: string,
  { old, next }: { readonly old: string; readonly next: string },
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<{ readonly uuid: string; readonly number: string } | null> {
  const [{ number }, added, { status }] = await Promise.all([
    probeDevice(old, environment),
    probeDevice(next, environment),
    connect().status(),
  ]);
  const log = (await namedLogs(status.logs, [name], environment.dmsetup)).find(
    ({ state }) => state === 'live',
  );
  const legs = log?.legs ?? [];
  const has = (device: string): boolean => legs.some(({ deviceNumber }) => deviceNumber === device);
  const isFaulty = log?.deviceFaults?.some(({ role }) => role === 'leg') === true;
  const isWhole = legs.every(({ state }) => state === 'complete') && !isFaulty;
  const mayStay = isWhole && has(number) && !has(added.number) && legs.length < RECORD_LEGS_MAX;
  return log !== undefined && mayStay ? { uuid: log.uuid, number } : null;
}
