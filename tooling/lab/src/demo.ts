/**
 * What `npm start` shows: a real kernel whose labelled mirror keeps its dirty log with singled, a power cut in the
 * middle of writes, and what is copied afterwards. Ends with status 0 only if the cut left the legs different,
 * they are equal at the end, and no clean region was copied.
 */

import { sleep, waitUntil } from '@dmlog/base';
import cliProgress from 'cli-progress';
import { disk, type Lab, type Machine, openLab } from './index.js';
import { programPath } from './programs.js';
import { dirtyRegions, type ImageState, readImageState, regionMap } from './region-map.js';
import { type Daemon, startSingled } from './singled.js';

const MIRROR_MIB = 64;
/** Where a small leg has its copy of the log, and the mirror. */
const IMAGE_AT = 1 << 20;
const DATA_AT = 4 << 20;
const REGION_BYTES = 512 << 10;
const REGIONS = (MIRROR_MIB << 20) / REGION_BYTES;
/** Hot extents are a 64th of this. With the default, four of them would be the whole mirror. */
const HOT_BYTES_MAX = 32 << 20;
/** The device that has the legs and the log. */
const INNER = 'mirror-dmlog-writes';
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

const disks = { fast: disk(`${MIRROR_MIB + 5}M`), slow: disk(`${MIRROR_MIB + 5}M`) };
/** Where the two copies of the log differ, clean wins. */
function imageState(): ImageState {
  const [fast, slow] = [readImageState(disks.fast, IMAGE_AT), readImageState(disks.slow, IMAGE_AT)];
  return { ...fast, clean: fast.clean.map((isClean, region) => isClean || slow.clean[region] === true) };
}
const differingRegions = (): number[] =>
  Array.from({ length: REGIONS }, (_, region) => region).filter((region) => {
    const at = DATA_AT + region * REGION_BYTES;
    return !disks.fast.read(at, REGION_BYTES).equals(disks.slow.read(at, REGION_BYTES));
  });

async function boot(lab: Lab): Promise<{ machine: Machine; singled: Daemon }> {
  const machine = await lab.boot({ disks, modules: ['dm-delay'] });
  const singled = await startSingled(machine);
  const slow = machine.device('slow');
  await machine.dmCreate('slowleg', `0 ${disks.slow.sectors} delay ${slow} 0 0 ${slow} 0 ${SLOW_LEG_MS}`);
  return { machine, singled };
}

async function dmlogctl(machine: Machine, command: string): Promise<void> {
  say(`  dmlogctl ${command}`);
  const { stdout } = await machine.run(`node ${programPath('dmlogctl')} ${command}`);
  process.stdout.write(stdout.replace(/^(?=.)/gm, '  '));
}

/** Watches the mirror until it is in sync, and returns how many regions were in sync to begin with. */
async function resync(machine: Machine, singled: Daemon): Promise<number> {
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
  let status = await machine.dmStatus(INNER);
  bar.start(status.regionCount, status.inSyncCount);
  while (status.inSyncCount < status.regionCount) {
    await sleep(STATUS_MS);
    status = await machine.dmStatus(INNER);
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
  chapter(`Linux ${lab.kernelVersion} boots as a process, with singled and two empty disks`);
  const { machine: first } = await boot(lab);
  await first.run(`node ${programPath('dmlogctl')} settings --hot-bytes-max ${HOT_BYTES_MAX}`);
  await dmlogctl(first, `create mirror ${first.device('fast')} /dev/mapper/slowleg`);
  say(`\n  region map in the log (█ clean, ░ dirty), ${REGIONS} regions of ${REGION_BYTES >> 10} KiB:`);
  say(regionMap(imageState().clean));

  chapter(`${WRITERS} writers write in parts of the mirror; the second leg stalls, and the power is cut`);
  const writers = Array.from({ length: WRITERS }, (_, part) =>
    first.start(`sh -c '${writerScript(part)}'`).then((writer) => writer.exited.catch(() => undefined)),
  );
  await sleep(WRITE_MS);
  // From here on, the next write of each writer reaches the first leg only. The log is still written.
  const [slow, head] = [first.device('slow'), DATA_AT / 512];
  const [reads, writes, flushes] = [0, WAIT_MS_MAX, 0].map((ms) => `${slow} ${head} ${ms}`);
  const stalled = `${head} ${disks.slow.sectors - head} delay ${reads} ${writes} ${flushes}`;
  await first.run('dmsetup load slowleg && dmsetup resume --nolockfs slowleg', {
    input: `0 ${head} linear ${slow} 0\n${stalled}\n`,
  });
  await waitUntil(() => differingRegions().length >= WRITERS, WAIT_MS_MAX, STATUS_MS);
  await first.powerCut();
  await Promise.allSettled(writers);
  const image = imageState();
  const dirty = new Set(dirtyRegions(image));
  const differing = differingRegions();
  const missed = differing.filter((region) => !dirty.has(region));
  say('  × regions whose legs differ, ░ dirty on the log, █ clean:');
  say(regionMap(image.clean, new Set(differing)));
  say(
    `  ${differing.length} regions differ between the legs, ${dirty.size} are dirty on the log, ${missed.length} were missed`,
  );

  chapter('the disks move to another machine, which finds them by their labels');
  const { machine: second, singled: secondSingled } = await boot(lab);
  await dmlogctl(second, 'import mirror --force');
  const inSyncAtStart = await resync(second, secondSingled);
  await dmlogctl(second, 'down mirror');
  await second.dmRemove('slowleg');
  await second.halt();
  const equal = differingRegions().length === 0;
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
  const blocks = (MIRROR_MIB << 20) / 4096 / WRITERS;
  const offsets = `awk "BEGIN { srand(${part + 1}); for (;;) print ${part * blocks} + int(rand() * ${blocks / 4}) }"`;
  return `${offsets} | while read at; do dd if=/dev/urandom of=/dev/mapper/mirror bs=4k count=1 seek=$at oflag=direct conv=notrunc status=none; done`;
}

process.exitCode = await main();
