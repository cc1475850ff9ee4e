/**
 * The metrics that `daemonMetrics` takes from a daemon's status. To add one:
 *
 * 1. Add a field to `status/schema.ts` of `packages/control`. An older daemon does not send it, so make it
 *    optional or give it a default.
 * 2. Fill it in `admin/log-status.ts` (per log; counters are in `requests/served.ts`),
 *    `cluster/replicas/cluster-status.ts` (per clustered log) or `daemon.ts`.
 * 3. Name it in a table below, such as `LOG_GAUGES`, if it is of a log or the transport. Any other, or one with
 *    further labels, goes into `daemon-metrics.ts`.
 * 4. Give it a row in docs/reference/metrics.md.
 *
 * Skip the first two steps if the status has the value already.
 * A metric that the status need not show is added in `daemon-metrics.ts`, without the first three steps.
 */

import { SECTOR_BYTES } from '@dmlog/base';
import type { ClusterStatus, LogStatus } from '@dmlog/control';
import { missingCopiesOf, missingOf } from '@dmlog/control/internal';

type TransportTotal = readonly [field: string, name: string, help: string, factor: number];
export const TRANSPORT_TOTALS: readonly TransportTotal[] = [
  ['received', 'dmlog_transport_received_total', 'Requests handed to the daemon.', 1],
  ['sent', 'dmlog_transport_sent_total', 'Replies accepted by the socket.', 1],
  [
    'sendFailures',
    'dmlog_transport_send_failures_total',
    'Replies refused by the socket: the kernel repeats after 15 s.',
    1,
  ],
  ['foreign', 'dmlog_transport_foreign_total', 'Datagrams dropped because the kernel did not send them.', 1],
  ['oversized', 'dmlog_transport_oversized_total', 'Datagrams unusable before decoding.', 1],
  [
    'overruns',
    'dmlog_transport_overruns_total',
    'Receive buffer overruns: each is a lost request, which stalls its mirror for 2 s or fails a change of table.',
    1,
  ],
  ['handlerFaults', 'dmlog_transport_handler_faults_total', 'Requests dropped by a bug of the daemon.', 1],
  ['batches', 'dmlog_transport_batches_total', 'Wake-ups of the daemon for requests.', 1],
  ['pollIdleNs', 'dmlog_transport_poll_idle_seconds_total', 'Time spent polling in vain.', 1e-9],
  ['pollHits', 'dmlog_transport_poll_hits_total', 'Requests found by polling.', 1],
];

type LogMetric = readonly [name: string, help: string, read: (log: LogStatus) => number];
export const LOG_GAUGES: readonly LogMetric[] = [
  ['dmlog_log_regions', 'Regions of the log.', (log) => log.regionCount],
  [
    'dmlog_log_recovering',
    '1 while a region is being recovered.',
    (log) => (log.recovering === null ? 0 : 1),
  ],
  [
    'dmlog_log_lazy_regions',
    'Regions that the kernel has cleared and lazy clear keeps dirty: a mark of one of them costs no write.',
    (log) => log.lazyCount,
  ],
  ['dmlog_log_size_bytes', 'Size of the mirror.', (log) => log.targetSectors * SECTOR_BYTES],
  [
    'dmlog_log_healthy',
    '0 where the log device failed (status letter D or F).',
    (log) => (log.deviceStatus === 'D' || log.deviceStatus === 'F' ? 0 : 1),
  ],
  [
    'dmlog_log_direct_reads',
    '1 while reads go straight to the legs.',
    (log) => (log.reads?.path === 'direct' ? 1 : 0),
  ],
  [
    'dmlog_log_hot_bytes',
    'Size of the hot extents, whose writes go straight to the legs.',
    (log) => log.hot?.bytes ?? 0,
  ],
  [
    'dmlog_log_lost_sectors',
    'Sectors that a copy has skipped because no complete leg could read them, and that were not written since.',
    (log) => (log.lostBlocks ?? []).reduce((sum, { sectors }) => sum + sectors, 0),
  ],
  [
    'dmlog_log_needs_table',
    '1 where a leg may have lost writes, until another table has copied what is in doubt.',
    (log) => ((log.needsTable ?? 'reconnected') === 'reconnected' ? 0 : 1),
  ],
];

/** Without a sample while a node does not take part in a clustered log. */
export const REGION_GAUGES: readonly LogMetric[] = [
  ['dmlog_log_in_sync_regions', 'Regions in which all legs agree.', (log) => log.inSyncCount],
  [
    'dmlog_log_dirty_regions',
    'Regions that are not clean: a crash now has them resynced.',
    (log) => log.dirtyCount,
  ],
  [
    'dmlog_log_missing_legs',
    'Legs that the mirror goes on without. What they lack is among the dirty regions.',
    (log) => missingOf(log).length,
  ],
  [
    'dmlog_log_device_missing',
    '1 where the log device has failed, and the mirror goes on with its log in memory.',
    (log) => (log.failedLog === undefined ? 0 : 1),
  ],
  [
    'dmlog_log_copies_missing',
    'Log devices that are away or fail, of a mirror that has several.',
    (log) => missingCopiesOf(log).length,
  ],
];

type ClusterMetric = readonly [name: string, help: string, read: (cluster: ClusterStatus) => number];
export const CLUSTER_GAUGES: readonly ClusterMetric[] = [
  [
    'dmlog_cluster_operational',
    '0 where changes of a clustered log cannot be answered: no quorum, no group, or not caught up.',
    (cluster) => (cluster.quorate && cluster.phase === 'active' ? 1 : 0),
  ],
  [
    'dmlog_cluster_quorate',
    '1 while this node is in a ring with quorum.',
    (cluster) => (cluster.quorate ? 1 : 0),
  ],
  [
    'dmlog_cluster_join_seconds',
    'From asking to be let into the group to taking part, with the snapshot of the state; of the last time.',
    (cluster) => cluster.joinSeconds ?? 0,
  ],
  [
    'dmlog_cluster_snapshot_seconds',
    'From the announcement of a snapshot of the state for this node to its taking it over; of the last one, 0 before.',
    (cluster) => cluster.snapshotSeconds ?? 0,
  ],
  [
    'dmlog_cluster_checkpoint_seconds',
    'The former name of dmlog_cluster_snapshot_seconds.',
    (cluster) => cluster.snapshotSeconds ?? 0,
  ],
  [
    'dmlog_cluster_waiting_messages',
    'Messages that the group has not taken yet: a slow member.',
    (cluster) => cluster.waitingMessages,
  ],
];

/** Gauges of the replicated state, which a node has while it takes part. */
export const CLUSTER_STATE_GAUGES: readonly ClusterMetric[] = [
  [
    'dmlog_cluster_position',
    'Ordered messages applied since the log was founded.',
    (cluster) => cluster.position,
  ],
  [
    'dmlog_cluster_uncommitted_messages',
    'Ordered messages that would not survive the end of this node.',
    (cluster) => (cluster.committed === null ? 0 : Math.max(0, cluster.position - cluster.committed)),
  ],
  [
    'dmlog_cluster_nodes_live',
    'Nodes on which the mirror is live.',
    (cluster) => cluster.members.filter(({ presence }) => presence === 'live').length,
  ],
  [
    'dmlog_cluster_regions_in_doubt',
    'Regions that a dead node was writing, or that could not be recovered: resynced after a reload of all tables.',
    (cluster) => cluster.staleCount + cluster.givenUpCount,
  ],
  [
    'dmlog_cluster_nodes_to_reload',
    'Nodes whose tables have to be reloaded before that.',
    (cluster) => cluster.needReload.length,
  ],
  [
    'dmlog_cluster_nodes_unfenced',
    'Lost nodes for whose fencing recovery waits.',
    (cluster) => cluster.unfenced?.length ?? 0,
  ],
];

export const LOG_TOTALS: readonly LogMetric[] = [
  ['dmlog_log_requests_total', 'Requests of the kernel for the log.', (log) => log.requests],
  ['dmlog_log_writes_total', 'Writes to the log device.', (log) => log.writes],
  ['dmlog_log_written_bytes_total', 'Bytes written to the log device.', (log) => log.bytesWritten],
  [
    'dmlog_log_lazy_hits_total',
    'Marks of regions that lazy clear still kept dirty: none of them cost a write, or a message.',
    (log) => log.lazyHits,
  ],
  ['dmlog_log_leg_flushes_total', 'Flushes of the legs before clears.', (log) => log.legFlushes],
  [
    'dmlog_log_leg_flush_failures_total',
    'Flushes that failed: clears were held back.',
    (log) => log.legFlushFailures,
  ],
  [
    'dmlog_log_leg_failures_total',
    'Regions that the kernel could not write to, or copy to, every leg.',
    (log) => log.legFailures,
  ],
];
