import { SHELLS } from '@dmlog/device-mapper/internal';

const COMMAND_MS_MAX = 5000;

/** The ids of all nodes in corosync's configuration, running or not. Rejects if they are not all known. */
export async function listCorosyncNodes(): Promise<number[]> {
  return parseNodeList(
    await SHELLS.run('corosync-cmapctl', ['nodelist.node'], { timeoutMs: COMMAND_MS_MAX }),
  );
}

/** Reads `corosync-cmapctl nodelist.node`. Throws unless each node has an id. */
export function parseNodeList(text: string): number[] {
  const entries = new Set(text.match(/^nodelist\.node\.\d+\./gm));
  const ids = [...text.matchAll(/^nodelist\.node\.\d+\.nodeid \(u32\) = (\d+)$/gm)].map(([, id]) =>
    Number(id),
  );
  if (ids.length === 0 || ids.length < entries.size)
    throw new Error('the nodelist of corosync.conf does not give each node a nodeid');
  return ids;
}
