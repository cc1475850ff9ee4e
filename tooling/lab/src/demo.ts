/**
 * What `npm start` shows: a real kernel whose mirror keeps its dirty log with singled, a power cut in the
 * middle of writes, and what is copied afterwards. Ends with status 0 only if the cut left the legs different,
 * they are equal at the end, and no clean region was copied.
 */

import { sleep, waitUntil } from '@dmlog/base';
import cliProgress from 'cli-progress';
import { disk, type Lab, legsEqual, type Machine, mirrorTable, openLab, regionsThatDiffer } from './index.js';
import { dirtyRegions, readImageState, regionMap } from './region-map.js';
import { type Daemon, startSingled } from './singled.js';

const LEG_MIB = 32;
const REGION_SECTORS = 512; // 256 KiB
const SECTORS = LEG_MIB * 2048;
const REGIONS = SECTORS / REGION_SECTORS;
/** The second leg answers this much later than the first. */
const SLOW_LEG_MS = 50;
/** Each has its own part of the mirror, and one write under way at a time. */
const WRITERS = 4;
/** The writers get this long before the second leg stalls. */
const WRITE_MS = 2500;
/** For what takes a moment on an idle machine. */
const WAIT_MS_MAX = 120_000;
const STATUS_MS = 150;

const startedAt = performance.now();
const say = (text = '') => console.log(text);
const seconds = () => ((performance.now() - startedAt) / 1000).toFixed(0).padStart(3);
const chapter = (text: string) => say(`\n[${seconds()} s] ${text}`);

const disks = { fast: disk(`${LEG_MIB}M`), slow: disk(`${LEG_MIB}M`), log: disk('1M') };
const differingRegions = (): number[] =>
  regionsThatDiffer(disks.fast, disks.slow, REGION_SECTORS * 512, REGIONS);

async function boot(lab: Lab): Promise<{ machine: Machine; singled: Daemon }> {
  const machine = await lab.boot({ disks, modules: ['dm-delay'] });
  const singled = await startSingled(machine);
  const slow = machine.device('slow');
  await machine.dmCreate('slowleg', `0 ${SECTORS} delay ${slow} 0 0 ${slow} 0 ${SLOW_LEG_MS}`);
  return { machine, singled };
}

function table(machine: Machine): string {
  return mirrorTable({
    lengthSectors: SECTORS,
    log: {
      kind: 'userspace',
      uuid: 'demo-mirror',
      type: 'disk',
      args: [machine.device('log'), REGION_SECTORS],
    },
    legs: [machine.device('fast'), '/dev/mapper/slowleg'],
  });
}

/**
 * Creates the mirror, watches it until it is in sync, and returns how many regions were in sync to begin
 * with.
 */
async function resync(machine: Machine, singled: Daemon): Promise<number> {
  const mirror = table(machine);
  say(`  dmsetup create mirror --table "${mirror}"`);
  await machine.dmCreate('mirror', mirror);
  const bar = new cliProgress.SingleBar(
    {
      format: '  resync {bar} {value}/{total} regions',
      hideCursor: true,
      noTTYOutput: true,
      notTTYSchedule: 2000,
      stream: process.stdout,
    },
    cliProgress.Presets.shades_classic,
  );
  let status = await machine.dmStatus('mirror');
  bar.start(status.regionCount, status.inSyncCount);
  while (status.inSyncCount < status.regionCount) {
    await sleep(STATUS_MS);
    status = await machine.dmStatus('mirror');
    bar.update(status.inSyncCount);
  }
  bar.stop();
  // The daemon's log tells, as the first regions are in sync again before the status can be asked.
  const resumed = singled.lines().find(({ msg }) => msg === 'log resumed from its image');
  return Number(resumed?.['inSync']);
}

async function main(): Promise<number> {
  chapter('getting the real kernel ready (Debian user-mode-linux; downloaded once)');
  const lab = await openLab();
  try {
    return await story(lab);
  } finally {
    await lab.close();
  }
}

async function story(lab: Lab): Promise<number> {
  disks.fast.randomize(1);
  disks.slow.randomize(2);
  chapter(
    `Linux ${lab.kernelVersion} boots as a process, singled inside; the legs hold different random data`,
  );
  const { machine: first, singled: firstSingled } = await boot(lab);
  await resync(first, firstSingled);
  // Lazy clear keeps what was recovered dirty for a while.
  await waitUntil(() => dirtyRegions(readImageState(disks.log)).length === 0, WAIT_MS_MAX, STATUS_MS);
  say(
    `\n  region map on the log device (█ clean, ░ dirty), ${REGIONS} regions of ${REGION_SECTORS / 2} KiB:`,
  );
  say(regionMap(readImageState(disks.log).clean));

  chapter(`${WRITERS} writers write all over the mirror; the second leg stalls, and the power is cut`);
  const writers = Array.from({ length: WRITERS }, (_, part) =>
    first.start(`sh -c '${writerScript(part)}'`).then((writer) => writer.exited.catch(() => undefined)),
  );
  await sleep(WRITE_MS);
  // From here on, the next write of each writer reaches the first leg only, and never ends.
  await first.dmSuspend('slowleg', { nolockfs: true });
  await waitUntil(() => differingRegions().length >= WRITERS, WAIT_MS_MAX, STATUS_MS);
  await first.powerCut();
  await Promise.allSettled(writers);
  const image = readImageState(disks.log);
  const dirty = new Set(dirtyRegions(image));
  const differing = differingRegions();
  const missed = differing.filter((region) => !dirty.has(region));
  say('  × regions whose legs differ, ░ dirty on the log, █ clean:');
  say(regionMap(image.clean, new Set(differing)));
  say(
    `  ${differing.length} regions differ between the legs, ${dirty.size} are dirty on the log, ${missed.length} were missed`,
  );

  chapter('the machine boots again');
  const { machine: second, singled: secondSingled } = await boot(lab);
  const inSyncAtStart = await resync(second, secondSingled);
  await second.dmRemove('mirror');
  await second.dmRemove('slowleg');
  await second.halt();
  const equal = legsEqual(disks.fast, disks.slow);
  const resynced = REGIONS - inSyncAtStart;

  chapter('summary');
  say(`  regions of the mirror             ${REGIONS}`);
  say(`  legs differed after the power cut ${differing.length}`);
  say(`  dirty on the log                  ${dirty.size}`);
  say(`  resynced after the boot           ${resynced}`);
  say(`  differing but clean (must be 0)   ${missed.length}`);
  say(`  legs equal now                    ${equal ? 'yes, byte for byte' : 'NO'}`);
  const good = differing.length > 0 && equal && missed.length === 0 && resynced === dirty.size;
  say(
    good ? '\nOnly what was dirty was resynced, and nothing was lost.' : '\nThis is wrong: please report it.',
  );
  return good ? 0 : 1;
}

/** Random 4 KiB direct writes, without end. `$RANDOM` is not in sh: awk draws the numbers. */
function writerScript(part: number): string {
  const blocks = (LEG_MIB << 20) / 4096 / WRITERS;
  const offsets = `awk "BEGIN { srand(${part + 1}); for (;;) print ${part * blocks} + int(rand() * ${blocks}) }"`;
  return `${offsets} | while read at; do dd if=/dev/urandom of=/dev/mapper/mirror bs=4k count=1 seek=$at oflag=direct conv=notrunc status=none; done`;
}

process.exitCode = await main();
