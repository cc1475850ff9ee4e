import { ServedClusteredLog } from '../cluster/served-clustered-log.js';
import type { HealthWatch } from '../health/health-watch.js';
import { legStatuses } from '../legs/status.js';
import { lazyCountOf, lazyHitsOf } from '../logs/lazy-clear.js';
import type { Served } from '../logs/served.js';
import { clusterStatusOf } from './cluster-status.js';
import type { LogStatus, ReadsStatus } from './schema.js';

/** What a daemon tells of one of its logs. */
export function statusOf(served: Served, health: HealthWatch | null, reads?: ReadsStatus): LogStatus {
  const { log, name, counters, failedLog, copier } = served;
  const summary = log.summary();
  // In a cluster only the image knows what a missing leg lacks.
  const missed = served instanceof ServedClusteredLog ? (served.host.care?.order?.missed ?? 0) : 0;
  const hex = (word: number) => word.toString(16).padStart(8, '0');
  return {
    uuid: name.uuid,
    luid: `0x${hex(name.luidHigh)}${hex(name.luidLow)}`,
    dmName: served.dmName,
    type: summary.type,
    state: summary.state,
    targetSectors: log.parameters.targetSectors,
    regionSizeSectors: summary.regionSizeSectors,
    regionCount: summary.regionCount,
    inSyncCount: summary.inSyncCount,
    dirtyCount: Math.max(summary.dirtyCount, missed),
    lazyCount: lazyCountOf(log),
    recovering: copier?.nextRegion ?? summary.recovering,
    logDevice: served.device,
    deviceStatus: summary.deviceStatus,
    needsTable: summary.needsTable ?? (served.hasLostWrites === true ? 'lost-writes' : null),
    notBelieved: summary.notBelieved ?? null,
    ...(served.recordedLegs == null ? {} : { legs: legStatuses(served.recordedLegs) }),
    ...(failedLog === undefined
      ? {}
      : { failedLog: { ...failedLog, since: new Date(failedLog.since * 1000).toISOString() } }),
    ...health?.healthOf(served),
    requests: counters.requests,
    writes: counters.writes,
    bytesWritten: counters.bytesWritten,
    legFlushes: counters.legFlushes,
    legFlushFailures: counters.legFlushFailures,
    legFailures: counters.legFailures,
    ...(copier?.failure == null ? {} : { copyFailure: copier.failure }),
    lazyHits: lazyHitsOf(log),
    ...(reads === undefined ? {} : { reads }),
    ...(served instanceof ServedClusteredLog ? { cluster: clusterStatusOf(served.host) } : {}),
  };
}
