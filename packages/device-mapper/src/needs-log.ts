import { withArgument } from './direct-reads.js';
import type { TableLog } from './mirror-line.js';

/** The log's argument. A daemon that does not know it refuses the log: it would go on without the log device. */
export const NEEDS_LOG = 'needs_log';

export const hasNeedsLog = ({ kind, args }: TableLog): boolean =>
  kind === 'userspace' && args.includes(NEEDS_LOG);

export const withNeedsLog = (line: string, isOn: boolean): string => withArgument(line, NEEDS_LOG, isOn);
