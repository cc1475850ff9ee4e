import { RequestType, requestTypeName } from '@dmlog/protocol';
import type { DispatchCounters } from './dispatcher.js';
import type { RequestObserver } from './request-observer.js';

/** What `requests` answers: counters of one request type. */
export interface RequestTotals {
  readonly type: string;
  readonly requests: number;
  readonly errors: number;
  /** The number of answers that were timed: all late ones, and a sample of the others. */
  readonly timed: number;
  readonly timedSeconds: number;
  /** Timed answers by upper bound, see `boundsSeconds`; the last one has no bound. Not cumulative. */
  readonly buckets: readonly number[];
}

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
