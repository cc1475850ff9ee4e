import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { DaemonAdmin } from '../src/admin/daemon-admin.js';
import { TICK_MS, Ticker } from '../src/base/ticker.js';
import { daemonMetrics } from '../src/metrics/daemon-metrics.js';
import { Kernel } from './kernel.js';

/** The event loop turns to nothing else for so long. */
function block(ms: number): void {
  const until = performance.now() + ms;
  while (performance.now() < until);
}

const countOf = (text: string): number =>
  Number(/^dmlog_event_loop_delay_seconds_count (\d+)$/m.exec(text)?.[1]);

describe('the ticker', () => {
  it('runs while it is needed, and knows how late it was', async () => {
    const ticks = vi.fn(() => ticks.mock.calls.length < 2);
    const ticker = new Ticker(ticks);
    onTestFinished(() => ticker.stop());
    const cleared = vi.spyOn(globalThis, 'clearInterval');
    onTestFinished(() => cleared.mockRestore());
    ticker.start();
    block(TICK_MS + 150);
    await vi.waitFor(() => expect(ticks).toHaveBeenCalledTimes(2), { timeout: 20_000 });
    const { buckets, boundsSeconds, sumSeconds } = ticker.delays;
    expect(buckets.reduce((sum, count) => sum + count, 0)).toBe(2);
    expect(sumSeconds).toBeGreaterThan(0.14);
    const late = buckets.filter((_, i) => (boundsSeconds[i] ?? Infinity) > 0.14);
    expect(late.reduce((sum, count) => sum + count, 0)).toBeGreaterThan(0);
    // Nobody waits for anything: no timer is left.
    expect(cleared).toHaveBeenCalledOnce();
  });
});

describe('the delay of the event loop', () => {
  it('is looked at by each scrape, where no timer runs', async () => {
    const { daemon } = await Kernel.start();
    onTestFinished(() => daemon.stop('test ends'));
    const metrics = daemonMetrics(() => daemon.status(), daemon.operable as DaemonAdmin);
    expect(countOf(await metrics.text())).toBe(1);
    const text = await metrics.text();
    expect(countOf(text)).toBe(2);
    expect(text).toContain('dmlog_event_loop_delay_seconds_bucket{le="+Inf"} 2');
  });
});
