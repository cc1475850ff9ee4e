import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import type { DaemonAdmin } from '../src/admin/daemon-admin.js';
import { addMemoryMetrics, daemonMetrics } from '../src/metrics/daemon-metrics.js';
import { Kernel, log } from './kernel.js';

const docs = path.resolve(import.meta.dirname, '../../../docs');
const read = (file: string): string => fs.readFileSync(path.join(docs, file), 'utf8');

/** Names of metrics in a text, without the suffixes of histograms. */
const namesIn = (text: string): Set<string> =>
  new Set(
    [...text.matchAll(/\bdmlog_[a-z0-9_]+\b/g)]
      .map(([name]) => name.replace(/_(bucket|sum|count)$/, ''))
      .filter((name) => !name.endsWith('_')),
  );

async function exposition(): Promise<string> {
  const kernel = await Kernel.start();
  await kernel.resume(log('u', 1), '16384 core 1024');
  const metrics = daemonMetrics(() => kernel.daemon.status(), kernel.daemon.operable as DaemonAdmin);
  addMemoryMetrics(metrics, { collections: 0, seconds: 0, longestSeconds: 0, close: () => {} });
  const text = await metrics.text();
  await kernel.daemon.stop('test ends');
  return text;
}

const served = async (): Promise<Set<string>> =>
  new Set([...(await exposition()).matchAll(/^# TYPE (\S+)/gm)].map(([, name]) => name as string));

it('every metric of a release is still there, of the same type and with the same labels', async () => {
  const fixtures = path.resolve(import.meta.dirname, '../../../tooling/promises/fixtures');
  const linesOf = (file: string) => fs.readFileSync(path.join(fixtures, file), 'utf8').trim().split('\n');
  // Labels that only real legs and clusters bring are compared by the lab's scenario `stored-mirrors`.
  const types = fs
    .readdirSync(fixtures, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('metrics.txt'))
    .flatMap(linesOf)
    .filter((line) => line.startsWith('#'));
  const then = [...types, ...linesOf('2477009/metrics.txt')];
  // `name{label="value"} 1` as `name{label}`.
  const now = (await exposition())
    .split('\n')
    .map((line) => (line.startsWith('#') ? line : line.replace(/="[^"]*"/g, '').replace(/ .*/, '')));
  expect(then.length).toBeGreaterThan(50);
  expect(then.filter((line) => !now.includes(line))).toEqual([]);
});

describe('dashboard, alerts and page of the metrics', () => {
  it('name only metrics that there are, and the page names all of them', async () => {
    const known = await served();
    const monitoring = ['monitoring/grafana-dashboard.json', 'monitoring/alerts.yml'];
    for (const file of [...monitoring, 'reference/metrics.md', 'operating/monitoring.md']) {
      const unknown = [...namesIn(read(file))].filter((name) => !known.has(name));
      expect(unknown, file).toEqual([]);
    }
    const page = namesIn(read('reference/metrics.md'));
    expect([...known].filter((name) => !page.has(name))).toEqual([]);
  });

  it('the scrape configuration has the job that an alert looks for, at the address of the example', () => {
    const page = read('operating/monitoring.md');
    const job = /up\{job="(\w+)"\} == 0/.exec(read('monitoring/alerts.yml'))?.[1];
    const address = /--http (127\.0\.0\.1:\d+)/.exec(page)?.[1];
    const snippet = /```yaml\n([\s\S]*?)```/.exec(page)?.[1];
    expect(snippet).toContain(`- job_name: ${job}\n`);
    expect(snippet).toContain(`- targets: ["${address}"]\n`);
  });

  it('each alert lasts as long as what it names, and says what to do without a link', () => {
    const alerts = read('monitoring/alerts.yml').split('- alert: ').slice(1);
    const brief = alerts.filter((alert) => /expr: increase\(/.test(alert));
    // What is over at once: a request.
    expect(brief.map((alert) => alert.split('\n')[0])).toEqual([
      'DmlogRequestsLost',
      'DmlogRequestsRepeated',
    ]);
    for (const alert of alerts)
      expect(alert).toMatch(/ description: ".*\b(dmlogctl|systemctl|corosync-quorumtool|iostat)\b/);
  });

  it.each(['DmlogLegFailed', 'DmlogLegMissing'])('%s says how to replace a dead disk', (name) => {
    const alerts = read('monitoring/alerts.yml').split('- alert: ');
    expect(alerts.find((alert) => alert.startsWith(name))).toContain(
      'dmlogctl leg replace {{ $labels.name }}',
    );
  });

  it('no alert says that writes are held without naming handle_errors', () => {
    const lines = read('monitoring/alerts.yml').split('\n');
    expect(lines.filter((line) => line.includes('are held') && !line.includes('handle_errors'))).toEqual([]);
  });

  it('each alert names a section that there is', () => {
    // What the alert is called is what the section is called.
    const alerts = [
      ...read('monitoring/alerts.yml').matchAll(/- alert: (\w+)[\s\S]*?runbook: docs\/(\S+)#(\S+)/g),
    ];
    expect(alerts.length).toBe([...read('monitoring/alerts.yml').matchAll(/- alert:/g)].length);
    for (const [, alert, file, anchor] of alerts) {
      const anchors = [...read(file as string).matchAll(/^#+ (.+)$/gm)].map(([, title]) =>
        (title as string)
          .toLowerCase()
          .replace(/[^a-z0-9 -]/g, '')
          .replaceAll(' ', '-'),
      );
      expect(file, alert).toBe('operating/monitoring.md');
      expect(anchor, alert).toBe((alert as string).toLowerCase());
      expect(anchors, alert).toContain(anchor);
    }
  });
});
