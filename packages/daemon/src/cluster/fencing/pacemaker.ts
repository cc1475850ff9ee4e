/**
 * Asks Pacemaker whether a lost node was fenced, and has it fenced if Pacemaker does not do that by itself
 * (docs/operating/pacemaker.md). Only corosync and the fencer are asked. Pacemaker's other daemons run as
 * `hacluster`, and clusterd's unit lacks the capability to open their shared memory.
 */
import { type FenceEvent, parseCorosyncNode, parseFenceHistory } from './pacemaker-output.js';

/**
 * A fencing counts if it ended at most this long before the loss. The fencer records the time when corosync
 * delivers the result, and corosync delivers nothing until it has dropped the dead node. So this covers only
 * rounding and a clusterd that learns of the loss later than the fencer. No node boots, writes and is lost
 * again so soon.
 */
const EARLY_MS_MAX = 3000;
/** Pacemaker gets this long to begin by itself, with its own delays, after the loss and after a failure. */
const HEAD_START_MS = 10_000;
/** A fencing stays pending for ever if the node that asked dies. The fencer merges equal requests. */
const PENDING_MS_MAX = 120_000;

type Run = (program: string, args: readonly string[]) => Promise<string>;

/**
 * Resolves when the lost boot of the node cannot write any more. Otherwise rejects with the reason, and may
 * be called again. `lostAtMs` is by this node's wall clock, and never earlier than the loss.
 */
export async function askPacemaker(
  lost: { readonly nodeId: number; readonly lostAtMs: number },
  run: Run,
): Promise<void> {
  const { nodeId, lostAtMs } = lost;
  // Slow commands must not use up the head start: another survivor may confirm the fencing meanwhile.
  const askedMs = Date.now();
  const keys = await run('corosync-cmapctl', ['nodelist.node', 'runtime.members']);
  const { name, isMember } = parseCorosyncNode(keys, nodeId);
  if (name === undefined)
    throw new Error(`node ${nodeId} has no name in corosync.conf: add the name that Pacemaker uses for it`);
  const history = await readHistory(name, run);
  if (isFenced(history, lostAtMs)) return;
  if (isMember)
    throw new Error(`${name} is back in the cluster, unfenced: bring the mirror up there, or fence it`);
  const reason = reasonToWait(history, lostAtMs, askedMs);
  if (reason !== undefined) throw new Error(`${name} is not fenced: ${reason}`);

  // The fencer does nothing if another survivor's request has succeeded within the tolerance.
  const toleranceSeconds = Math.floor((Date.now() - lostAtMs) / 1000);
  const flag = keepsNodesOff(history) ? '--fence' : '--reboot';
  await run('stonith_admin', [flag, name, '--tolerance', String(toleranceSeconds), '--tag', 'clusterd']);
  if (!isFenced(await readHistory(name, run), lostAtMs))
    throw new Error(`Pacemaker's history has no fencing of ${name} since its loss: check the nodes' clocks`);
}

async function readHistory(name: string, run: Run): Promise<FenceEvent[]> {
  return parseFenceHistory(
    await run('stonith_admin', ['--history', name, '--verbose', '--output-as', 'xml']),
  );
}

/** When the last of these ended. A time in the future is by another clock, and proves nothing. */
function lastMs(history: readonly FenceEvent[], status: string, actions = ['off', 'reboot']): number {
  const times = history
    .filter((event) => event.status === status && actions.includes(event.action))
    .map(({ completedMs }) => completedMs);
  return Math.max(...times.filter((ms) => ms <= Date.now()));
}

function isFenced(history: readonly FenceEvent[], lostAtMs: number): boolean {
  const fencedMs = lastMs(history, 'success');
  return fencedMs >= lostAtMs - EARLY_MS_MAX && fencedMs > lastMs(history, 'success', ['on']);
}

function reasonToWait(history: readonly FenceEvent[], lostAtMs: number, nowMs: number): string | undefined {
  if (history.some(({ status }) => status === 'pending') && nowMs < lostAtMs + PENDING_MS_MAX)
    return 'Pacemaker is fencing it';
  if (nowMs < lastMs(history, 'failed') + HEAD_START_MS) return 'the fencing failed; check the fence device';
  return nowMs < lostAtMs + HEAD_START_MS ? 'Pacemaker has not begun yet' : undefined;
}

/** The cluster's `stonith-action=off`, as far as Pacemaker's own attempts show it. */
function keepsNodesOff(history: readonly FenceEvent[]): boolean {
  return history.some(({ client, action }) => client.startsWith('pacemaker-controld') && action === 'off');
}
