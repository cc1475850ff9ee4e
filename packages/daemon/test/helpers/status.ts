import type { ClusterStatus, DaemonStatus, LogStatus } from '@dmlog/control';

export const LOG: LogStatus = {
  uuid: 'LVM-abc',
  luid: '0xffff888003a1c000',
  dmName: 'm',
  type: 'disk',
  state: 'live',
  targetSectors: 20_971_520,
  regionSizeSectors: 1024,
  regionCount: 20_480,
  inSyncCount: 20_479,
  dirtyCount: 3,
  recovering: 0,
  logDevice: '/dev/log',
  deviceStatus: 'A',
  lazyCount: 0,
  requests: 1,
  writes: 1,
  bytesWritten: 4096,
  legFlushes: 0,
  legFlushFailures: 0,
  legFailures: 0,
  lazyHits: 0,
};
export const STATUS: DaemonStatus = {
  version: '1.2.3',
  pid: 42,
  uptimeSeconds: 3700,
  transport: { name: 'batch' },
  logs: [LOG],
};

/** Of a log that one node serves alone, with quorum and nothing in doubt. */
export const CLUSTER: ClusterStatus = {
  nodeId: 1,
  ring: { nodeId: 1, seq: 8 },
  quorate: true,
  phase: 'active',
  mirror: 'live',
  refusal: null,
  position: 9,
  digest: 'ab',
  writer: 1,
  committed: 9,
  members: [
    { nodeId: 1, bootId: 'b', presence: 'live', marks: 0, leases: 0, markedRuns: [], leasedRuns: [] },
  ],
  needReload: [],
  staleCount: 0,
  givenUpCount: 0,
  keepsImage: false,
  waitingMessages: 0,
  joinSeconds: null,
  snapshotSeconds: null,
  vanished: [],
  counters: {},
};
