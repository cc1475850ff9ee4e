import type { DaemonStatus, LogRegions, RequestTotals } from '@dmlog/daemon';
import type { MirrorView } from './live-mirrors.js';

/** One look at a daemon. */
export interface Look {
  readonly status: DaemonStatus;
  /** As the kernel sees them; empty where it does not answer. */
  readonly mirrors: readonly MirrorView[];
  readonly requests: { readonly boundsSeconds: readonly number[]; readonly types: readonly RequestTotals[] };
  /** Of the selected log; null where there is none. */
  readonly regions: LogRegions | null;
  readonly atMs: number;
}
