import { closeSync, constants, openSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { DaemonStatus } from '@dmlog/control';
import { type Cluster, startCluster } from '@dmlog/corosync-lab';
import { judgeHandOvers, Line, underLoad, type Waits } from '../hand-overs.js';
import { allowedCpus, compileNative } from '../native.js';
import { ensureCacheDirectory } from '../paths.js';
import { REGION_COUNTS } from '../rounds.js';
import { median } from '../statistics.js';
import { startSubject } from '../subjects.js';
import { renderVerdicts } from '../table.js';
import type { Verdict } from '../targets.js';
import { placeEngines } from './place.js';

/** Nobody here waits for a ring to break: a busy machine must not break one. */
const TOKEN_MS = 1000;
/** Of each node, half of them with a log on a device that all nodes share. */
const MIRRORS = 4;
const REGIONS = REGION_COUNTS.small;
/** More than the image of such a log. */
const IMAGE_BYTES = 1 << 20;
/**
 * A mirror writes again so many microseconds after a write: three nodes on two processors are to be busy, not
 * choked.
 */
const PAUSE_US = 10_000;

export interface ClusterHandOversOptions {
  /** Of each cluster. */
  readonly count: number;
  /** Sizes of the clusters that are played, one after the other. Default: 1 and 3. */
  readonly sizes?: readonly number[];
  readonly print?: (text: string) => void;
}

/** Of one cluster. */
export interface ClusterHandOvers extends Waits {
  readonly nodes: number;
  /** For each hand-over the milliseconds in which no process read requests, as the new daemon says. */
  readonly gapsMs: readonly number[];
  /** Of each: milliseconds from the wish to join until the new daemon took part in all groups. */
  readonly joinsMs: readonly number[];
  /** Of all logs on all nodes, in the end: regions in doubt, and tables to be reloaded. */
  readonly doubts: number;
}

export interface ClusterHandOversResult {
  readonly clusters: readonly ClusterHandOvers[];
  readonly verdicts: readonly Verdict[];
}

/**
 * clusterd is succeeded by another process `count` times, on one node after the other, while mirrors of all
 * nodes write: what the longest round trip was on any of them. Corosync is real, and so are clusterd's
 * processes; all nodes are on this machine. Absolute times: see `runSteady`.
 */
export async function runClusterHandOvers({
  count,
  sizes = [1, 3],
  print = () => {},
}: ClusterHandOversOptions): Promise<ClusterHandOversResult> {
  const clusters: ClusterHandOvers[] = [];
  const verdicts: Verdict[] = [];
  for (const size of sizes) {
    const one = await playCluster(size, count);
    const where = size === 1 ? ', one node' : `, ${size} nodes`;
    clusters.push(one);
    verdicts.push(...judgeHandOvers(one, one.gapsMs, count, where), {
      target: `nothing in doubt, no table to be reloaded${where}`,
      value: String(one.doubts),
      passed: one.doubts === 0,
    });
    print(`${render(one)}\n`);
  }
  print(`${renderVerdicts(verdicts)}\n`);
  return { clusters, verdicts };
}

async function playCluster(nodes: number, count: number): Promise<ClusterHandOvers> {
  const folder = imageFolder();
  const image = (log: number) => join(folder, imageName(log));
  const images = Array.from({ length: MIRRORS }, (_, log) => image(log)).filter((_, log) => log % 2 === 1);
  const cluster = await startCluster({ nodes, tokenMs: TOKEN_MS });
  const lines: Line[] = [];
  try {
    placeEngines(cluster);
    for (const path of images) {
      writeFileSync(path, '');
      truncateSync(path, IMAGE_BYTES);
    }
    for (const { namespace } of cluster.nodes) {
      const line = await startLine(namespace);
      lines.push(line);
      for (let log = 0; log < MIRRORS; log++) {
        const args = log % 2 === 0 ? 'clustered-core 2 nosync' : `clustered-disk ${image(log)} 2 nosync`;
        await line.subject.driver.open({ log, regions: REGIONS, args });
      }
    }
    return await playHandOvers(cluster, lines, count);
  } finally {
    for (const line of lines) await line.end();
    await cluster.destroy();
    for (const path of images) rmSync(path, { force: true });
  }
}

const imageName = (log: number | string) => `dmlog-hand-over-${process.pid}-${log}.img`;

/**
 * On a tmpfs, so that no disk's pauses are measured; where the kernel's has no direct I/O (before 6.6), on a
 * real file system.
 */
function imageFolder(): string {
  const probe = join('/dev/shm', imageName('probe'));
  try {
    closeSync(openSync(probe, constants.O_RDWR | constants.O_CREAT | constants.O_DIRECT, 0o600));
    return '/dev/shm';
  } catch {
    return ensureCacheDirectory();
  } finally {
    rmSync(probe, { force: true });
  }
}

async function startLine(namespace: string): Promise<Line> {
  const cpus = allowedCpus().join(',');
  return new Line(await startSubject('clusterd', { programs: compileNative(), cpus, namespace }));
}

async function playHandOvers(
  { nodes }: Cluster,
  lines: readonly Line[],
  count: number,
): Promise<ClusterHandOvers> {
  let over = false;
  const load = Promise.all(
    lines.map(({ subject }) => underLoad(subject, MIRRORS, () => over, { pause: PAUSE_US })),
  );
  const gapsMs: number[] = [];
  const joinsMs: number[] = [];
  try {
    for (let i = 0; i < count; i++) {
      const line = lines[i % lines.length]!;
      const next = await Promise.race([succeed(line), load.then(() => null)]);
      if (next === null) break;
      gapsMs.push(next.handOverGapMs ?? Number.NaN);
      joinsMs.push(1000 * Math.max(...next.logs.map(({ cluster }) => cluster?.joinSeconds ?? Number.NaN)));
    }
  } finally {
    over = true;
  }
  const waits = await load;
  let doubts = 0;
  for (const line of lines) {
    const { logs } = await line.until('all logs are in use', takesPart);
    for (const { cluster } of logs)
      doubts += cluster!.needReload.length + cluster!.staleCount + cluster!.givenUpCount;
  }
  return {
    nodes: nodes.length,
    gapsMs,
    joinsMs,
    doubts,
    requests: waits.reduce((sum, { requests }) => sum + requests, 0),
    longestNs: Math.max(...waits.map(({ longestNs }) => longestNs)),
    lost: waits.reduce((sum, one) => sum + one.lost, 0),
  };
}

async function succeed(line: Line): Promise<DaemonStatus> {
  await line.next();
  return line.until('the next daemon takes part in all groups', takesPart);
}

function takesPart({ logs }: DaemonStatus): boolean {
  return logs.length === MIRRORS && logs.every(({ cluster }) => cluster?.phase === 'active');
}

function render({ nodes, gapsMs, joinsMs, requests, longestNs }: ClusterHandOvers): string {
  const times = (ms: readonly number[]) =>
    `${median(ms).toFixed(1)} ms (median), ${Math.max(...ms).toFixed(1)} ms at most`;
  return [
    `${gapsMs.length} hand-overs of clusterd, nodes: ${nodes}, under ${MIRRORS} clustered mirrors' writes on each, ${requests} requests`,
    `nobody read for ${times(gapsMs)}; joins took ${times(joinsMs)}; longest round trip ${(longestNs / 1e6).toFixed(1)} ms`,
  ].join('\n');
}
