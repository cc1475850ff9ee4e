import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { guestProgram } from '../src/guest-program.js';
import { disk, legsEqual, type Machine, mirrorTable } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { Writer } from './block-writer.js';
import { becomesHot, DIRECT_WRITES } from './direct-rig.js';
import { DMLOGCTL } from './legs-rig.js';
import { useLab } from './support.js';

/**
 * A machine of 128 MiB whose memory other processes use up, while dirty pages of the mirror wait to be
 * written back through it.
 */
const lab = useLab();

/** 10 in a full run. */
const ROUNDS = Number(process.env['DMLOG_MEMORY_ROUNDS'] ?? 1);
/** Both serve this mirror by the same code; clusterd has more of it. */
const [DAEMON, startDaemon] =
  process.env['DMLOG_MEMORY_DAEMON'] === 'clusterd'
    ? (['clusterd', startClusterd] as const)
    : (['singled', startSingled] as const);
const MEMORY_MIB = 128;
/** On demand: no write takes longer (docs/operating/daemons.md says what it waits for). */
const PROGRESS_MS_MAX = Number(process.env['DMLOG_MEMORY_PROGRESS_MS_MAX'] ?? Number.POSITIVE_INFINITY);
/** On demand: the daemon answers each question within that. Its own share of the above. */
const ANSWER_MS_MAX = Number(process.env['DMLOG_MEMORY_ANSWER_MS_MAX'] ?? Number.POSITIVE_INFINITY);
/** Nothing waits for ever: for what needs several of the kernel's kills, on a busy host. */
const PRESSURE_MS_MAX = 300_000;
/** Of the daemon: V8's heap is larger while it compiles what has become hot. */
const GROWTH_MIB_MAX = 16;
const WARM_WRITES = 200;
/** What is installed beside the daemon. */
const SYSCTLS = fileURLToPath(new URL('../../../packaging/sysctl.d/dmlog.conf', import.meta.url));
/**
 * 2 MiB, as LVM makes them. Smaller regions are more marks, and for more than 16 at a time the kernel's own
 * log waits for memory (docs/operating/daemons.md).
 */
const REGION_SECTORS = 4096;
const LEG_MIB = 24;
/** The writer has what is before it. */
const DIRTY_FROM_MIB = 4;
const BLOCKS = DIRTY_FROM_MIB << 8;
const REGIONS = (LEG_MIB << 11) / REGION_SECTORS;

/** What measures is never the victim. */
const SPARED = `sh -c 'echo -1000 > /proc/self/oom_score_adj; exec "$@"' -`;
/** Runs `command` again and again, until told to end. The kernel kills what it runs and never the loop. */
const again = (command: string) =>
  `${SPARED} sh -c 'while [ ! -e /run/tmp/enough ]; do sh -c "echo 1000 > /proc/self/oom_score_adj; exec ${command}"; done'`;
/** Allocates until it is killed: `tail` keeps all of a line that never ends. */
const HOG = again('tail /dev/zero');
/** Dirties pages of the mirror, half of what the machine has. */
const DIRTY = again(
  `dd if=/dev/urandom of=/dev/mapper/m bs=64k count=${(LEG_MIB - DIRTY_FROM_MIB) << 4} seek=${DIRTY_FROM_MIB << 4} conv=notrunc status=none`,
);

async function createMirror(machine: Machine): Promise<void> {
  const [log, ...legs] = ['log', 'leg0', 'leg1'].map((key) => machine.device(key)) as [
    string,
    string,
    string,
  ];
  if (DIRECT_WRITES) {
    await machine.run(
      `${DMLOGCTL} mirror create m --leg ${legs.join(' ')} --log ${log} --region-size ${REGION_SECTORS}s --sync nosync --direct-writes`,
    );
    return;
  }
  await machine.dmCreate(
    'm',
    mirrorTable({
      lengthSectors: REGIONS * REGION_SECTORS,
      log: { kind: 'userspace', uuid: 'LVM-memory', type: 'disk', args: [log, REGION_SECTORS] },
      legs,
      features: ['handle_errors'],
    }),
  );
  await machine.waitInSync('m');
}

describe(`${DAEMON} in ${MEMORY_MIB} MiB`, { tags: 'long' }, () => {
  it(
    'serves on while memory is exhausted: the mirror makes progress, the daemon is never the victim and does not grow',
    async () => {
      const leg = `${LEG_MIB}M`;
      const program = await guestProgram('block-writer');
      const disks = { leg0: disk(leg), leg1: disk(leg), log: disk('1M') };
      const machine = await lab().boot({
        disks,
        memoryMiB: MEMORY_MIB,
        modules: DIRECT_WRITES ? ['dm-delay'] : [],
      });
      await machine.run(`sysctl -p ${SYSCTLS}`);
      const daemon = await startDaemon(machine, {
        args: ['--log-level', 'info', ...(DIRECT_WRITES ? [] : ['--unsafe-accept-user-requests'])],
        // As under a service manager: the process executes itself once more, so that V8's threads are
        // flushers, too.
        env: { NOTIFY_SOCKET: '@dmlog-lab-nobody' },
      });
      const { pid } = daemon.process;
      expect((await machine.run(`cat /proc/${pid}/oom_score_adj`)).stdout.trim()).toBe('-1000');
      expect((await machine.run(`grep VmLck /proc/${pid}/status`)).stdout).toMatch(/[1-9]\d+ kB/);
      expect(daemon.lines().filter(({ msg }) => String(msg).startsWith('under memory pressure'))).toEqual([]);
      await createMirror(machine);
      /**
       * How often the kernel has killed for want of memory: from outside, since a command in the machine
       * waits for memory too.
       */
      const kills = () => machine.console().match(/^Out of memory: Killed process/gm)?.length ?? 0;
      const killsMoreThan = (count: number) =>
        expect.poll(kills, { timeout: PRESSURE_MS_MAX, interval: 200 }).toBeGreaterThan(count);
      const residentKiB = async () =>
        Number(/VmRSS:\s*(\d+)/.exec((await machine.run(`cat /proc/${pid}/status`)).stdout)?.[1]);

      // Through the log to both legs, and on the medium: nothing of it is in a cache. Its own memory is
      // locked, and its priority is that of the others.
      const writer = await Writer.start(machine, `${SPARED} nice -n -10 ${program}`, {
        mirror: 'm',
        device: '/dev/mapper/m',
        nodeId: 1,
        first: 1,
        share: { first: 0, step: 17, count: BLOCKS, span: BLOCKS },
        writes: 0,
      });
      await writer.more(WARM_WRITES);
      const log = (await daemon.status()).logs[0];
      if (DIRECT_WRITES) await becomesHot({ singled: daemon });
      // A daemon that answers users exchanges no tables, and so has no hot extents.
      const asker = DIRECT_WRITES
        ? null
        : await machine.start(`${SPARED} ${await guestProgram('asker')} ${pid} ${log?.uuid} ${log?.luid}`);
      const before = await residentKiB();
      const hogs = [await machine.start(HOG), await machine.start(DIRTY)];
      await killsMoreThan(0);
      for (let round = 0; round < ROUNDS; round++) {
        const killed = kills();
        await writer.more(8, PRESSURE_MS_MAX);
        await killsMoreThan(killed);
      }
      await machine.run(`${SPARED} touch /run/tmp/enough`, { timeoutMs: PRESSURE_MS_MAX });
      await writer.end();
      asker?.kill('SIGTERM');
      if (asker !== null) expect(await asker.exited, asker.output()).toBe(0);
      const [, answers = 0, slowestAnswerMs] = /^end (\d+) slowest (\d+)$/m.exec(asker?.output() ?? '') ?? [];
      for (const hog of hogs) await hog.exited;
      const after = await residentKiB();
      console.log(
        `${kills()} processes killed; the slowest of ${writer.count} writes took ${writer.slowestMs} ms, of ${answers} answers of the daemon ${slowestAnswerMs ?? 0} ms; resident ${before} KiB, then ${after} KiB`,
      );
      // As far back as the kernel's own log reaches.
      expect(await machine.dmesg()).not.toContain(`Killed process ${pid} `);
      expect((await machine.run(`cat /proc/${pid}/cmdline`)).stdout).toContain(DAEMON);
      expect(daemon.process.running).toBe(true);
      expect(after).toBeLessThan(before + (GROWTH_MIB_MAX << 10));
      expect(writer.slowestMs).toBeLessThan(PROGRESS_MS_MAX);
      if (asker !== null) expect(Number(slowestAnswerMs)).toBeLessThan(ANSWER_MS_MAX);
      const { logs } = await daemon.status();
      expect(logs[0]).toMatchObject({ inSyncCount: REGIONS, deviceStatus: 'A' });
      expect(await machine.dmesg()).not.toMatch(/I\/O error/);
      await (DIRECT_WRITES ? machine.run(`${DMLOGCTL} mirror remove m`) : machine.dmRemove('m'));
      await daemon.stop();
      await machine.halt();
      expect(legsEqual(disks.leg0, disks.leg1)).toBe(true);
    },
    (3 + 2 * ROUNDS) * PRESSURE_MS_MAX,
  );
});
