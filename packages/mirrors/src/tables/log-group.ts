/** The group of a clustered mirror's log, as seen from a node that has not joined it. */

import { createHash } from 'node:crypto';
import { mangledName, SHELLS } from '@dmlog/device-mapper/internal';

const COROSYNC_MS_MAX = 10_000;

/**
 * Derives the uuid from the mirror's name alone, so it is the same on all nodes. Nodes find each other by the
 * uuid. With two uuids they would write the same disks unaware of each other. The group itself reports a
 * mismatch of size or region size.
 */
export function clusteredUuid(name: string): string {
  const hex = createHash('sha256')
    .update(`dmlog clustered mirror ${mangledName(name)}`)
    .digest('hex');
  return [hex.slice(0, 8), hex.slice(8, 12), hex.slice(12, 16), hex.slice(16, 20), hex.slice(20, 32)].join(
    '-',
  );
}

const outputOf = (program: string, ...args: string[]): Promise<string> =>
  SHELLS.run(program, args, { timeoutMs: COROSYNC_MS_MAX });

/** The name of this node's cluster. Empty: it has none, or corosync does not run. */
export async function clusterName(): Promise<string> {
  const output = await outputOf('corosync-cmapctl', '-g', 'totem.cluster_name').catch(() => '');
  return /^totem\.cluster_name \(str\) = (.*)$/m.exec(output)?.[1] ?? '';
}

/**
 * Whether some node serves the log of this uuid. Null: corosync does not know, for example without quorum.
 */
export async function isLogServed(uuid: string): Promise<boolean | null> {
  try {
    if (!/^Quorate:\s+Yes/m.test(await outputOf('corosync-quorumtool', '-s'))) return null;
    const groups = (await outputOf('corosync-cpgtool', '-n')).split('\n');
    // corosync prints the NUL that ends a name.
    return groups.some((line) => line.replace(/\\x00$/, '').trim() === groupNameOf(uuid));
  } catch {
    return null;
  }
}

const PREFIX = 'dmlog:';
/** CPG_MAX_NAME_LENGTH of corosync, less the final NUL. */
const GROUP_NAME_CHARACTERS_MAX = 127;

/** The name of a log's group: its uuid if that is a valid group name, else a digest of it. */
export function groupNameOf(uuid: string): string {
  const name = `${PREFIX}${uuid}`;
  if (name.length <= GROUP_NAME_CHARACTERS_MAX && /^[\x21-\x7e]+$/.test(name)) return name;
  return `${PREFIX}sha256:${createHash('sha256').update(uuid, 'latin1').digest('hex')}`;
}
