import type { LogRegistry } from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import type { LoopDelays } from '../base/loop-delays.js';
import type { ClusterService } from '../logs/cluster-service.js';
import type { DispatchCounters } from '../requests/dispatcher.js';
import type { RequestObserver } from '../requests/request-observer.js';
import type { MirrorChanges, Served } from '../requests/served.js';
import type { RewriteListener } from '../resync/copy-report.js';
import type { LostBlocks } from '../resync/lost-blocks.js';
import type { LiveSettings } from './live-settings.js';

/** The parts of a running daemon that control socket, page and metrics use. */
export interface DaemonAdmin {
  readonly logs: LogRegistry<Served>;
  readonly counters: DispatchCounters;
  readonly observer: RequestObserver;
  readonly settings: LiveSettings;
  readonly loopDelays: LoopDelays;
  /** Absent or null: fencing is off. */
  readonly fencing?: ClusterService['fencing'];
  /** Absent: the daemon changes no table of a local mirror. */
  readonly localChanges?: (served: Served) => MirrorChanges | undefined;
  readonly lostBlocks?: Pick<LostBlocks, 'forget'>;
  readonly onRewritten?: RewriteListener;
  readonly logger: Logger;
}
