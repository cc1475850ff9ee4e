import { setTimeout as sleep } from 'node:timers/promises';
import { controlRequest, DaemonStatus } from '@dmlog/control';
import type { RunSpec } from './driver.js';
import { allowedCpus, compileNative } from './native.js';
import { REGION_COUNTS } from './rounds.js';
import { median } from './statistics.js';
import { type Subject, startSubject } from './subjects.js';
import { renderVerdicts } from './table.js';
import type { Verdict } from './targets.js';

/** What a hand-over must keep to, on a machine that does nothing else: the longest that any request waits. */
export const HAND_OVER_TARGETS = { roundTripNs: 250_000_000 } as const;

/** Mirrors that write at the same time. */
const MIRRORS = 4;
/** Hand-overs come while a run of so many milliseconds plays; then its round trips are looked at. */
const STRETCH_MS = 2000;
const HAND_OVER_MS_MAX = 60_000;
/** Seldom, as each question takes time from the daemon and from the requests that wait for it. */
const LOOK_AGAIN_MS = 100;

export interface HandOversOptions {
  readonly count: number;
  /** Further arguments of singled. */
  readonly singledArgs?: readonly string[];
  readonly print?: (text: string) => void;
}

/** What became of the requests of a load that hand-overs came into. */
export interface Waits {
  readonly requests: number;
  /** The longest of all round trips. */
  readonly longestNs: number;
  readonly lost: number;
}

export interface HandOversResult extends Waits {
  /** For each hand-over the milliseconds in which no process read requests, as the new daemon says. */
  readonly gapsMs: readonly number[];
  readonly verdicts: readonly Verdict[];
}

/**
 * singled is succeeded by another process `count` times, under the writes of some mirrors: what the longest
 * round trip was. Absolute times: see `runSteady`.
 */
export async function runHandOvers({
  count,
  singledArgs = [],
  print = () => {},
}: HandOversOptions): Promise<HandOversResult> {
  const cpus = allowedCpus().join(',');
  const subject = await startSubject('singled', { programs: compileNative(), cpus, singledArgs });
  const line = new Line(subject);
  try {
    for (let log = 0; log < MIRRORS; log++) {
      await subject.driver.open({ log, regions: REGION_COUNTS.small, args: 'core 2 nosync' });
    }
    let over = false;
    const load = underLoad(subject, MIRRORS, () => over);
    const gapsMs: number[] = [];
    try {
      for (let i = 0; i < count; i++) {
        const next = await Promise.race([line.next(), load.then(() => null)]);
        if (next === null) break;
        gapsMs.push(next.handOverGapMs ?? Number.NaN);
      }
    } finally {
      over = true;
    }
    const measured = { gapsMs, ...(await load) };
    const result = { ...measured, verdicts: judgeHandOvers(measured, gapsMs, count) };
    print(`${render(result)}\n\n${renderVerdicts(result.verdicts)}\n`);
    return result;
  } finally {
    await line.end();
  }
}

/** A daemon and those that take its place, one after the other. */
export class Line {
  readonly subject: Subject;
  /** Of the daemon that answers now. */
  #pid: number;
  readonly #endSuccessor = (): void => {
    if (this.#pid !== this.subject.pid) process.kill(this.#pid, 'SIGTERM');
  };

  constructor(subject: Subject) {
    this.subject = subject;
    this.#pid = subject.pid;
    process.once('exit', this.#endSuccessor);
  }

  /** Asks the daemon for a hand-over; resolves with the next one's status once that can be asked. */
  async next(): Promise<DaemonStatus> {
    const pid = this.#pid;
    process.kill(pid, 'SIGHUP');
    const status = await this.until(`process ${pid} hands over`, (one) => one.pid !== pid);
    this.#pid = status.pid;
    return status;
  }

  /** The daemon's status once it is `wanted`. */
  async until(what: string, wanted: (status: DaemonStatus) => boolean): Promise<DaemonStatus> {
    const until = performance.now() + HAND_OVER_MS_MAX;
    for (;;) {
      try {
        const status = DaemonStatus.parse(await controlRequest(this.subject.controlSocket, 'status'));
        if (wanted(status)) return status;
      } catch (error) {
        // Between two daemons there is no control socket.
        if (performance.now() >= until) throw error;
      }
      if (performance.now() >= until) throw new Error(`waited in vain: ${what}`);
      await sleep(LOOK_AGAIN_MS);
    }
  }

  async end(): Promise<void> {
    process.removeListener('exit', this.#endSuccessor);
    await this.subject.driver.end();
    this.#endSuccessor();
    await this.subject.stop();
  }
}

/** `mirrors` logs of the driver, from the first, write until it is over. */
export async function underLoad(
  subject: Subject,
  mirrors: number,
  isOver: () => boolean,
  spec: Partial<RunSpec> = {},
): Promise<Waits> {
  let [requests, longestNs, lost] = [0, 0, 0];
  while (!isOver()) {
    const report = await subject.run({
      script: 'write',
      log: 0,
      logs: mirrors,
      lanes: mirrors,
      ms: STRETCH_MS,
      strict: true,
      ...spec,
    });
    requests += report.requests;
    lost += report.lost;
    longestNs = Math.max(longestNs, ...Object.values(report.types).map(({ max }) => max));
  }
  return { requests, longestNs, lost };
}

export function judgeHandOvers(
  { longestNs, lost }: Waits,
  gapsMs: readonly number[],
  count: number,
  where = '',
): Verdict[] {
  return [
    {
      target: `no request waits longer than ${HAND_OVER_TARGETS.roundTripNs / 1e6} ms${where}`,
      value: `${(longestNs / 1e6).toFixed(1)} ms`,
      passed: longestNs <= HAND_OVER_TARGETS.roundTripNs,
    },
    { target: `no request without a reply${where}`, value: String(lost), passed: lost === 0 },
    {
      target: `${count} hand-overs${where}`,
      value: String(gapsMs.length),
      passed: gapsMs.length === count && gapsMs.every((gap) => gap >= 0),
    },
  ];
}

function render({ gapsMs, requests, longestNs }: HandOversResult): string {
  return [
    `${gapsMs.length} hand-overs of singled under ${MIRRORS} mirrors' writes, ${requests} requests`,
    `nobody read for ${median(gapsMs).toFixed(1)} ms (median), ${Math.max(...gapsMs).toFixed(1)} ms at most; longest round trip ${(longestNs / 1e6).toFixed(1)} ms`,
  ].join('\n');
}
