import type { Logger } from './base/logging.js';
import { type ClusterAccess, clusterHost } from './cluster/cluster-host.js';
import type { DaemonConfig } from './config/schema.js';
import { type DaemonParts, startDaemon } from './daemon.js';
import type { RunningDaemon, ServeStart } from './upgrade/running-daemon.js';

/** The parts of a daemon that a caller of `serve` may replace. */
export interface ServeParts extends Omit<DaemonParts, 'openCluster'> {
  /** How the groups of clustered logs are reached. Absent: clustered logs are refused. */
  readonly cluster?: ClusterAccess;
}

/**
 * `startDaemon` for a program that decides at run time whether it serves a cluster. It brings the cluster's
 * code into every bundle.
 */
export function serve(
  config: DaemonConfig,
  logger: Logger,
  { cluster, ...parts }: ServeParts = {},
  start?: ServeStart,
): Promise<RunningDaemon> {
  return startDaemon(
    config,
    logger,
    cluster ? { ...parts, openCluster: clusterHost(cluster) } : parts,
    start,
  );
}
