import { deviceTroubles, type LogStatus } from '@dmlog/control';
import { allTables, type Dmsetup } from '@dmlog/device-mapper';
import { devicesOf, mangledName, mirrorNameOf, uuidsOf } from '@dmlog/device-mapper/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';

/**
 * Finds logs by what the operator typed: uuid, luid, or mirror name. The daemon often lacks the name of a
 * core log's mirror; dmsetup is asked then.
 *
 * @throws CommandFailure if one of the arguments names no log.
 */
export async function namedLogs(
  logs: readonly LogStatus[],
  args: readonly string[],
  dmsetup: Dmsetup,
): Promise<LogStatus[]> {
  const found = new Set<LogStatus>();
  for (const argument of args) {
    const name = mangledName(argument);
    const isIt = ({ uuid, luid, dmName }: LogStatus): boolean =>
      uuid === argument || luid === argument || dmName === argument || dmName === name;
    let its = logs.filter(isIt);
    if (its.length === 0) {
      const all = logs.map(({ uuid }) => uuid);
      const device = devicesOf(all, await allTables(dmsetup)).find(
        (one) => mangledName(mirrorNameOf(one.name)) === name,
      );
      const uuids = uuidsOf(device?.lines ?? []);
      its = logs.filter(({ uuid }) => uuids.includes(uuid));
    }
    if (its.length === 0) {
      throw new CommandFailure(
        ExitCode.NO_INPUT,
        `no log has the uuid or name ${JSON.stringify(argument)}: see dmlogctl status`,
      );
    }
    for (const log of its) found.add(log);
  }
  return [...found];
}

/** The logs to wait for. An inactive table beside a live one may never be resumed. */
export const withoutInactive = (logs: readonly LogStatus[]): LogStatus[] =>
  logs.filter(
    ({ state, uuid }) =>
      state !== 'constructed' || !logs.some((log) => log.uuid === uuid && log.state === 'live'),
  );

export const nameOf = ({ dmName, uuid }: LogStatus): string => `${dmName ?? '?'} (${uuid})`;

/** The new table's RESUME would wait for a quorum, and meanwhile the mirror would not even be read. */
export function requireQuorum(log: LogStatus): void {
  if (log.cluster === undefined || log.cluster.quorate) return;
  throw new CommandFailure(
    ExitCode.NOT_DONE,
    `${nameOf(log)}: this node has no quorum, and a reload would block the mirror until quorum returns; nothing was reloaded, and writes keep waiting. Bring the other nodes back (corosync-quorumtool says which are missing), then try again`,
  );
}

/**
 * For commands that wait for a resync. The kernel's letters do not show a copy that has failed in the daemon.
 *
 * @throws CommandFailure if the resync of one of these logs has stopped.
 */
export function requireResyncs(logs: readonly LogStatus[]): void {
  const stopped = logs.flatMap((log) => deviceTroubles(log)).filter(({ code }) => code === 'copy-failed');
  if (stopped.length > 0)
    throw new CommandFailure(
      ExitCode.NOT_DONE,
      stopped.map(({ what, advice }) => `${what}; ${advice}`).join('\n'),
    );
}
