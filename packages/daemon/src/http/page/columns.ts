/** The columns of the page's tables. Their cells are those of dmlogctl. */

import type { ClusterStatus, Condition } from '@dmlog/control';
import {
  COLUMNS,
  COLUMNS_OF_LEGS,
  formatRuns,
  type LegRow,
  type RequestRow,
  type StatusRow,
} from '@dmlog/control/internal';
import type { PageLog } from '../page-status.js';
import { formatCount, type PageColumn } from './dom.js';

export interface MirrorRow extends StatusRow {
  readonly log: PageLog;
  readonly requestsPerSecond: string;
}

/** A level is shown by shape as well as by colour. */
const SIGNS: Readonly<Record<Condition['level'], string>> = { good: '✓', busy: '↻', bad: '✗' };

const conditionColumn = <Row>(title: string, of: (row: Row) => Condition): PageColumn<Row> => ({
  title,
  cell: (row) => `${SIGNS[of(row).level]} ${of(row).text}`,
  classOf: (row) => of(row).level,
});

export const MIRROR_COLUMNS: readonly PageColumn<MirrorRow>[] = [
  { title: 'Name', cell: COLUMNS.name.cell, classes: 'name' },
  conditionColumn('Health', ({ log }) => log.condition),
  { title: 'In sync', cell: COLUMNS['in-sync'].cell, classes: 'share' },
  { title: 'Copying', cell: COLUMNS.rate.cell, classes: 'number' },
  { title: 'Left', cell: COLUMNS.left.cell, classes: 'number' },
  { title: 'Size', cell: COLUMNS.size.cell, classes: 'number' },
  { title: 'Not clean', cell: COLUMNS.dirty.cell, classes: 'number' },
  { title: 'Requests/s', cell: ({ requestsPerSecond }) => requestsPerSecond, classes: 'number' },
  { title: 'Type', cell: COLUMNS.type.cell, classes: 'detail' },
  { title: 'State', cell: COLUMNS.state.cell, classes: 'detail' },
  { title: 'Log device', cell: COLUMNS['log-device'].cell, classes: 'detail' },
  { title: 'UUID', cell: COLUMNS.uuid.cell, classes: 'detail' },
];

export const LEG_COLUMNS: readonly PageColumn<LegRow>[] = [
  { title: 'Mirror', cell: COLUMNS_OF_LEGS.mirror.cell, classes: 'name' },
  { title: 'Leg', cell: COLUMNS_OF_LEGS.leg.cell },
  conditionColumn('State', ({ condition }) => condition),
  { title: 'Lacks', cell: COLUMNS_OF_LEGS.lacks.cell, classes: 'number' },
  { title: 'Repaired sectors', cell: COLUMNS_OF_LEGS.repaired.cell, classes: 'number' },
];

export const REQUEST_COLUMNS: readonly PageColumn<RequestRow>[] = [
  { title: 'Request', cell: ({ totals }) => totals.type },
  { title: 'Per second', cell: ({ perSecond }) => perSecond, classes: 'number' },
  { title: 'Total', cell: ({ totals }) => formatCount(totals.requests), classes: 'number wide-only' },
  { title: 'Errors', cell: ({ totals }) => formatCount(totals.errors), classes: 'number' },
  { title: 'Median', cell: ({ median }) => median, classes: 'number wide-only' },
  { title: '99 %', cell: ({ percentile99 }) => percentile99, classes: 'number' },
];

export const MEMBER_COLUMNS: readonly PageColumn<ClusterStatus['members'][number]>[] = [
  { title: 'Node', cell: ({ nodeId }) => String(nodeId) },
  { title: 'Presence', cell: ({ presence }) => presence },
  { title: 'Marks', cell: ({ marks }) => formatCount(marks), classes: 'number' },
  { title: 'Leases', cell: ({ leases }) => formatCount(leases), classes: 'number' },
  { title: 'Boot', cell: ({ bootId }) => bootId, classes: 'detail' },
  { title: 'Marked', cell: ({ markedRuns, marks }) => formatRuns(markedRuns, marks) || '-' },
  { title: 'Recovers', cell: ({ leasedRuns, leases }) => formatRuns(leasedRuns, leases) || '-' },
];
