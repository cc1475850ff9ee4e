import { ServedClusteredLog } from '../cluster/served-clustered-log.js';
import { legStatuses } from '../legs/status.js';
import { lazyCountOf, lazyHitsOf } from '../logs/lazy-clear.js';
import type { Served } from '../logs/served.js';
import { clusterStatusOf } from './cluster-status.js';
import type { LogStatus } from './schema.js';
/** What a daemon tells of one of its logs. */
export function statusOf(served: Served): LogStatus {
  const { log, name, counters, failedLog } = served;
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
    recovering: summary.recovering,
    logDevice: served.device,
    deviceStatus: summary.deviceStatus,
    needsTable: summary.needsTable ?? null,
    notBelieved: summary.notBelieved ?? null,
    ...(served.recordedLegs == null ? {} : { legs: legStatuses(served.recordedLegs) }),
    ...(failedLog === undefined
      ? {}
      : { failedLog: { ...failedLog, since: new Date(failedLog.since * 1000).toISOString() } }),
    requests: counters.requests,
    writes: counters.writes,
    bytesWritten: counters.bytesWritten,
    legFlushes: counters.legFlushes,
    legFlushFailures: counters.legFlushFailures,
    legFailures: counters.legFailures,
    lazyHits: lazyHitsOf(log),
    ...(served instanceof ServedClusteredLog ? { cluster: clusterStatusOf(served.host) } : {}),
  };
}
