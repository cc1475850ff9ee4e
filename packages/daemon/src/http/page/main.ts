/** The status page's script, which runs in the browser. It polls the daemon, and follows the reader's keys. */

import type { LogRegions, LogStatus } from '@dmlog/control';
import { byName, LATENCY_SAMPLES, type Requests } from '@dmlog/control/internal';
import type { PageStatus } from '../page-status.js';
import { RegionMap } from './region-map.js';
import { addEvent, drawNoAnswer, drawStatus, type Sample } from './sections.js';

const REFRESH_MS = 1000;

const map = new RegionMap(poll);
/** Earlier samples, oldest first. */
const previous: Sample[] = [];
let now: Sample | null = null;
let chosen: LogStatus | undefined;
let isPolling = false;
/** Another poll has to follow the one under way. */
let isPollDue = false;

/** Null: the daemon answers 404. */
async function get<Answer>(path: string): Promise<Answer | null> {
  const response = await fetch(path, { cache: 'no-store' });
  if (response.status === 404) return null;
  if (!response.ok) throw new Error((await response.text()).trim());
  return response.json();
}

function choose(log: LogStatus | undefined): void {
  if (log?.uuid !== chosen?.uuid) map.showAll();
  chosen = log;
}

/** The choice follows a mirror to its next table. Without one, the first mirror in trouble is shown. */
function keepChoice({ logs }: PageStatus): void {
  choose(
    logs.find(({ luid }) => luid === chosen?.luid) ??
      logs.find(({ uuid }) => uuid === chosen?.uuid) ??
      logs.find(({ condition }) => condition.level === 'bad') ??
      logs[0],
  );
}

async function update(): Promise<void> {
  const [status, requests] = await Promise.all([
    get<PageStatus>('api/status'),
    get<Requests>('api/requests'),
  ]);
  if (status === null || requests === null) throw new Error('this address has no status');
  const atMs = performance.now();
  // A sample that a key press has triggered early is too close for rates.
  if (now !== null && atMs - now.atMs > REFRESH_MS / 2 && previous.push(now) > LATENCY_SAMPLES)
    previous.shift();
  now = { status: byName(status), requests, atMs };
  keepChoice(now.status);
  const log = chosen;
  drawStatus(now, previous, {
    chosen: log,
    choose: (other) => {
      choose(other);
      poll();
    },
  });
  const regions = log === undefined ? null : await get<LogRegions>(`api/regions?${map.query(log)}`);
  // The log may have gone since the status.
  if (log !== undefined && regions === null) isPollDue = true;
  else map.draw(log, regions);
}

function poll(): void {
  isPollDue = isPolling;
  if (isPolling) return;
  isPolling = true;
  void update()
    .catch((error: Error) => drawNoAnswer(error, now?.status.host))
    .finally(() => {
      isPolling = false;
      if (isPollDue) poll();
    });
}

function chooseNeighbour(by: number): void {
  const logs = now?.status.logs ?? [];
  choose(logs[logs.findIndex(({ luid }) => luid === chosen?.luid) + by] ?? chosen);
}

const KEYS: ReadonlyMap<string, () => void> = new Map([
  ['ArrowUp', () => chooseNeighbour(-1)],
  ['ArrowDown', () => chooseNeighbour(1)],
  ['ArrowLeft', () => map.move(-0.5)],
  ['ArrowRight', () => map.move(0.5)],
  ['+', () => map.zoom(0.5)],
  ['=', () => map.zoom(0.5)],
  ['-', () => map.zoom(2)],
  ['0', () => map.showAll()],
]);

function press(key = ''): void {
  KEYS.get(key)?.();
  poll();
}

document.addEventListener('keydown', (event) => {
  if (event.ctrlKey || event.metaKey || event.altKey || !KEYS.has(event.key)) return;
  event.preventDefault();
  press(event.key);
});
for (const button of document.querySelectorAll<HTMLElement>('[data-key]'))
  button.addEventListener('click', () => press(button.dataset['key']));
window.addEventListener('resize', poll);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', poll);
new EventSource('api/events').onmessage = ({ data }) => addEvent(JSON.parse(data));
setInterval(() => document.hidden || poll(), REFRESH_MS);
poll();
