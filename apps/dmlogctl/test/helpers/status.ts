import path from 'node:path';
import type { ClusterStatus, DaemonStatus, LogStatus } from '@dmlog/control';
import { ControlServer } from '@dmlog/daemon/internal';
import pino from 'pino';
import { onTestFinished } from 'vitest';
import { scratch } from './daemon.js';

/** A log of 16 regions, all of them in sync and clean. */
export function logStatus(uuid: string, parts: Partial<LogStatus> = {}): LogStatus {
  return {
    uuid,
    luid: `0x${Buffer.from(uuid).toString('hex').slice(-16).padStart(16, '0')}`,
    dmName: null,
    type: 'core',
    state: 'live',
    targetSectors: 16_384,
    regionSizeSectors: 1024,
    regionCount: 16,
    inSyncCount: 16,
    dirtyCount: 0,
    recovering: null,
    logDevice: null,
    deviceStatus: null,
    lazyCount: 0,
    requests: 0,
    writes: 0,
    bytesWritten: 0,
    legFlushes: 0,
    legFlushFailures: 0,
    legFailures: 0,
    lazyHits: 0,
    ...parts,
  };
}

export function daemonStatus(logs: LogStatus[]): DaemonStatus {
  return { version: '1.2.3', pid: 42, uptimeSeconds: 61, transport: { name: 'batch' }, logs };
}

/** Two nodes: the first writes here and there, the second resyncs and writes, too. */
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
    {
      ...{ nodeId: 1, bootId: 'a', presence: 'live', marks: 9, leases: 0, leasedRuns: [] },
      markedRuns: [
        [0, 3],
        [7, 7],
      ],
    },
    {
      ...{ nodeId: 2, bootId: 'b', presence: 'live', marks: 1, leases: 3 },
      markedRuns: [[9, 9]],
      leasedRuns: [[12, 14]],
    },
  ],
  needReload: [],
  staleCount: 0,
  givenUpCount: 0,
  keepsImage: true,
  waitingMessages: 0,
  joinSeconds: null,
  snapshotSeconds: null,
  vanished: [],
  counters: {},
};

/** A control socket that answers `status` with these logs, until the test ends. */
export async function serveStatus(logs: () => LogStatus[]): Promise<string> {
  const socket = path.join(scratch(), 'c.sock');
  const methods = { status: () => daemonStatus(logs()) };
  const server = new ControlServer({ path: socket, methods, logger: pino({ level: 'silent' }) });
  await server.listen();
  onTestFinished(() => server.close());
  return socket;
}

/** Of a mirror with direct reads that goes on without sdb, and has repaired sectors of sda. */
export const DEGRADED = {
  dmName: 'm',
  logDevice: '8:32',
  regionSizeSectors: 1024,
  dirtyCount: 4,
  legs: [
    { name: 'sda', deviceNumber: '8:0', state: 'complete', staleSince: null },
    { name: 'sdb', deviceNumber: '8:16', state: 'missing', staleSince: '2026-01-31T12:00:00.000Z' },
  ],
  reads: {
    path: 'direct',
    legs: ['sda'],
    repairs: [{ leg: 'sda', isRunning: false, repairedSectors: 24, lostSectors: 0 }],
  },
} satisfies Partial<LogStatus>;
