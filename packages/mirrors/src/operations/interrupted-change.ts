import { parseLines, parseMirrorLine } from '@dmlog/device-mapper';
import { hasLogCopies } from '@dmlog/device-mapper/internal';
import { numberOrNull } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { withLockedTables } from '../environment/table-lock.js';
import { dropLogAnchor, hasUnusedLogAnchor } from '../log-copies/anchor.js';
import { readMirror } from '../tables/live-table.js';

/**
 * Clears the table that an interrupted command has loaded for a bare mirror, and the anchor that it has made for its
 * log devices. They hold the command's new devices, so its next run would find those in use. An inactive table without
 * such a device may be an operator's, and stays.
 *
 * @param paths the devices that the mirror is to have.
 */
export async function clearInterruptedChange(
  name: string,
  paths: readonly string[],
  environment: MirrorEnvironment,
): Promise<void> {
  const { dmsetup } = environment;
  const found = await readMirror(name, environment);
  if (found.state !== 'waiting' && !hasUnusedLogAnchor(name, environment)) return;
  const numbers = await Promise.all(paths.map(numberOrNull));
  // A running command or daemon resumes its table before it releases the lock.
  await withLockedTables(environment, async () => {
    const { name: device, state, lines } = await readMirror(name, environment);
    const loaded = state === 'waiting' ? parseLines(await dmsetup(['table', '--inactive', device])) : [];
    const live = wordsOf(lines);
    const hasNewDevice = wordsOf(loaded).some((word) => numbers.includes(word) && !live.includes(word));
    if (hasNewDevice || (namesLogAnchor(loaded) && !namesLogAnchor(lines))) await dmsetup(['clear', device]);
    await dropLogAnchor(name, environment);
  });
}

const wordsOf = (lines: readonly string[]): string[] => lines.flatMap((line) => line.split(' '));

function namesLogAnchor([line = '']: readonly string[]): boolean {
  const log = parseMirrorLine(line)?.log;
  return log !== undefined && hasLogCopies(log);
}
