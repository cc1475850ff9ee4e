import {
  acknowledgesWithout,
  type Dmsetup,
  parseLines,
  parseMirrorLine,
  parseMirrorStatus,
} from '@dmlog/device-mapper';

/**
 * Without `handle_errors` a failed fsync raises no event before the next write. Only the leg's letter shows
 * the failure.
 */
export function hidesFailures(table: readonly string[]): boolean {
  return table.map(parseMirrorLine).some((line) => line !== null && acknowledgesWithout(line));
}

/**
 * Whether the kernel says that a leg of this device has failed a write or a flush. Another process asks, as
 * the kernel needs this daemon for the answer.
 */
export async function hasFailedLeg(run: Dmsetup, deviceNumber: string): Promise<boolean> {
  const [major = '', minor = ''] = deviceNumber.split(':');
  const lines = parseLines(await run(['status', '--noflush', '--major', major, '--minor', minor]));
  return lines
    .flatMap((line) => parseMirrorStatus(line)?.legs ?? [])
    .some(({ health }) => health === 'D' || health === 'F');
}
