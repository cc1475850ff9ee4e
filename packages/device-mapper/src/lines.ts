/** A device and its lines, as `dmsetup table` or `dmsetup status` list them. */
export interface DeviceLines {
  /** As dmsetup prints and takes it: `my mirror`. The kernel and sysfs have {@link mangledName}. */
  readonly name: string;
  /** One for each segment, in order: `<start> <length> <target> <parameters>`. */
  readonly lines: readonly string[];
}

/**
 * Parses the output of `dmsetup table` or `status` for all devices: `name: <line>`, the name before each
 * line. Devices without a table are left out.
 */
export function parseDevices(listing: string): DeviceLines[] {
  const devices = new Map<string, string[]>();
  for (const text of listing.split('\n')) {
    const [, name, line] = /^(.*?): (\d+ \d+ \S.*)$/.exec(text) ?? [];
    if (name === undefined || line === undefined) continue;
    const lines = devices.get(name);
    if (lines === undefined) devices.set(name, parseLines(line));
    else lines.push(...parseLines(line));
  }
  return [...devices].map(([name, lines]) => ({ name, lines }));
}

/**
 * Parses the output of `dmsetup table <name>` or `status <name>` for one device: its lines without the name,
 * words one space apart.
 */
export function parseLines(text: string): string[] {
  return text
    .split('\n')
    .map((line) => line.trim().replace(/\s+/g, ' '))
    .filter((line) => line !== '');
}

const DEVICE_NUMBER = /^\d+:\d+$/;

/** `major:minor`, as the kernel names devices in tables. */
export const isNumber = (argument: string): boolean => DEVICE_NUMBER.test(argument);

/** The devices that a table holds open, from `dmsetup deps <name>`: `2 dependencies	: (254, 3) (8, 0)`. */
export function parseDependencies(text: string): string[] {
  return [...text.matchAll(/\((\d+), (\d+)\)/g)].map(([, major, minor]) => `${major}:${minor}`);
}

/**
 * A device's name as the kernel has it, which dmsetup takes, too: `my mirror` is `my\x20mirror`. A name that
 * is mangled already is returned unchanged.
 */
export function mangledName(typed: string): string {
  if (/\\x[0-9a-f]{2}/i.test(typed)) return typed;
  const escaped = (byte: number): string => `\\x${byte.toString(16).padStart(2, '0')}`;
  return [...Buffer.from(typed)]
    .map((byte) => {
      const character = String.fromCharCode(byte);
      return /[\w#+\-.:=@]/.test(character) ? character : escaped(byte);
    })
    .join('');
}
