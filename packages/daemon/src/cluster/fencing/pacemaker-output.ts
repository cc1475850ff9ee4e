/** Reads what the tools of corosync and Pacemaker print. */

/** One entry of the fencer's history. */
export interface FenceEvent {
  /** `reboot`, `off`, or `on`, which gives a node its disks back. */
  readonly action: string;
  /** `success`, `failed` or `pending`. */
  readonly status: string;
  /** Who asked: `pacemaker-controld.812`. */
  readonly client: string;
  /** NaN while it is pending. Pacemaker 2.1.5 rounds down to seconds. */
  readonly completedMs: number;
}

/** Reads `stonith_admin --history NODE --verbose --output-as xml`. */
export function parseFenceHistory(xml: string): FenceEvent[] {
  if (!/<status code="0"/.test(xml)) throw new Error(`stonith_admin printed no fencing history: ${xml}`);
  return [...xml.matchAll(/<fence_event\b(?:\s+[\w-]+="[^"]*")*/g)].map(([element]) => {
    const field = (name: string) => new RegExp(`\\s${name}="([^"]*)"`).exec(element)?.[1] ?? '';
    const status = field('status');
    // "2024-03-01 10:00:00Z", "2024-03-01 11:00:00.123456 +01:00"
    const completedMs = Date.parse(field('completed').replace(' ', 'T').replace(' ', ''));
    if (status === 'success' && Number.isNaN(completedMs))
      throw new Error(`stonith_admin printed a fencing without a readable time: ${element}`);
    return { action: field('action'), status, client: field('client'), completedMs };
  });
}

export interface CorosyncNode {
  /** Undefined where corosync.conf has none. */
  readonly name: string | undefined;
  readonly isMember: boolean;
}

/** Reads `corosync-cmapctl nodelist.node runtime.members`. */
export function parseCorosyncNode(text: string, nodeId: number): CorosyncNode {
  const values = new Map([...text.matchAll(/^(\S+) \(\w+\) = (.*)$/gm)].map((line) => [line[1], line[2]]));
  const entry = new RegExp(`^(nodelist\\.node\\.\\d+)\\.nodeid \\(u32\\) = ${nodeId}$`, 'm').exec(text)?.[1];
  return {
    name: entry === undefined ? undefined : values.get(`${entry}.name`),
    isMember: values.get(`runtime.members.${nodeId}.status`) === 'joined',
  };
}
