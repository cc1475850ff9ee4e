/** Draws all of the page but the map. */

import type { ClusterStatus, DeviceTrouble, LogEvent, LogStatus } from '@dmlog/control';
import {
  COLUMNS_OF_LEGS,
  formatUptime,
  keyOf,
  knowsRegions,
  legRowsOf,
  progressOf,
  type Requests,
  requestRows,
} from '@dmlog/control/internal';
import type { PageStatus } from '../page-status.js';
import { LEG_COLUMNS, MEMBER_COLUMNS, MIRROR_COLUMNS, type MirrorRow, REQUEST_COLUMNS } from './columns.js';
import { element, fillTable, formatCount, setText, withText } from './dom.js';

const EVENTS_MAX = 200;

/** One sample of the daemon's status. */
export interface Sample {
  readonly status: PageStatus;
  readonly requests: Requests;
  readonly atMs: number;
}

/** The log whose map is shown, and how the reader chooses another. */
export interface Choice {
  readonly chosen: LogStatus | undefined;
  readonly choose: (log: LogStatus) => void;
}

/** @param previous earlier samples, oldest first. */
export function drawStatus(now: Sample, previous: readonly Sample[], choice: Choice): void {
  const { status } = now;
  const [earlier = now, before = now] = [previous[0], previous.at(-1)];
  const seconds = Math.max(0.001, (now.atMs - before.atMs) / 1000);
  drawHead(status);
  const troubles = [status, ...status.logs].flatMap((each) => each.troubles);
  drawTroubles(
    element('troubles'),
    troubles.filter(({ isBad }) => isBad),
  );
  drawTroubles(
    element('advice'),
    troubles.filter(({ isBad }) => !isBad),
  );
  element('none').hidden = status.logs.length > 0;
  element('logs').hidden = status.logs.length === 0;
  element('regions').hidden = status.logs.length === 0;
  drawMirrors(mirrorRows(now, before, seconds), choice);
  drawLegs(status.logs, choice);
  drawCluster(choice.chosen?.cluster);
  const samples = { now: now.requests, before: before.requests, earlier: earlier.requests };
  fillTable(element('requests'), REQUEST_COLUMNS, requestRows(samples, seconds));
}

/** The last sample stays on the page, and must not pass for the present. */
export function drawNoAnswer(error: Error, host: string | undefined): void {
  setText(element('daemon'), `the daemon does not answer: ${error.message}`);
  document.title = `✗ no answer · ${host === undefined ? '' : `${host} · `}dmlog`;
  document.body.classList.add('silent');
}

export function addEvent({ time, event, name, uuid, message }: LogEvent): void {
  const item = document.createElement('li');
  item.append(
    withText('time', time.slice(11, 19)),
    ' ',
    withText('b', event),
    ` ${name ?? uuid}: ${message}`,
  );
  const events = element('events');
  events.prepend(item);
  events.children[EVENTS_MAX]?.remove();
}

function drawHead({ host, version, pid, uptimeSeconds, transport, logs, troubles }: PageStatus): void {
  const bad = logs.filter(({ condition }) => condition.level === 'bad').length + troubles.length;
  document.title = `${bad > 0 ? `✗ ${bad} · ` : ''}${host} · dmlog`;
  document.body.classList.remove('silent');
  setText(element('host'), host);
  const overruns = Number(transport['overruns']) > 0 ? `, ${transport['overruns']} OVERRUNS` : '';
  setText(
    element('daemon'),
    `dmlog ${version}, pid ${pid}, up ${formatUptime(uptimeSeconds)}, transport ${transport.name}${overruns}`,
  );
}

function drawTroubles(list: HTMLElement, troubles: readonly DeviceTrouble[]): void {
  list.hidden = troubles.length === 0;
  while (list.children.length > troubles.length) list.lastElementChild?.remove();
  troubles.forEach(({ what, advice }, i) => {
    const item = list.children[i] ?? list.appendChild(document.createElement('li'));
    if (item.children.length === 0) item.append(withText('b', ''), withText('span', ''));
    // The texts are separate nodes, so that a command can be selected while the figures change.
    setText(item.children[0] as Element, what);
    setText(item.children[1] as Element, `\n→ ${advice}`);
  });
}

function mirrorRows(now: Sample, before: Sample, seconds: number): MirrorRow[] {
  // One sample gives no rate, and "0 B/s" would mean a stalled copy.
  const progress = before === now ? null : progressOf(before.status, now.status, seconds);
  const old = new Map(before === now ? [] : before.status.logs.map((log) => [keyOf(log), log.requests]));
  return now.status.logs.map((log) => {
    const requests = old.get(keyOf(log));
    return {
      log,
      mirrors: [],
      progress: progress?.get(keyOf(log)) ?? null,
      requestsPerSecond:
        requests === undefined ? '-' : (Math.max(0, log.requests - requests) / seconds).toFixed(0),
    };
  });
}

function makeChoosable(line: HTMLTableRowElement, log: LogStatus, { chosen, choose }: Choice): void {
  line.setAttribute('aria-selected', String(log === chosen));
  line.onclick = () => choose(log);
}

function drawMirrors(rows: readonly MirrorRow[], choice: Choice): void {
  fillTable(element('logs'), MIRROR_COLUMNS, rows, (line, { log }) => {
    makeChoosable(line, log, choice);
    line.style.setProperty(
      '--share',
      `${knowsRegions(log) ? (100 * log.inSyncCount) / log.regionCount : 0}%`,
    );
  });
}

function drawLegs(logs: readonly LogStatus[], choice: Choice): void {
  const rows = logs.flatMap((log) => legRowsOf(log));
  element('legs-section').hidden = rows.length === 0;
  fillTable(element('legs'), LEG_COLUMNS, rows, (line, row) => {
    makeChoosable(line, row.log, choice);
    line.title = row.staleSince === null ? '' : `stale since ${COLUMNS_OF_LEGS.since.cell(row)}`;
  });
}

function drawCluster(cluster: ClusterStatus | undefined): void {
  element('cluster').hidden = cluster === undefined;
  if (cluster === undefined) return;
  const { nodeId, quorate, phase, writer, position, staleCount, givenUpCount } = cluster;
  const place = `node ${nodeId}, ${quorate ? 'quorate' : 'WITHOUT QUORUM'}, ${phase}, writer ${writer ?? '-'}, position ${formatCount(position)}, ${formatCount(staleCount + givenUpCount)} regions in doubt`;
  setText(element('place'), nodeId === null ? 'this node is not in its group' : place);
  fillTable(element('members'), MEMBER_COLUMNS, cluster.members);
}
