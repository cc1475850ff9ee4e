import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { freshControl } from '@dmlog/log/internal';
import { expect, it } from 'vitest';
import { KeptReplica } from '../src/kept/kept-replica.js';
import { ClusteredLog } from '../src/node/clustered-log.js';
import { freshMemory, LoneDaemon, REGIONS } from './lone-daemon.js';

/** Cycles of writes, and of a region's recovery. */
const WARM_UP = 2000;
const CYCLES = 8000;
/**
 * A cycle is more than three messages: one reference that were kept of each would take more. What compilers
 * and caches still take up takes less.
 */
const BYTES_PER_CYCLE = 16;

function collector(): () => void {
  setFlagsFromString('--expose-gc');
  return runInNewContext('gc') as () => void;
}

it.each(['core', 'disk'] as const)(
  'a clustered-%s log does not grow, however many messages were ordered',
  (kind) => {
    const collect = collector();
    const daemon = new LoneDaemon(kind, { kept: KeptReplica.fresh(freshMemory(), REGIONS) });
    const log = new ClusteredLog(daemon.replica, false, { control: freshControl(), body: new Uint8Array(0) });
    expect(daemon.ask(log, 'RESUME')).toBe(0);
    for (let region = 0; region < REGIONS; region++) {
      daemon.ask(log, 'GET_RESYNC_WORK');
      daemon.ask(log, 'SET_REGION_SYNC', region, 1);
      daemon.ask(log, 'CLEAR_REGION', region);
    }
    let nowMs = 0;
    const cycle = (n: number): void => {
      const region = n % REGIONS;
      daemon.ask(log, 'MARK_REGION', region);
      daemon.ask(log, 'FLUSH');
      daemon.ask(log, 'FLUSH', (region + 3) % REGIONS);
      for (const one of [region, (region + 3) % REGIONS]) daemon.ask(log, 'CLEAR_REGION', one);
      daemon.ask(log, 'FLUSH');
      nowMs += 10;
      daemon.tick(log, nowMs);
    };
    const heapAfter = (cycles: number): number => {
      for (let n = 0; n < cycles; n++) cycle(n);
      collect();
      return process.memoryUsage().heapUsed;
    };
    const before = heapAfter(WARM_UP);
    const position = daemon.replica.state?.position as number;
    const after = heapAfter(CYCLES);
    expect((daemon.replica.state?.position as number) - position).toBeGreaterThan(3 * CYCLES);
    expect(after - before).toBeLessThan(CYCLES * BYTES_PER_CYCLE);
  },
  120_000,
);
