import { describe, expect, it } from 'vitest';
import { fioCommand } from '../src/fio.js';
import { disk, legsEqual, type Machine, mirrorTable } from '../src/index.js';
import { installReleased } from '../src/released.js';
import { type DaemonStatus, startSingled } from '../src/singled.js';
import { between, seededRandom } from './seeded.js';
import { Succession } from './succession.js';
import { useLab } from './support.js';

/**
 * singled is replaced by another process under load, again and again, by SIGHUP: the socket stays open and
 * requests wait in it. The first daemon is a release's, all others are today's.
 */
const lab = useLab();

/** 100 in a full run, of about eight minutes. */
const HAND_OVERS = Number(process.env['DMLOG_HAND_OVERS'] ?? 3);
const SEED = Number(process.env['DMLOG_HAND_OVER_SEED'] ?? Date.now() % 2 ** 32) >>> 0;
/**
 * The longest that a write may take, in milliseconds. By default what shows that the kernel repeated nothing
 * (it does after 15 s); on an idle machine, to look at the promise, 250.
 */
const WAIT_MS_MAX = Number(process.env['DMLOG_HAND_OVER_MS_MAX'] ?? 14_000);
const BETWEEN_MS_MAX = 300;

const REGION_SECTORS = 128;
const REGIONS = 64;
const KINDS = ['disk', 'core'] as const;
type Kind = (typeof KINDS)[number];

function tableOf(machine: Machine, kind: Kind): string {
  return mirrorTable({
    lengthSectors: REGIONS * REGION_SECTORS,
    log: {
      kind: 'userspace',
      uuid: `LVM-${kind}`,
      type: kind,
      args: kind === 'disk' ? [machine.device('log'), REGION_SECTORS] : [REGION_SECTORS],
    },
    legs: [machine.device(`${kind}0`), machine.device(`${kind}1`)],
    features: ['handle_errors'],
  });
}

/**
 * Checksummed writes of 4 KiB to random places, each pass read back, until `/run/tmp/enough` is there. The
 * results of all passes, one after the other.
 */
const load = (kind: Kind) => {
  const size = REGIONS * REGION_SECTORS * 512;
  const pass = fioCommand({
    device: `/dev/mapper/${kind}`,
    pattern: 'randwrite',
    size,
    ioBytes: 256 << 10,
    verify: true,
  });
  return `sh -c '
while [ ! -e /run/tmp/enough ]; do
  ${pass} > /run/tmp/${kind}.fio || { cat /run/tmp/${kind}.fio; exit 1; }
  cat /run/tmp/${kind}.fio >> /run/tmp/${kind}.all
done'`;
};

/** The longest write of all passes in milliseconds, and how many passes there were. */
function slowestWrite(output: string): { passes: number; milliseconds: number } {
  const results = output.split(/^(?=\{$)/m).filter((text) => text.startsWith('{'));
  const longest = results.map((text) => {
    const { jobs } = JSON.parse(text.slice(0, text.lastIndexOf('}') + 1)) as {
      jobs: { error: number; write: { lat_ns: { max: number } } }[];
    };
    expect(jobs[0]?.error).toBe(0);
    return (jobs[0]?.write.lat_ns.max ?? Number.NaN) / 1e6;
  });
  return { passes: results.length, milliseconds: Math.round(Math.max(...longest)) };
}

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

describe(`singled is succeeded ${HAND_OVERS} times (DMLOG_HAND_OVER_SEED=${SEED})`, () => {
  it(
    'under verified writes: no request is lost, none waits long, every log goes on as it was',
    async () => {
      const random = seededRandom(SEED);
      const leg = '4M';
      const disks = {
        disk0: disk(leg),
        disk1: disk(leg),
        core0: disk(leg),
        core1: disk(leg),
        log: disk('1M'),
      };
      const machine = await lab().boot({ disks, memoryMiB: 384 });
      // Every CLEAR is written at once: writes to the log device are under way when the next daemon asks for
      // its place.
      const installed = await installReleased(machine, 'singled');
      const daemon = await startSingled(machine, {
        path: installed.path,
        args: ['--lazy-clear-ms', '0', '--log-level', 'info'],
      });
      for (const kind of KINDS) await machine.dmCreate(kind, tableOf(machine, kind));
      for (const kind of KINDS) await machine.waitInSync(kind);
      const succession = new Succession(machine, daemon);
      const made = succession.said('log created').length;
      const loads = await Promise.all(KINDS.map((kind) => machine.start(load(kind))));
      await installed.upgrade();

      for (let count = 1; count <= HAND_OVERS; count++) {
        await sleep(between(random, 0, BETWEEN_MS_MAX));
        await succession.next();
        for (const kind of KINDS) {
          expect(await machine.dmStatus(kind)).toMatchObject({ inSyncCount: REGIONS, legHealth: 'AA' });
        }
      }
      await machine.run('touch /run/tmp/enough');
      const waitsMs: number[] = [];
      for (const [index, process] of loads.entries()) {
        expect(await process.exited, process.output()).toBe(0);
        const { passes, milliseconds } = slowestWrite(
          (await machine.run(`cat /run/tmp/${KINDS[index]}.all`)).stdout,
        );
        expect(passes).toBeGreaterThan(0);
        waitsMs.push(milliseconds);
      }
      console.log(
        `between two daemons ${Math.max(...succession.gapsMs)} ms at most (${succession.gapsMs.join(', ')}; of which ${succession.parts.join(', ')}); slowest write ${waitsMs.join(' and ')} ms`,
      );
      expect(Math.max(...waitsMs)).toBeLessThan(WAIT_MS_MAX);
      expect(succession.said('log created').length).toBe(made);
      expect(succession.said('log found again as it was').length).toBe(HAND_OVERS * KINDS.length);
      const { logs, transport } = await daemon.status();
      expect(logs.map(({ inSyncCount, state }) => ({ inSyncCount, state }))).toEqual(
        KINDS.map(() => ({ inSyncCount: REGIONS, state: 'live' })),
      );
      expect(transport).toMatchObject({ unknownLogs: 0, overruns: 0 });
      // Who wrote a script for the release's command gets what it reads.
      const { path } = await installReleased(machine, 'dmlogctl');
      const asked = JSON.parse((await machine.run(`node ${path} status --json`)).stdout) as DaemonStatus;
      expect(asked.logs.map(({ uuid }) => uuid).sort()).toEqual(['LVM-core', 'LVM-disk']);
      expect(await machine.dmesg()).not.toMatch(/I\/O error|timed out|Userspace log server not found/);
      for (const kind of KINDS) await machine.dmRemove(kind);
      await machine.run(`kill ${succession.pid}`);
      // Not `waitFor`: the process that it watches has ended with the first hand-over.
      const stopped = () => succession.said('stopped: no log was in use').length;
      await expect.poll(stopped, { timeout: 240_000, interval: 50 }).toBe(1);
      await machine.halt();
      expect(legsEqual(disks.disk0, disks.disk1)).toBe(true);
      expect(legsEqual(disks.core0, disks.core1)).toBe(true);
    },
    120_000 + HAND_OVERS * 130_000,
  );
});
