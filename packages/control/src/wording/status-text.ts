import type { ClusterStatus, DaemonStatus, LogStatus } from '../status/schema.js';
import { COLUMNS, type Column, nameOfRow } from './columns.js';
import { downTroubles, faultTroubles } from './faults.js';
import { formatRuns, formatTable, formatUptime, NONE, printable } from './format.js';
import type { Display } from './tables.js';
import { briefTable } from './tables.js';
import { fencingTroubles } from './troubles.js';

/** Scripts read these columns, so they must not change. */
const IN_A_PIPE: readonly Column[] = [
  COLUMNS.uuid,
  COLUMNS.luid,
  { title: 'NAME', cell: (row) => nameOfRow(row) ?? NONE },
  COLUMNS.type,
  COLUMNS.state,
  COLUMNS.size,
  COLUMNS.region,
  COLUMNS['in-sync'],
  COLUMNS.dirty,
  COLUMNS.recovering,
  COLUMNS['log-device'],
  { title: 'HEALTH', cell: COLUMNS['log-health'].cell },
];

/**
 * The output of `status` for the daemon `program`: a head line, a table of logs, and a paragraph for each
 * clustered log. Ends in a newline. On a terminal the table fits the width. In a pipe it has all columns.
 */
export function formatStatus(program: string, status: DaemonStatus, display: Display | null = null): string {
  const { transport } = status;
  const head = `${program} ${status.version}, pid ${status.pid}, up ${formatUptime(status.uptimeSeconds)}, transport ${transport.name}`;
  const troubles = [
    ...downTroubles(status.declaredMirrors),
    ...status.logs.flatMap((log) => faultTroubles(log)),
    ...fencingTroubles(status.logs),
  ].map(({ what, advice }) => `${what}\n  → ${advice}`);
  if (status.logs.length === 0) return `${[head, 'no logs', ...troubles].join('\n')}\n`;
  const rows = status.logs.map((log) => ({ log, progress: null, mirrors: [] }));
  const lines =
    display === null
      ? formatTable([
          IN_A_PIPE.map(({ title }) => title),
          ...rows.map((row) => IN_A_PIPE.map(({ cell }) => printable(cell(row)))),
        ])
      : briefTable(rows, display);
  const clusters = status.logs.flatMap((log) =>
    log.cluster === undefined ? [] : formatCluster(log, log.cluster),
  );
  return `${[head, ...lines, ...clusters, ...troubles].join('\n')}\n`;
}

function formatCluster(log: LogStatus, cluster: ClusterStatus): string[] {
  const { nodeId, ring, quorate, phase, writer, position, needReload } = cluster;
  const place =
    nodeId === null || ring === null
      ? 'this node is not in its group'
      : `node ${nodeId} in ring ${ring.nodeId}.${ring.seq}, ${quorate ? 'quorate' : 'WITHOUT QUORUM'}, ${phase}, mirror ${cluster.mirror}, writer ${writer ?? NONE}, position ${position}`;
  const doubts = [
    ...(cluster.refusal === null ? [] : [`refused: ${printable(cluster.refusal)}`]),
    ...(cluster.staleCount === 0 ? [] : [`${cluster.staleCount} regions in doubt`]),
    ...(cluster.givenUpCount === 0 ? [] : [`${cluster.givenUpCount} regions given up`]),
    ...(needReload.length === 0 ? [] : [`reload the tables of nodes ${needReload.join(', ')}`]),
  ];
  const members = formatTable([
    ['NODE', 'PRESENCE', 'MARKS', 'LEASES', 'BOOT', 'MARKED', 'RECOVERS'],
    ...cluster.members.map(({ nodeId: id, presence, marks, leases, bootId, markedRuns, leasedRuns }) => [
      ...[id, presence, marks, leases, bootId].map((cell) => printable(String(cell))),
      formatRuns(markedRuns, marks) || NONE,
      formatRuns(leasedRuns, leases) || NONE,
    ]),
  ]);
  return [
    '',
    `${printable(log.uuid)} ${log.luid}: ${[place, ...doubts].join('; ')}`,
    ...(cluster.members.length === 0 ? [] : members.map((line) => `  ${line}`)),
  ];
}
