import { execFileSync, spawnSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { ClusterStatus, DaemonStatus, LogStatus } from '@dmlog/control';
import { describe, expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { errorForLog } from '../src/base/exit-codes.js';
import { LOG_BACKLOG_BYTES_MAX, nameMirrors } from '../src/base/logging.js';
import { ConfigError, createLogger } from '../src/index.js';
import { daemonMetrics } from '../src/metrics/daemon-metrics.js';
import { Metrics } from '../src/metrics/metrics.js';
import { CLUSTER } from './helpers/status.js';

describe('createLogger', () => {
  it('writes JSON lines with name, level by name and time', async () => {
    const file = path.join(scratchDirectory(), 'out');
    const fd = fs.openSync(file, 'w');
    const logging = createLogger({ name: 'singled', level: 'info', fd });
    logging.logger.debug('hidden');
    logging.logger.info({ region: 7 }, 'seen');
    await logging.close(1000);
    const lines = fs
      .readFileSync(file, 'utf8')
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(lines).toHaveLength(1);
    expect(lines[0]).toMatchObject({ name: 'singled', level: 'info', region: 7, msg: 'seen' });
    expect(Date.parse(lines[0].time)).toBeGreaterThan(0);
  });

  it('writes sentences for a person, and no stack of an error that says what to do', async () => {
    const wrong = new ConfigError('ERR_CONFIG_FILE', '/x', null, 'cannot read /x: no such file');
    const linesOf = async (isForPeople: boolean): Promise<string[]> => {
      const file = path.join(scratchDirectory(), 'out');
      const { logger, close } = createLogger({ name: 'singled', fd: fs.openSync(file, 'w'), isForPeople });
      logger.warn({ uuid: 'u1', legs: ['a', 'b'], gapMs: 7, transport: { name: 'batch' } }, 'look');
      logger.error({ err: new Error('a bug') }, 'met a bug');
      logger.fatal({ err: errorForLog(wrong), exitCode: 65 }, `cannot go on: ${wrong.message}`);
      await close(1000);
      return fs.readFileSync(file, 'utf8').trim().split('\n');
    };
    const sentences = await linesOf(true);
    expect(sentences[0]).toMatch(/^\d\d:\d\d:\d\d singled: u1: warning: look \(legs: a; b, gapMs 7\)$/);
    expect(sentences.filter((line) => line.startsWith('    at ')).length).toBeGreaterThan(0);
    expect(sentences.at(-1)).toBe('singled: cannot go on: cannot read /x: no such file');
    // A fatal line may overtake those before it.
    const json = (await linesOf(false)).map((line) => JSON.parse(line));
    const errorOf = (name: string) => json.find(({ level }) => level === name).err;
    expect(errorOf('error').stack).toContain('a bug');
    expect(errorOf('fatal')).toEqual({
      type: 'ConfigError',
      code: 'ERR_CONFIG_FILE',
      message: wrong.message,
    });
  });

  it('names the mirror of the log that a line is about, where somebody knows it', async () => {
    const file = path.join(scratchDirectory(), 'out');
    const { logger, close } = createLogger({ name: 'singled', fd: fs.openSync(file, 'w') });
    logger.warn({ uuid: 'u1' }, 'before');
    nameMirrors(logger, (uuid) => (uuid === 'u1' ? 'm' : null));
    logger.warn({ uuid: 'u1', device: '/dev/log' }, 'known');
    logger.warn({ uuid: 'u2' }, 'not known');
    logger.warn('about none');
    await close(1000);
    const lines = fs.readFileSync(file, 'utf8').trim().split('\n');
    expect(lines.map((line) => JSON.parse(line).mirror)).toEqual([undefined, 'm', undefined, undefined]);
  });

  it('neither blocks nor grows while nobody reads, drops lines, and closes in time', async () => {
    const fifo = path.join(scratchDirectory(), 'pipe');
    execFileSync('mkfifo', [fifo]);
    // Read and write, so that the open does not wait; nobody ever reads, and the pipe takes 64 KiB.
    const fd = fs.openSync(fifo, fs.constants.O_RDWR);
    const reader = fs.openSync(fifo, fs.constants.O_RDWR);
    const logging = createLogger({ name: 'singled', fd });
    const text = 'x'.repeat(10_000);
    const count = Math.ceil((2 * LOG_BACKLOG_BYTES_MAX) / text.length);
    // Whoever waited for a reader would wait until this test is given up, here and when it closes.
    for (let i = 0; i < count; i++) logging.logger.info(text);
    expect(logging.droppedLines()).toBeGreaterThan(count / 4);
    expect(logging.droppedLines()).toBeLessThan(count);
    await logging.close(50);
    // Lets the write that waits in the thread pool end.
    fs.readSync(reader, Buffer.alloc(1 << 20));
    fs.closeSync(reader);
  });
});

describe('endProcess', () => {
  const source = new URL('../src/base/end-process.ts', import.meta.url).pathname;

  /** Runs endProcess in a process whose thread pool is stuck in the open of a FIFO, or is idle. */
  function end(code: number, stuck: boolean): { status: number | null; signal: string | null } {
    const directory = scratchDirectory();
    const body = fs
      .readFileSync(source, 'utf8')
      .replace(/: (boolean|number|void)\b/g, '')
      .replaceAll('export ', '');
    const script = path.join(directory, 'end.cjs');
    execFileSync('mkfifo', [path.join(directory, 'fifo')]);
    const stall = stuck
      ? `require('fs').open(${JSON.stringify(path.join(directory, 'fifo'))}, 'r', () => {});`
      : '';
    fs.writeFileSync(script, `${body}\n${stall}\nsetTimeout(() => endProcess(${code}, 50), 50);`);
    return spawnSync(process.execPath, [script], { timeout: 10_000, killSignal: 'SIGABRT' });
  }

  it('keeps the exit code where nothing stalls', () => {
    expect(end(0, false)).toMatchObject({ status: 0, signal: null });
    expect(end(69, false)).toMatchObject({ status: 69, signal: null });
  });

  it('ends by a signal where a file system call stalls', () => {
    expect(end(0, true)).toMatchObject({ signal: 'SIGTERM' });
    expect(end(70, true)).toMatchObject({ signal: 'SIGKILL' });
  });
});

const LOG: LogStatus = {
  uuid: 'u"1',
  luid: '0xffff888003a1c000',
  dmName: 'm',
  type: 'disk',
  state: 'live',
  targetSectors: 2048,
  regionSizeSectors: 1024,
  regionCount: 2,
  inSyncCount: 1,
  dirtyCount: 1,
  recovering: null,
  logDevice: '/dev/log',
  deviceStatus: 'A',
  lazyCount: 0,
  requests: 40,
  writes: 3,
  bytesWritten: 4096,
  legFlushes: 2,
  legFlushFailures: 1,
  legFailures: 2,
  lazyHits: 5,
};

describe('metrics', () => {
  it('read plain counters when asked, and at no other time', async () => {
    let reads = 0;
    let total = 5;
    const metrics = new Metrics();
    metrics.counter('x_total', 'Help.', () => {
      reads++;
      return total;
    });
    expect(reads).toBe(0);
    expect(await metrics.text()).toContain('# TYPE x_total counter\nx_total 5\n');
    total = 9;
    expect(await metrics.text()).toContain('x_total 9\n');
    expect(reads).toBe(2);
  });

  it('show transport and logs; a destroyed log is gone, and one scrape takes one snapshot', async () => {
    const since = '1970-01-01T00:01:00.000Z';
    const legs = [{ name: 'sdb', deviceNumber: null, state: 'missing', staleSince: since } as const];
    const failedLog = { device: 'sdc', since };
    let logs: LogStatus[] = [LOG, { ...LOG, luid: '0x2', deviceStatus: 'F', recovering: 0, legs, failedLog }];
    let snapshots = 0;
    const metrics = daemonMetrics((): DaemonStatus => {
      snapshots++;
      return {
        version: '1',
        pid: 1,
        uptimeSeconds: 3,
        transport: { name: 'batch', received: 7, pollIdleNs: 2e9 },
        logs,
      };
    });
    const text = await metrics.text();
    expect(snapshots).toBe(1);
    expect(text).toContain('dmlog_build_info{version="1",transport="batch"} 1');
    expect(text).toContain('dmlog_transport_received_total 7');
    expect(text).toContain('dmlog_transport_poll_idle_seconds_total 2');
    expect(text).toContain('dmlog_logs 2');
    const labels = (luid: string): string => `{uuid="u\\"1",luid="${luid}",name="m",type="disk"}`;
    expect(text).toContain(`dmlog_log_size_bytes${labels(LOG.luid)} 1048576`);
    expect(text).toContain(`dmlog_log_healthy${labels(LOG.luid)} 1`);
    expect(text).toContain(`dmlog_log_healthy${labels('0x2')} 0`);
    expect(text).toContain(`dmlog_log_recovering${labels('0x2')} 1`);
    expect(text).toContain(`dmlog_log_device_missing${labels('0x2')} 1`);
    expect(text).toMatch(/^dmlog_leg_stale_since_seconds{.*leg="sdb".*state="missing"} 60$/m);
    expect(text).toContain(`dmlog_log_requests_total${labels(LOG.luid)} 40`);
    expect(text).toContain(`dmlog_log_lazy_hits_total${labels(LOG.luid)} 5`);
    expect(text).toContain('# TYPE dmlog_log_leg_flush_failures_total counter');
    await new Promise((resolve) => setImmediate(resolve));
    logs = [LOG];
    const later = await metrics.text();
    expect(snapshots).toBe(2);
    expect(later).toContain('dmlog_logs 1');
    expect(later).not.toContain('luid="0x2"');
  });

  it('have no sample of what a node does not know while it does not take part in a clustered log', async () => {
    const scrape = (shown: ClusterStatus): Promise<string> =>
      daemonMetrics(() => ({
        version: '1',
        pid: 1,
        uptimeSeconds: 3,
        transport: { name: 'batch' },
        logs: [{ ...LOG, cluster: shown }],
      })).text();
    const ofState = /^dmlog_(log_(in_sync|dirty)_regions|cluster_(position|nodes_live|regions_in_doubt))\{/gm;
    expect((await scrape(CLUSTER)).match(ofState)).toHaveLength(5);
    const alone = {
      ...CLUSTER,
      quorate: false,
      phase: 'introducing',
      position: 0,
      digest: null,
      members: [],
    };
    const text = await scrape(alone);
    expect(text.match(ofState)).toBeNull();
    expect(text).toMatch(/^dmlog_log_regions\{.*\} 2$/m);
    expect(text).toMatch(/^dmlog_cluster_operational\{.*\} 0$/m);
  });
});
