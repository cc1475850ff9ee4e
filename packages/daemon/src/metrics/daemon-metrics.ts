import { PerformanceObserver, performance } from 'node:perf_hooks';
import { getHeapStatistics } from 'node:v8';
import type { ClusterStatus, DaemonStatus, LogStatus } from '@dmlog/control';
import { knowsRegions } from '@dmlog/control/internal';
import type { DaemonAdmin } from '../admin/daemon-admin.js';
import type { LoopDelays } from '../base/loop-delays.js';
import { LATENCY_BOUNDS_SECONDS, requestTotals } from '../requests/statistics.js';
import { Metrics, type Sample } from './metrics.js';
import {
  CLUSTER_GAUGES,
  CLUSTER_STATE_GAUGES,
  LOG_GAUGES,
  LOG_TOTALS,
  REGION_GAUGES,
  TRANSPORT_TOTALS,
} from './tables.js';

const LOG_LABELS = ['uuid', 'luid', 'name', 'type'] as const;

/**
 * Metrics of a running daemon. Totals, logs and memory come from its status, requests and their times from
 * `operable`, if it has that.
 */
export function daemonMetrics(status: () => DaemonStatus, operable: DaemonAdmin | null = null): Metrics {
  const metrics = new Metrics();
  // All metrics of a scrape share one snapshot. The first metric takes it; the end of the scrape drops it.
  let snapshot: DaemonStatus | null = null;
  const take = (): DaemonStatus => {
    if (snapshot === null) {
      snapshot = status();
      setImmediate(() => {
        snapshot = null;
      });
    }
    return snapshot;
  };
  metrics.labelledGauge(
    'dmlog_build_info',
    'Always 1; the labels tell version and transport.',
    ['version', 'transport'],
    () => [{ labels: { version: take().version, transport: take().transport.name }, value: 1 }],
  );
  metrics.gauge(
    'dmlog_uptime_seconds',
    'Seconds since the daemon began to serve.',
    () => take().uptimeSeconds,
  );
  metrics.gauge(
    'dmlog_hand_over_gap_seconds',
    'Seconds in which nobody read requests while this daemon took over from another one; 0 where it did not.',
    () => (take().handOverGapMs ?? 0) / 1000,
  );
  metrics.gauge('dmlog_resident_memory_bytes', 'Resident memory of the daemon.', () =>
    process.memoryUsage.rss(),
  );
  processMetrics(metrics);
  if (operable !== null) requestMetrics(metrics, operable);
  for (const [field, name, help, factor] of TRANSPORT_TOTALS) {
    metrics.counter(name, help, () => number(take().transport[field]) * factor);
  }
  metrics.gauge('dmlog_logs', 'Dirty logs that are known, live or inactive.', () => take().logs.length);
  const samplesOf = (logs: readonly LogStatus[], read: (log: LogStatus) => number): readonly Sample[] =>
    logs.map((log) => ({
      labels: { uuid: log.uuid, luid: log.luid, name: log.dmName ?? '', type: log.type },
      value: read(log),
    }));
  const ofLogs = (read: (log: LogStatus) => number) => () => samplesOf(take().logs, read);
  for (const [name, help, read] of LOG_GAUGES) metrics.labelledGauge(name, help, LOG_LABELS, ofLogs(read));
  // Regions that a node does not know have no sample: 0 would be wrong.
  const known = (): readonly LogStatus[] => take().logs.filter(knowsRegions);
  for (const [name, help, read] of REGION_GAUGES)
    metrics.labelledGauge(name, help, LOG_LABELS, () => samplesOf(known(), read));
  const ofClusters = (logs: readonly LogStatus[], read: (cluster: ClusterStatus) => number) =>
    samplesOf(
      logs.filter(({ cluster }) => cluster !== undefined),
      ({ cluster }) => read(cluster as ClusterStatus),
    );
  for (const [name, help, read] of CLUSTER_GAUGES)
    metrics.labelledGauge(name, help, LOG_LABELS, () => ofClusters(take().logs, read));
  for (const [name, help, read] of CLUSTER_STATE_GAUGES)
    metrics.labelledGauge(name, help, LOG_LABELS, () => ofClusters(known(), read));
  for (const [name, help, read] of LOG_TOTALS) metrics.labelledCounter(name, help, LOG_LABELS, ofLogs(read));
  clusterDetails(metrics, take);
  legDetails(metrics, take);
  healthDetails(metrics, take);
  return metrics;
}

function processMetrics(metrics: Metrics): void {
  metrics.gauge('dmlog_heap_used_bytes', 'JavaScript heap in use.', () => process.memoryUsage().heapUsed);
  metrics.gauge(
    'dmlog_external_memory_bytes',
    'Memory of images and bitmaps outside of the heap.',
    () => process.memoryUsage().external,
  );
  // libuv keeps these anyway, so the daemon needs no timer.
  metrics.labelledCounter(
    'dmlog_event_loop_seconds_total',
    'Time that the event loop was active, and idle (waiting for events).',
    ['state'],
    () => {
      const { active, idle } = performance.eventLoopUtilization();
      return [
        { labels: { state: 'active' }, value: active / 1000 },
        { labels: { state: 'idle' }, value: idle / 1000 },
      ];
    },
  );
}

function requestMetrics(metrics: Metrics, operable: DaemonAdmin): void {
  metrics.labelledCounter(
    'dmlog_requests_total',
    'Requests by type and by what they were answered: ok, or an error (an unknown log is one).',
    ['type', 'result'],
    () =>
      requestTotals(operable).flatMap(({ type, requests, errors }) => [
        { labels: { type, result: 'ok' }, value: requests - errors },
        { labels: { type, result: 'error' }, value: errors },
      ]),
  );
  metrics.histogram(
    'dmlog_request_seconds',
    'From the request to its answer, inside the daemon: of all answers that waited for I/O or the cluster, and of a sample of the others.',
    LATENCY_BOUNDS_SECONDS,
    () =>
      requestTotals(operable).map(({ type, buckets, timedSeconds }) => ({
        labels: { type },
        buckets,
        sum: timedSeconds,
      })),
  );
  addLoopDelayMetric(metrics, operable.loopDelays);
  const { counters } = operable;
  metrics.counter('dmlog_malformed_total', 'Frames that were refused.', () => counters.malformed);
  metrics.counter(
    'dmlog_unknown_logs_total',
    'Requests of logs that were not known: the kernel reconnects to each.',
    () => counters.unknownLogs,
  );
  metrics.counter(
    'dmlog_repeated_requests_total',
    'Requests that the kernel repeated because they were not answered within its 15 s.',
    () => operable.observer.repeated,
  );
  metrics.counter(
    'dmlog_silent_total',
    'Requests left unanswered because no answer would be true: the kernel repeats them after 15 s.',
    () => counters.silent,
  );
}

function legDetails(metrics: Metrics, take: () => DaemonStatus): void {
  metrics.labelledGauge(
    'dmlog_leg_stale_since_seconds',
    'Since when a leg is missing or being copied, in seconds since 1970. A complete leg has no sample.',
    ['uuid', 'luid', 'name', 'leg', 'index', 'state'],
    () =>
      take().logs.flatMap(({ uuid, luid, dmName, legs = [] }) =>
        legs.flatMap(({ name: leg, state, staleSince }, index) => {
          const labels = { uuid, luid, name: dmName ?? '', leg, index: String(index), state };
          return staleSince === null ? [] : [{ labels, value: Date.parse(staleSince) / 1000 }];
        }),
      ),
  );
  const labels = ['uuid', 'luid', 'name', 'leg'];
  const ofRepairs = (field: 'repairedSectors' | 'lostSectors') => () =>
    take().logs.flatMap(({ uuid, luid, dmName, repairs = [] }) =>
      repairs.map((repair) => ({
        labels: { uuid, luid, name: dmName ?? '', leg: repair.leg },
        value: repair[field],
      })),
    );
  metrics.labelledCounter(
    'dmlog_leg_repaired_sectors_total',
    'Sectors that were rewritten from another leg after a read error. A copy or a scrub counts all that it rewrites around a bad one.',
    labels,
    ofRepairs('repairedSectors'),
  );
  metrics.labelledGauge(
    'dmlog_leg_lost_sectors',
    'Sectors that neither this leg nor another can read.',
    labels,
    ofRepairs('lostSectors'),
  );
}

function healthDetails(metrics: Metrics, take: () => DaemonStatus): void {
  metrics.labelledGauge(
    'dmlog_device_fault_since_seconds',
    'Since when a leg or log device is gone or hangs, in seconds since 1970. A device that works has no sample.',
    ['uuid', 'luid', 'name', 'role', 'device', 'kind'],
    () =>
      take().logs.flatMap(({ uuid, luid, dmName, deviceFaults = [] }) =>
        deviceFaults.map(({ role, name, device, kind, since }) => ({
          labels: { uuid, luid, name: dmName ?? '', role, device: name || device, kind },
          value: Date.parse(since) / 1000,
        })),
      ),
  );
  metrics.labelledGauge(
    'dmlog_declared_mirror_up',
    '1 where a declared mirror is up, 0 where it is down.',
    ['name', 'at_boot'],
    () =>
      (take().declaredMirrors ?? []).map(({ name, isUp, atBoot }) => ({
        labels: { name, at_boot: String(atBoot) },
        value: isUp ? 1 : 0,
      })),
  );
}

/** The nodes and the group's counters of each clustered log. */
function clusterDetails(metrics: Metrics, take: () => DaemonStatus): void {
  const clustered = () =>
    take().logs.flatMap((log) => (log.cluster === undefined ? [] : [{ log, cluster: log.cluster }]));
  metrics.labelledGauge(
    'dmlog_cluster_member_marks',
    'Regions that the kernel of a node may be writing.',
    ['uuid', 'node', 'presence'],
    () =>
      clustered().flatMap(({ log, cluster }) =>
        cluster.members.map(({ nodeId, presence, marks }) => ({
          labels: { uuid: log.uuid, node: String(nodeId), presence },
          value: marks,
        })),
      ),
  );
  metrics.labelledCounter(
    'dmlog_cluster_events_total',
    'What the group did, by kind: messages sent and applied, joins, transfers, and what was refused.',
    ['uuid', 'kind'],
    () =>
      clustered().flatMap(({ log, cluster }) =>
        Object.entries(cluster.counters).map(([kind, value]) => ({
          labels: { uuid: log.uuid, kind },
          value,
        })),
      ),
  );
}

function number(value: unknown): number {
  return typeof value === 'number' && Number.isFinite(value) ? value : 0;
}

/** Each scrape measures once before it reads, because some daemons run no timer. */
function addLoopDelayMetric(metrics: Metrics, delays: LoopDelays): void {
  metrics.beforeScrape(() => delays.measure());
  metrics.histogram(
    'dmlog_event_loop_delay_seconds',
    'How late timers ran: ten times a second while a log waits for time to pass, and once at each scrape.',
    delays.boundsSeconds,
    () => [{ labels: {}, buckets: delays.buckets, sum: delays.sumSeconds }],
  );
}

/** Totals of garbage collection since the observer was made. */
export interface PauseTotals {
  readonly collections: number;
  readonly seconds: number;
  readonly longestSeconds: number;
  close(): void;
}

/** Observes garbage collections. It costs some microseconds after each, and nothing in between. */
export function observePauses(): PauseTotals {
  const totals = { collections: 0, seconds: 0, longestSeconds: 0, close: () => observer.disconnect() };
  const observer = new PerformanceObserver((list) => {
    for (const { duration } of list.getEntries()) {
      totals.collections++;
      totals.seconds += duration / 1000;
      totals.longestSeconds = Math.max(totals.longestSeconds, duration / 1000);
    }
  });
  observer.observe({ entryTypes: ['gc'] });
  return totals;
}

/** Adds the metrics of garbage collection and of the heap's size. */
export function addMemoryMetrics(metrics: Metrics, pauses: PauseTotals): void {
  metrics.gauge('dmlog_heap_total_bytes', 'Heap of the engine, taken from the system.', () => {
    return getHeapStatistics().total_heap_size;
  });
  metrics.counter('dmlog_gc_total', 'Garbage collections.', () => pauses.collections);
  metrics.counter('dmlog_gc_pause_seconds_total', 'Time stopped by them.', () => pauses.seconds);
  metrics.gauge('dmlog_gc_pause_longest_seconds', 'The longest of them.', () => pauses.longestSeconds);
}
