import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import { guestProgram } from '../src/guest-program.js';
import { disk, legsEqual, type Machine, mirrorTable } from '../src/index.js';
import { installReleased, RELEASES } from '../src/released.js';
import { type DaemonStatus, startSingled } from '../src/singled.js';
import { BLOCK_BYTES, interleaved, lostWrites, Writer } from './block-writer.js';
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

/** Writes all over the mirror until it is ended. */
async function startWriter(machine: Machine, kind: Kind): Promise<Writer> {
  const share = interleaved((REGIONS * REGION_SECTORS * 512) / BLOCK_BYTES, 1, 1);
  const init = { mirror: kind, device: `/dev/mapper/${kind}`, nodeId: 1, first: 1, share, writes: 0 };
  return Writer.start(machine, await guestProgram('block-writer'), init);
}

describe(`singled is succeeded ${HAND_OVERS} times (DMLOG_HAND_OVER_SEED=${SEED})`, () => {
  it.each(RELEASES)(
    'from %s, under verified writes: no request is lost, none waits long, every log goes on as it was',
    async (release) => {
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
      const installed = await installReleased(machine, 'singled', release);
      const daemon = await startSingled(machine, {
        path: installed.path,
        args: ['--lazy-clear-ms', '0', '--log-level', 'info'],
      });
      for (const kind of KINDS) await machine.dmCreate(kind, tableOf(machine, kind));
      for (const kind of KINDS) await machine.waitInSync(kind);
      const succession = new Succession(machine, daemon);
      const made = succession.said('log created').length;
      const writers = await Promise.all(KINDS.map((kind) => startWriter(machine, kind)));
      const goOn = () => Promise.all(writers.map((writer) => writer.more(20)));
      await goOn();
      await installed.upgrade();

      for (let count = 1; count <= HAND_OVERS; count++) {
        await sleep(between(random, 0, BETWEEN_MS_MAX));
        await succession.next();
        await goOn();
        for (const kind of KINDS) {
          expect(await machine.dmStatus(kind)).toMatchObject({ inSyncCount: REGIONS, legHealth: 'AA' });
        }
      }
      await Promise.all(writers.map((writer) => writer.end()));
      const waitsMs = writers.map(({ slowestMs }) => slowestMs);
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
      const { path } = await installReleased(machine, 'dmlogctl', release);
      const asked = JSON.parse((await machine.run(`node ${path} status --json`)).stdout) as DaemonStatus;
      expect(asked.logs.map(({ uuid }) => uuid).sort()).toEqual(['LVM-core', 'LVM-disk']);
      expect(await machine.dmesg()).not.toMatch(/I\/O error|timed out|Userspace log server not found/);
      for (const kind of KINDS) await machine.dmRemove(kind);
      await machine.run(`kill ${succession.pid}`);
      // Not `waitFor`: the process that it watches has ended with the first hand-over.
      const stopped = () => succession.said('stopped: no log was in use').length;
      await expect.poll(stopped, { timeout: 240_000, interval: 50 }).toBe(1);
      await machine.halt();
      for (const kind of KINDS) {
        const own = writers.filter(({ mirror }) => mirror === kind);
        expect(lostWrites(disks[`${kind}0`], own)).toEqual([]);
        expect(legsEqual(disks[`${kind}0`], disks[`${kind}1`])).toBe(true);
      }
    },
    120_000 + HAND_OVERS * 130_000,
  );
});
