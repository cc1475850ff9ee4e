import { beforeAll, describe, expect, it } from 'vitest';
import { guestProgram } from '../src/guest-program.js';
import { disk, legsEqual, type Machine, mirrorTable, regionsThatDiffer } from '../src/index.js';
import { type Daemon, startSingled } from '../src/singled.js';
import { BLOCK_BYTES, interleaved, lostWrites, Writer } from './block-writer.js';
import { decodeDiskLog, useLab } from './support.js';

/**
 * What singled promises to the user of one machine, each promise kept once: the other scenarios try harder to
 * have it broken.
 */
const lab = useLab();

const REGION_SECTORS = 128;
const REGION_BYTES = REGION_SECTORS * 512;
const REGIONS = 64;
/** The first half is written; the other stays clean. */
const BLOCKS = (REGIONS * REGION_BYTES) / BLOCK_BYTES / 2;
/** A write has reached the second leg so much later: a cut finds some that only the first leg has. */
const LEG_DELAY_MS = 150;

/**
 * Regions are called clean sooner than by default, as the power is to be cut when some are and others are
 * not. Marks ahead end well before the last region. Otherwise that region can be the only clean one that is
 * left for the comparison of the legs at a start, which then finds the canary.
 */
const DAEMON = { args: ['--lazy-clear-ms', '300', '--mark-ahead-bytes', String(16 * REGION_BYTES)] };

const disks = { leg0: disk('4M'), leg1: disk('4M'), log: disk('64K') };
const writers: Writer[] = [];
let machine: Machine;
let singled: Daemon;

/** The second leg lies under a device that can be made slow. */
async function boot(): Promise<void> {
  machine = await lab().boot({ disks, modules: ['dm-delay'] });
  await machine.dmCreate('leg1', `0 ${disks.leg1.sectors} linear ${machine.device('leg1')} 0`);
  singled = await startSingled(machine, DAEMON);
}

const createMirror = () =>
  machine.dmCreate(
    'm',
    mirrorTable({
      lengthSectors: disks.leg0.sectors,
      log: { kind: 'userspace', uuid: 'LVM-m', type: 'disk', args: [machine.device('log'), REGION_SECTORS] },
      legs: [machine.device('leg0'), '/dev/mapper/leg1'],
      features: ['handle_errors'],
    }),
  );

/** Writes until it is ended; `id` tells its blocks from those of other writers. */
async function write(id: number): Promise<Writer> {
  const first = 1 + Math.max(0, ...writers.map(({ reached }) => reached));
  const share = interleaved(BLOCKS, 2, id);
  const program = await guestProgram('block-writer');
  const init = { mirror: 'm', device: '/dev/mapper/m', nodeId: id, first, share, writes: 0 };
  const writer = await Writer.start(machine, program, init);
  writers.push(writer);
  return writer;
}

/** Regions copied since the boot: a copy is written to the second leg alone, all else to both. */
async function copied(): Promise<number> {
  const files = ['leg0', 'leg1'].map((leg) => `/sys/block/${machine.device(leg).slice('/dev/'.length)}/stat`);
  const { stdout } = await machine.run(`cat ${files.join(' ')}`);
  const [first, second] = stdout.trim().split('\n');
  const sectors = (line = '') => Number(line.trim().split(/\s+/)[6]);
  return (sectors(second) - sectors(first)) / REGION_SECTORS;
}

const dirtyRegions = () => decodeDiskLog(disks.log.read(), REGIONS).dirtyRegions;
const differing = () => regionsThatDiffer(disks.leg0, disks.leg1, REGION_BYTES, REGIONS);

beforeAll(async () => {
  disks.leg0.randomize(1);
  disks.leg1.randomize(2);
  await boot();
});

describe('a mirror with a log of singled', () => {
  it('is made, and its legs are equal when it is in sync', async () => {
    const content = disks.leg0.read();
    await createMirror();
    expect(await machine.waitInSync('m')).toMatchObject({ regionCount: REGIONS, legHealth: 'AA' });
    expect(disks.leg1.read().equals(content)).toBe(true);
    expect(disks.leg0.read().equals(content)).toBe(true);
  });

  it('goes on when singled is killed while it is written: nothing is lost, nothing is copied anew', async () => {
    const before = await copied();
    const writing = await Promise.all([write(1), write(2)]);
    const more = () => Promise.all(writing.map((writer) => writer.more(10)));
    await more();
    await singled.stop('SIGKILL');
    singled = await startSingled(machine, DAEMON);
    await more();
    for (const writer of writing) await writer.end();
    expect(await machine.dmStatus('m')).toMatchObject({ inSyncCount: REGIONS, legHealth: 'AA' });
    expect(await copied()).toBe(before);
    expect(lostWrites(disks.leg0, writers)).toEqual([]);
    expect(legsEqual(disks.leg0, disks.leg1)).toBe(true);
  });

  it('loses nothing in a power cut: what may differ is marked, and only that is copied', async () => {
    await machine.dmSuspend('leg1');
    const slow = `${machine.device('leg1')} 0`;
    await machine.dmReload('leg1', `0 ${disks.leg1.sectors} delay ${slow} 0 ${slow} ${LEG_DELAY_MS}`);
    await machine.dmResume('leg1');
    await expect.poll(dirtyRegions).toEqual([]);
    const writing = await Promise.all([write(1), write(2)]);
    await Promise.all(writing.map((writer) => writer.more(5)));
    await machine.powerCut();

    const dirty = dirtyRegions();
    expect(differing().filter((region) => !dirty.includes(region))).toEqual([]);
    // Stays, as a clean region is not copied: that is what a dirty log is for.
    const canary = REGIONS - 1;
    const at = (canary + 1) * REGION_BYTES - 8;
    const bytes = disks.leg1.read(at, 8);
    disks.leg1.write(
      at,
      bytes.map((byte) => byte ^ 0xff),
    );

    await boot();
    await createMirror();
    expect(await machine.waitInSync('m')).toMatchObject({ regionCount: REGIONS, legHealth: 'AA' });
    expect(await copied()).toBe(dirty.length);
    expect(differing()).toEqual([canary]);
    disks.leg1.write(at, bytes);
    expect(lostWrites(disks.leg1, writers)).toEqual([]);
    await machine.dmRemove('m');
    await singled.stop();
    await machine.halt();
  });
});
