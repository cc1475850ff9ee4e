import { isInnerUuid } from './direct-reads.js';
import type { Dmsetup } from './run.js';

/**
 * Whether a device with this device-mapper uuid belongs to LVM. LVM keeps legs and log in its own metadata, and
 * loads its own table at the next activation.
 */
export const isLvmUuid = (uuid = ''): boolean => uuid.startsWith('LVM-') && !isInnerUuid(uuid);

/** The device-mapper uuid of a device; empty if it has none. */
export async function mapperUuidOf(run: Dmsetup, name: string): Promise<string> {
  return (await run(['info', '-c', '--noheadings', '-o', 'uuid', name])).trim();
}
