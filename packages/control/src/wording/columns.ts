import { formatBytes, SECTOR_BYTES } from '@dmlog/base';
import { type Condition, conditionOf } from '../status/condition.js';
import type { Progress } from '../status/log-facts.js';
import type { ClusterStatus, LogStatus } from '../status/schema.js';
import { formatByNode, formatDirty, formatDuration, formatInSync, NONE } from './format.js';

/** What a line of a status table is made from. */
export interface StatusRow {
  readonly log: LogStatus;
  /** Null while nothing is copied, or if the status was read only once. */
  readonly progress: Progress | null;
  /**
   * The mirrors that use the log: name, and the kernel's letter for each leg. Empty if the kernel was not
   * asked.
   */
  readonly mirrors: readonly { readonly name: string; readonly letters: string }[];
}

/** A column: its title and its cells. */
export interface Column<Row = StatusRow> {
  readonly title: string;
  readonly cell: (row: Row) => string;
  /** How its cells are coloured. */
  readonly level?: (row: Row) => Condition['level'];
}

/** The mirror's device-mapper name; null where neither the daemon nor the kernel has reported it. */
export const nameOfRow = ({ log, mirrors }: StatusRow): string | null =>
  log.dmName ?? ([...new Set(mirrors.map(({ name }) => name))].join(',') || null);

export const conditionOfRow = ({ log, mirrors }: StatusRow): Condition =>
  conditionOf(log, mirrors.map(({ letters }) => letters).join(''));

const ofLog = (title: string, read: (log: LogStatus) => string | number | null): Column => ({
  title,
  cell: ({ log }) => String(read(log) ?? NONE),
});
const ofCluster = (title: string, read: (cluster: ClusterStatus) => string | number | null): Column =>
  ofLog(title, ({ cluster }) => (cluster === undefined ? NONE : read(cluster)));

const rate = ({ bytesPerSecond }: Progress): string => `${formatBytes(Math.round(bytesPerSecond))}/s`;

function progressCell({ progress }: StatusRow): string {
  if (progress === null) return NONE;
  const left = formatDuration(progress.secondsLeft);
  return left === NONE ? rate(progress) : `${rate(progress)}, ${left} left`;
}

/** All columns by the names that `--columns` takes. */
export const COLUMNS = {
  name: {
    title: 'NAME',
    cell: (row) => nameOfRow(row) ?? row.log.uuid,
  },
  health: {
    title: 'HEALTH',
    cell: (row) => conditionOfRow(row).text,
    level: (row) => conditionOfRow(row).level,
  },
  'in-sync': ofLog('IN SYNC', formatInSync),
  progress: { title: 'PROGRESS', cell: progressCell },
  legs: {
    title: 'LEGS',
    cell: ({ mirrors }) => mirrors.map(({ letters }) => letters).join(',') || NONE,
  },
  dirty: ofLog('DIRTY', formatDirty),
  hot: ofLog('HOT', ({ hot }) => (hot === undefined ? null : formatBytes(hot.bytes))),
  size: ofLog('SIZE', (log) => formatBytes(log.targetSectors * SECTOR_BYTES)),
  type: ofLog('TYPE', (log) => log.type),
  state: ofLog('STATE', (log) => log.state),
  region: ofLog('REGION', (log) => formatBytes(log.regionSizeSectors * SECTOR_BYTES)),
  recovering: ofLog('RECOVERING', (log) => log.recovering),
  rate: { title: 'RATE', cell: ({ progress }) => (progress === null ? NONE : rate(progress)) },
  left: {
    title: 'LEFT',
    cell: ({ progress }) => (progress === null ? NONE : formatDuration(progress.secondsLeft)),
  },
  'log-device': ofLog(
    'LOG DEVICE',
    (log) =>
      log.logCopies?.map(({ name, state }) => (state === 'missing' ? `(${name || '?'})` : name)).join(',') ??
      log.logDevice,
  ),
  'log-health': ofLog('LOG HEALTH', (log) => log.deviceStatus),
  uuid: ofLog('UUID', (log) => log.uuid),
  luid: ofLog('LUID', (log) => log.luid),
  node: ofCluster('NODE', (cluster) => cluster.nodeId),
  live: ofCluster('LIVE', liveNodes),
  quorum: ofCluster('QUORUM', (cluster) => (cluster.quorate ? 'yes' : 'NO')),
  phase: ofCluster('PHASE', (cluster) => cluster.phase),
  writer: ofCluster('WRITER', (cluster) => cluster.writer),
  'in-doubt': ofCluster('IN DOUBT', (cluster) => cluster.staleCount + cluster.givenUpCount),
  reload: ofCluster('RELOAD', (cluster) => cluster.needReload.join(',') || NONE),
  'marked-by': ofCluster('MARKED BY', (cluster) => formatByNode(cluster, 'marked')),
  'recovered-by': ofCluster('RECOVERED BY', (cluster) => formatByNode(cluster, 'recovered')),
} as const satisfies Record<string, Column>;
export type ColumnName = keyof typeof COLUMNS;

function liveNodes({ members }: ClusterStatus): string {
  const live = members.filter(({ presence }) => presence === 'live').map(({ nodeId }) => nodeId);
  return live.join(',') || NONE;
}
