import { isInnerUuid } from './direct-reads.js';
import { isNumber, parseDependencies, parseLines } from './lines.js';
import { asOldLog, formatMirrorLine, logDeviceOf, numbersIn, parseMirrorLine } from './mirror-line.js';
import { parseMirrorStatus } from './mirror-status.js';
import type { Dmsetup } from './run.js';

/**
 * `live`: a table can be reloaded. `waiting`: the device has an inactive table already. `busy`: it is
 * suspended, or has no table.
 */
export type DeviceState = 'live' | 'waiting' | 'busy';

/** A live device, with the table lines that would recreate it. */
export interface LiveDevice {
  readonly name: string;
  /**
   * All its lines. Logs name the devices in use by number, and have no `sync` or `nosync` ({@link asOldLog}).
   */
  readonly lines: readonly string[];
  /**
   * The lines with log devices named as when the table was made. Tools that keep the typed names load these.
   */
  readonly typedLines: readonly string[];
  readonly readOnly: boolean;
  readonly state: DeviceState;
}

/** A device cannot be loaded as it is, and was left alone; the message says why. */
export class TableError extends Error {
  override readonly name = 'TableError';
  readonly code = 'ERR_TABLE';
}

/**
 * Reads a device so that its table can be loaded again. `lines`: of its live table, where they are known from
 * a list of all devices.
 *
 * @throws TableError where no whole table can be made from dmsetup's output.
 */
export async function readDevice(run: Dmsetup, name: string, lines?: readonly string[]): Promise<LiveDevice> {
  const shown = lines ?? parseLines(await run(['table', name]));
  const secret = shown.find((line) => line.split(' ')[2] === 'crypt');
  if (secret !== undefined)
    throw new TableError(`${name} has an encrypted segment, whose key dmsetup table does not show`);
  const typedLines = shown.map(asOldLog);
  // "L--w": a live table, no inactive one, not suspended, writable.
  const attributes = (await run(['info', '-c', '--noheadings', '-o', 'attr', name])).trim();
  const state = /^L--/.test(attributes) ? 'live' : /^LI-/.test(attributes) ? 'waiting' : 'busy';
  return {
    name,
    lines: state === 'busy' ? typedLines : await withDevicesInUse(run, name, typedLines),
    typedLines,
    readOnly: attributes[3] === 'r',
    state,
  };
}

/**
 * The kernel lists the log device of a userspace log as it was typed when the table was made. That name may
 * lead to another device by now, which must not become the log. So the name is replaced by the number of the
 * device that the table holds open.
 */
async function withDevicesInUse(run: Dmsetup, name: string, lines: readonly string[]): Promise<string[]> {
  const isTyped = (line: string): boolean => {
    const device = typedLogDevice(line);
    return device !== null && !isNumber(device);
  };
  const count = lines.filter(isTyped).length;
  if (count === 0) return [...lines];
  const held = parseDependencies(await run(['deps', name]));
  const named = new Set(lines.flatMap(numbersIn));
  const others = held.filter((number) => !named.has(number));
  // Usually there is one log, and one device that no line names. Otherwise the daemon supplies the number,
  // through the kernel's status.
  const statuses = count === 1 && others.length === 1 ? null : parseLines(await run(['status', name]));
  return lines.map((line, i) => {
    if (!isTyped(line)) return line;
    const number = statuses === null ? others[0] : parseMirrorStatus(statuses[i] ?? '')?.log.device;
    if (number === undefined || number === null || !held.includes(number)) {
      throw new TableError(
        `cannot find out which device is the log ${typedLogDevice(line)} of ${name}: its table holds ${held.join(', ') || 'none'} (dmsetup deps), and its status names none of them`,
      );
    }
    return withLogDevice(line, number);
  });
}

function typedLogDevice(line: string): string | null {
  const mirror = parseMirrorLine(line);
  return mirror === null ? null : logDeviceOf(mirror.log);
}

/** The mirror's line with this log device. Its log must have one. */
export function withLogDevice(line: string, device: string): string {
  const mirror = parseMirrorLine(line);
  if (mirror === null) return line;
  return formatMirrorLine({ ...mirror, log: { ...mirror.log, args: [device, ...mirror.log.args.slice(1)] } });
}

/**
 * Whether a device with this device-mapper uuid belongs to LVM. LVM keeps legs and log in its own metadata, and
 * loads its own table at the next activation.
 */
export const isLvmUuid = (uuid = ''): boolean => uuid.startsWith('LVM-') && !isInnerUuid(uuid);

/** The device-mapper uuid of a device; empty if it has none. */
export async function mapperUuidOf(run: Dmsetup, name: string): Promise<string> {
  return (await run(['info', '-c', '--noheadings', '-o', 'uuid', name])).trim();
}
