import { hex32 } from '@dmlog/base';
import type { LegStatus, LogStatus } from '@dmlog/control';
import type { RecordedLegs } from '@dmlog/log';
import type { HealthWatch } from '../health/health-watch.js';
import { lazyCountOf, lazyHitsOf } from '../logs/lazy-clear.js';
import type { Served } from '../requests/served.js';

/** The status of one log. */
export function statusOf(
  served: Served,
  health: HealthWatch | null,
  paths: Pick<LogStatus, 'reads' | 'hot' | 'repairs'> = {},
  lostBlocks: LogStatus['lostBlocks'] = [],
): LogStatus {
  const { log, name, counters, failedLog, logCopies, copier, shared } = served;
  const summary = log.summary();
  return {
    uuid: name.uuid,
    luid: luidOf(name),
    dmName: served.dmName,
    type: summary.type,
    state: summary.state,
    targetSectors: log.parameters.targetSectors,
    regionSizeSectors: summary.regionSizeSectors,
    regionCount: summary.regionCount,
    inSyncCount: summary.inSyncCount,
    dirtyCount: Math.max(summary.dirtyCount, shared?.missedRegions() ?? 0),
    lazyCount: lazyCountOf(log),
    recovering: copier?.nextRegion ?? summary.recovering,
    logDevice: served.device,
    ...(logCopies === undefined ? {} : { logCopies }),
    deviceStatus: served.awaitsLogDevice === true ? 'D' : summary.deviceStatus,
    needsTable: summary.needsTable ?? (served.hasLostWrites === true ? 'lost-writes' : null),
    ...(served.awaitsRepair === true && { awaitsRepair: true }),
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
    ...(lostBlocks.length === 0 ? {} : { lostBlocks }),
    lazyHits: lazyHitsOf(log),
    ...paths,
    ...(shared === undefined ? {} : { cluster: shared.status() }),
  };
}

export function legStatuses({ devices, inTable }: RecordedLegs): LegStatus[] {
  return devices.map(({ name, deviceNumber, identity, staleSince }, i) => ({
    name,
    deviceNumber,
    identity,
    state: i >= inTable ? 'missing' : staleSince === null ? 'complete' : 'copying',
    staleSince: staleSince === null ? null : new Date(staleSince * 1000).toISOString(),
  }));
}

/** A log's luid as operators see it: `0x` and 16 hexadecimal digits; it does not fit a double. */
export function luidOf({ luidLow, luidHigh }: { luidLow: number; luidHigh: number }): string {
  return `0x${hex32(luidHigh)}${hex32(luidLow)}`;
}
