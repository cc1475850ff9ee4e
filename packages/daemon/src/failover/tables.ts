/** Queries and reloads the legs of a mirror through dmsetup. */

import { type NamedLeg, type SurveyedLeg, subjectOf, surveyLine } from '@dmlog/block-device/internal';
import {
  allTables,
  type Dmsetup,
  type LiveDevice,
  legsIn,
  parseLines,
  parseMirrorLine,
  parseMirrorStatus,
  readDevice,
  reloadDevice,
  withLegs,
} from '@dmlog/device-mapper';
import { devicesOf, dropStandIn, makeStandIn, mirrorNameOf, withLogOn } from '@dmlog/device-mapper/internal';
import { missingLegs, type SeenLeg } from '@dmlog/legs/internal';
import type { RecordedLeg, RecordedLegs } from '@dmlog/log';
import { matchLegs, RECORD_LEGS_MAX, sourceFirst } from '@dmlog/log/internal';

/** The device whose table has the log of this uuid. */
export async function deviceOf(run: Dmsetup, uuid: string): Promise<LiveDevice | null> {
  const [device] = devicesOf(uuid, await allTables(run));
  return device === undefined ? null : readDevice(run, device.name, device.lines);
}

/**
 * Whether a process is resuming another table of this log. Until the live table is suspended, dmsetup shows the next
 * one nowhere, and a reload would undo it.
 */
export async function isBeingReplaced(
  run: Dmsetup,
  mirror: { readonly uuid: string; readonly hasWaitingTable?: boolean },
): Promise<boolean> {
  const device = await deviceOf(run, mirror.uuid);
  return mirror.hasWaitingTable === true && device?.state !== 'waiting';
}

/** The name and the legs of the mirror with this log. Runs no query that waits for a RESUME. */
export async function surveyTable(
  ask: Dmsetup,
  uuid: string,
  probe: (deviceNumber: string) => Promise<NamedLeg>,
): Promise<{ name: string; legs: SurveyedLeg[] } | null> {
  const [found] = devicesOf(uuid, await allTables(ask));
  if (found === undefined) return null;
  return { name: found.name, legs: await surveyLine(mirrorLineOf(found.lines, uuid), probe) };
}

/** Whether the device has an inactive table with a leg that the live table lacks. */
export async function waitsWithMissingLeg(
  run: Dmsetup,
  uuid: string,
  recorded: RecordedLegs,
  probe: (deviceNumber: string) => Promise<NamedLeg>,
): Promise<boolean> {
  const device = await deviceOf(run, uuid);
  if (device?.state !== 'waiting') return false;
  const lines = parseLines(await run(['table', '--inactive', device.name]));
  const { devices, boot } = subjectOf(await surveyLine(mirrorLineOf(lines, uuid), probe), recorded);
  const matched = matchLegs(recorded, devices, boot);
  return missingLegs(recorded).some((leg) => matched.includes(leg));
}

/** The legs of the live table with their health letters, in the table's order. */
export async function readLegHealth(
  run: Dmsetup,
  { name, lines }: LiveDevice,
  uuid: string,
): Promise<SeenLeg[]> {
  const index = lineOf(lines, uuid);
  const legs = legsIn(lines[index] ?? '');
  const status = parseLines(await run(['status', '--noflush', name]))[index] ?? '';
  const letters = parseMirrorStatus(status)?.legs ?? [];
  return legs.map(({ device }, i) => ({ deviceNumber: device, health: letters[i]?.health ?? 'A' }));
}

/** As {@link readLegHealth}, for the mirror with this log. Empty: there is no such mirror. */
export const findLegHealth = (run: Dmsetup, uuid: string): Promise<SeenLeg[]> => legHealthReader(run, uuid)();

/** A {@link findLegHealth} for one table that searches the device only once. */
export function legHealthReader(run: Dmsetup, uuid: string): () => Promise<SeenLeg[]> {
  let device: LiveDevice | null = null;
  return async () => {
    device ??= await deviceOf(run, uuid);
    return device === null ? [] : readLegHealth(run, device, uuid);
  };
}

/**
 * Gives the mirror a table with these legs. False if another process is changing the device.
 *
 * @param verify as in `reloadDevice`. It is needed for each leg that the live table does not hold.
 */
export async function reloadWithLegs(
  run: Dmsetup,
  device: LiveDevice,
  uuid: string,
  legs: readonly Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>[],
  verify?: () => Promise<void>,
): Promise<boolean> {
  if (device.state === 'busy') return false;
  const { lines } = device;
  const name = mirrorNameOf(device.name);
  const places = [...legs];
  const isAlone = legs.length === 1;
  if (isAlone) {
    const length = mirrorSectorsOf(lines, uuid);
    places.push({ deviceNumber: await makeStandIn(run, name, length), offsetSectors: 0 });
  }
  const change = (all: readonly string[]): string[] => linesWithLegs(all, uuid, places, !isAlone);
  const isDone = await reloadDevice(run, device, change, verify);
  if (isAlone) await dropStandIn(run, name);
  return isDone;
}

/**
 * Gives the mirror its table with the real leg `first` in front. Returns false like {@link reloadWithLegs}.
 */
export async function putFirst(
  run: Dmsetup,
  device: LiveDevice,
  uuid: string,
  first: number,
  probe: (deviceNumber: string) => Promise<NamedLeg>,
): Promise<boolean> {
  const legs = await realLegs(device, uuid, probe);
  const ordered = sourceFirst(legs, (_, i) => i === first);
  if (ordered === null) throw new Error(`the table has no leg ${first}`);
  return reloadWithLegs(run, device, uuid, ordered);
}

/** Gives the mirror its table with one more leg, in front. Returns false like {@link reloadWithLegs}. */
export async function putBack(
  run: Dmsetup,
  device: LiveDevice,
  uuid: string,
  first: Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>,
  probe: (deviceNumber: string) => Promise<NamedLeg>,
  verify: () => Promise<void>,
): Promise<boolean> {
  const legs = [first, ...(await realLegs(device, uuid, probe))].slice(0, RECORD_LEGS_MAX);
  return reloadWithLegs(run, device, uuid, legs, verify);
}

async function realLegs(
  { lines }: LiveDevice,
  uuid: string,
  probe: (deviceNumber: string) => Promise<NamedLeg>,
): Promise<SurveyedLeg[]> {
  const found = await surveyLine(mirrorLineOf(lines, uuid), probe);
  return found.filter(({ isStandIn }) => isStandIn !== true);
}

/** Which of a device's lines is the mirror with the log of this uuid; −1: none. */
const lineOf = (lines: readonly string[], uuid: string): number =>
  lines.findIndex((line) => parseMirrorLine(line)?.log.uuid === uuid);

export const mirrorLineOf = (lines: readonly string[], uuid: string): string =>
  lines[lineOf(lines, uuid)] ?? '';

/** The length of the mirror with the log of this uuid. One of the lines must have that log. */
export const mirrorSectorsOf = (lines: readonly string[], uuid: string): number =>
  Number(parseMirrorLine(mirrorLineOf(lines, uuid))?.lengthSectors);

/** A device's lines, after a change to the mirror with the log of this uuid. */
export const withMirrorLine = (
  lines: readonly string[],
  uuid: string,
  change: (line: string) => string,
): string[] => lines.map((line) => (parseMirrorLine(line)?.log.uuid === uuid ? change(line) : line));

/** A device's lines, with these legs for the mirror that has this log. `holdsWrites`: with `handle_errors`. */
export function linesWithLegs(
  lines: readonly string[],
  uuid: string,
  legs: readonly Pick<RecordedLeg, 'deviceNumber' | 'offsetSectors'>[],
  holdsWrites: boolean,
): string[] {
  const places = legs.map(({ deviceNumber, offsetSectors }) => ({
    device: deviceNumber as string,
    offsetSectors,
  }));
  return withMirrorLine(lines, uuid, (line) => withLegs(line, places, holdsWrites));
}

/** The device as it would be with this log in memory. No later table or daemon could open a failed log device. */
export function withLogInMemory(device: LiveDevice, uuid: string): LiveDevice {
  return { ...device, lines: withMirrorLine(device.lines, uuid, (line) => withLogOn(line, null)) };
}
