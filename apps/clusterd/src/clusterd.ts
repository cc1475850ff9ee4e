import { corosyncGroup } from '@dmlog/cluster';
import {
  clusterHost,
  listCorosyncNodes,
  openNodeDevices,
  openRuntimeState,
  type Program,
  startDaemon,
} from '@dmlog/daemon';
import manifest from '../package.json';
import { checkCorosync } from './check-corosync.js';

/** Serves clustered logs through corosync, and local ones as singled does. */
export const clusterd: Program = {
  name: 'clusterd',
  description: 'Serves device-mapper userspace dirty logs of a cluster on shared storage',
  version: manifest.version,
  serve: (config, logger, start) => {
    const { pollMicroseconds } = config;
    const joinGroup = corosyncGroup(pollMicroseconds === undefined ? {} : { pollMicroseconds });
    const openCluster = clusterHost({
      joinGroup,
      check: checkCorosync,
      nodeDevices: openNodeDevices(),
      listNodes: listCorosyncNodes,
      joinsNodeGroup: true,
    });
    return startDaemon(config, logger, { openState: openRuntimeState, openCluster }, start);
  },
};
