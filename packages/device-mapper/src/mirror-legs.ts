import { mapperUuidOf } from './device.js';
import { isLabelled } from './labelled.js';
import { formatMirrorLine, parseMirrorLine } from './mirror-line.js';
import type { Dmsetup } from './run.js';
import { loadAndResume } from './switch-table.js';

/** A leg as a table names it. */
export interface TableLeg {
  /** A path or `major:minor`. */
  readonly device: string;
  readonly offsetSectors: number;
}

/** The legs of a mirror's line, in its order; empty for another target's. */
export function legsIn(line: string): TableLeg[] {
  const [count = '0', ...args] = parseMirrorLine(line)?.rest ?? [];
  return Array.from({ length: Number(count) }, (_, i) => ({
    device: args[2 * i] as string,
    offsetSectors: Number(args[2 * i + 1]),
  }));
}

/**
 * The mirror's line with these legs instead of its own. If all legs are real, the line has `handle_errors`,
 * so the kernel holds writes that a leg fails. With a stand-in for a missing leg, every write would wait. So a
 * bare mirror then has no feature, and a labelled one adds `keep_log` (rule: a lone leg needs its log).
 */
export function withLegs(line: string, legs: readonly TableLeg[], holdsWrites: boolean): string {
  const mirror = parseMirrorLine(line);
  if (mirror === null) return line;
  const args = legs.flatMap(({ device, offsetSectors }) => [device, String(offsetSectors)]);
  const withStandIn = isLabelled(mirror.log) ? ['2', 'handle_errors', 'keep_log'] : [];
  const features = holdsWrites ? ['1', 'handle_errors'] : withStandIn;
  return formatMirrorLine({ ...mirror, rest: [String(legs.length), ...args, ...features] });
}

/** The uuid of a device that stands in for a missing leg begins with this. */
export const STAND_IN_UUID = 'DMLOG-missing-';

/** Makes the device of {@link makeStandIn}. */
export const standInCommand = (mirror: string, sectors: number): readonly string[] => [
  'create',
  standInOf(mirror),
  '--uuid',
  `${STAND_IN_UUID}${mirror}`,
  '--table',
  `0 ${sectors} error`,
];

/**
 * Makes a device that fails all I/O, to stand in for a missing leg: the kernel wants two legs. Reuses an
 * existing stand-in. Returns its number as the kernel lists it in tables. Call {@link dropStandIn} once a
 * table uses it.
 */
export async function makeStandIn(run: Dmsetup, mirror: string, sectors: number): Promise<string> {
  try {
    await run(standInCommand(mirror, sectors));
  } catch (error) {
    const name = standInOf(mirror);
    const lines = await run(['table', name]).catch(() => null);
    // A process has died while it made the device.
    if (lines?.trim() === '' && (await mapperUuidOf(run, name)).startsWith(STAND_IN_UUID)) {
      await loadAndResume(run, { name, readOnly: false }, [`0 ${sectors} error`]);
    } else if (!/^0 \d+ error/.test(lines ?? '')) throw error;
  }
  return standInNumber(run, mirror);
}

/** Rejects if the mirror has no stand-in. */
export async function standInNumber(run: Dmsetup, mirror: string): Promise<string> {
  return (
    await run(['info', '-c', '--noheadings', '--separator', ':', '-o', 'major,minor', standInOf(mirror)])
  ).trim();
}

/** Has the kernel remove the device as soon as no table has it any more. */
export async function dropStandIn(run: Dmsetup, mirror: string): Promise<void> {
  await run(['remove', '--deferred', standInOf(mirror)]);
}

/** The path of the device that stands in for the missing leg of a mirror. */
export const standInPath = (mirror: string): string => `/dev/mapper/${standInOf(mirror)}`;

const standInOf = (mirror: string): string => `${mirror}-missing`;
