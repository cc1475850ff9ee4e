/**
 * A disk that has lost its cache can look healthy to a node that starts the mirror, as after it was plugged again.
 * Only the nodes with a live table can tell, so they test their legs for each joining node. Pure.
 */

import type { Report } from '../failover/reports.js';

type Checks = Pick<Report, 'joins' | 'checkedFor'>;

/** The joins that `own` has not checked its legs for. */
export const uncheckedJoins = (own: Checks, reports: readonly Checks[]): string[] =>
  reports.flatMap(({ joins }) =>
    joins == null || joins === own.joins || own.checkedFor?.includes(joins) === true ? [] : joins,
  );

/**
 * A node's next `checkedFor`. It forgets the joins that have ended.
 *
 * @param isChecked the node has just checked its legs, or has no write that a leg could have lost.
 */
export const checkedJoins = (own: Checks, reports: readonly Checks[], isChecked: boolean): string[] =>
  reports.flatMap(({ joins }) =>
    joins != null && joins !== own.joins && (isChecked || own.checkedFor?.includes(joins) === true)
      ? joins
      : [],
  );

/** Some other node has not checked its legs for this node's join. Older daemons check nothing. */
export const awaitsChecks = ({ joins }: Checks, reports: readonly Checks[]): boolean =>
  joins != null &&
  reports.some((other) => other.joins !== joins && other.checkedFor?.includes(joins) === false);
