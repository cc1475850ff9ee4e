import { corosyncGroup } from '@dmlog/cluster';
import { listCorosyncNodes, openLegSite, type Program, serve } from '@dmlog/daemon';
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
    const cluster = { joinGroup, check: checkCorosync, legSite: openLegSite(), listNodes: listCorosyncNodes };
    return serve(config, logger, { cluster }, start);
  },
};
