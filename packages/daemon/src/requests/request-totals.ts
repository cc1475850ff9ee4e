import type { RequestTotals } from '@dmlog/control/internal';
import { RequestType, requestTypeName } from '@dmlog/protocol';
import type { DispatchCounters } from './dispatcher.js';
import type { RequestObserver } from './request-observer.js';

/** Request types that were asked at all. */
export function requestTotals({
  counters,
  observer,
}: {
  readonly counters: DispatchCounters;
  readonly observer: RequestObserver;
}): RequestTotals[] {
  return Object.values(RequestType).flatMap((type) => {
    const requests = counters.requests[type] as number;
    if (requests === 0) return [];
    const buckets = observer.latencies.counts(type);
    return [
      {
        type: requestTypeName(type),
        requests,
        errors: counters.errors[type] as number,
        timed: buckets.reduce((sum, count) => sum + count, 0),
        timedSeconds: observer.latencies.sumSeconds(type),
        buckets,
      },
    ];
  });
}
