import { runOnThread } from '@dmlog/base';
import type { ClusterConfig } from '../../config/schema.js';
import { askPacemaker } from './pacemaker.js';

/** Pacemaker gives a fence device 60 s by default, and may try a second one. */
const COMMAND_MS_MAX = 120_000;

/**
 * Resolves only when it is certain that the lost node cannot write any more. Otherwise it rejects, and says
 * why. `lostAtMs`: when this daemon learned of the loss, since 1970.
 */
export type ConfirmFenced = (lost: { readonly nodeId: number; readonly lostAtMs: number }) => Promise<void>;

const run = (program: string, args: readonly string[]): Promise<string> =>
  runOnThread(program, args, '', COMMAND_MS_MAX);

/** Whom the configuration has clusterd ask. Null: nobody. */
export function confirmationOf({ fencing, fenceCommand }: ClusterConfig): ConfirmFenced | null {
  if (fencing === 'pacemaker') return (lost) => askPacemaker(lost, run);
  if (fencing !== 'command' || fenceCommand === undefined) return null;
  return async ({ nodeId, lostAtMs }) => {
    await run(fenceCommand, [String(nodeId), String(Math.floor(lostAtMs / 1000))]);
  };
}
