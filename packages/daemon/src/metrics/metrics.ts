import { Counter, Gauge, type Metric, Registry } from 'prom-client';

/** One value of a metric with labels. */
export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

/** Reads plain counters; called once per scrape, never per request. */
export type ReadValue = () => number;
export type ReadSamples = () => readonly Sample[];

/**
 * Prometheus metrics, kept off the hot path: the daemon counts in plain numbers, and they are read only at a
 * scrape.
 *
 * prom-client's default metrics are left out: they start an event loop monitor and a garbage collection
 * observer, which wake the process for nothing while it serves requests in microseconds. Their equivalents
 * are in daemon-metrics.ts.
 */
export class Metrics {
  readonly #registry = new Registry();
  readonly #before: (() => Promise<void>)[] = [];

  /** A total that only grows. `name` ends in `_total`. */
  counter(name: string, help: string, read: ReadValue): void {
    new Counter({
      name,
      help,
      registers: [this.#registry],
      collect() {
        // The registry's counter copies the daemon's. prom-client counters have no "set", so reset and add.
        this.reset();
        this.inc(read());
      },
    });
  }

  /** A value that goes up and down. */
  gauge(name: string, help: string, read: ReadValue): void {
    new Gauge({
      name,
      help,
      registers: [this.#registry],
      collect() {
        this.set(read());
      },
    });
  }

  /**
   * A gauge with labels. Labels that are gone at the next scrape (a destroyed log) are gone from the text.
   */
  labelledGauge(name: string, help: string, labelNames: readonly string[], read: ReadSamples): void {
    new Gauge({
      name,
      help,
      labelNames: [...labelNames],
      registers: [this.#registry],
      collect() {
        this.reset();
        for (const sample of read()) this.set(sample.labels, sample.value);
      },
    });
  }

  /** Totals with labels, see `labelledGauge`. */
  labelledCounter(name: string, help: string, labelNames: readonly string[], read: ReadSamples): void {
    new Counter({
      name,
      help,
      labelNames: [...labelNames],
      registers: [this.#registry],
      collect() {
        this.reset();
        for (const sample of read()) this.inc(sample.labels, sample.value);
      },
    });
  }

  /**
   * A histogram that the daemon counts in arrays, because prom-client's needs a call per observation. For
   * each set of labels, `read` returns the bucket counts and the sum. The last bucket has no bound.
   */
  histogram(
    name: string,
    help: string,
    bounds: readonly number[],
    read: () => readonly { labels: Sample['labels']; buckets: readonly number[]; sum: number }[],
  ): void {
    const get = async () => ({
      name,
      help,
      type: 'histogram',
      aggregator: 'sum',
      values: read().flatMap(({ labels, buckets, sum }) =>
        histogramSamples(name, bounds, labels, buckets, sum),
      ),
    });
    // What the registry asks of a metric is its name and `get` (prom-client/lib/registry.js).
    this.#registry.registerMetric({
      name,
      help,
      type: 'histogram',
      get,
      reset: () => {},
    } as unknown as Metric);
  }

  /** `prepare` has ended when the values of a scrape are read. */
  beforeScrape(prepare: () => Promise<void>): void {
    this.#before.push(prepare);
  }

  /** The Prometheus text exposition format, version 0.0.4. */
  async text(): Promise<string> {
    await Promise.all(this.#before.map((prepare) => prepare()));
    return this.#registry.metrics();
  }
}

function histogramSamples(
  name: string,
  bounds: readonly number[],
  labels: Sample['labels'],
  buckets: readonly number[],
  sum: number,
): object[] {
  let total = 0;
  const samples: object[] = buckets.map((count, i) => {
    total += count;
    return {
      metricName: `${name}_bucket`,
      labels: { ...labels, le: String(bounds[i] ?? '+Inf') },
      value: total,
    };
  });
  return [
    ...samples,
    { metricName: `${name}_sum`, labels, value: sum },
    { metricName: `${name}_count`, labels, value: total },
  ];
}
