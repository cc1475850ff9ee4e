import { expect, it } from 'vitest';
import { type Disk, disk, legsEqual, type Machine, mirrorTable } from '../src/index.js';
import { type Daemon, startSingled } from '../src/singled.js';
import { useLab } from './support.js';

/**
 * A leg with a volatile cache takes a write, fails the flush that should have made it last, loses it, and
 * works again. Without `handle_errors` the kernel has the failure only until the next write; then its letters say
 * that all is well.
 */
const lab = useLab();
const SECTORS = 32_768;
const REGION = 1024;
const POLL = { timeout: 60_000, interval: 300 };

const good = (below: string) => `0 ${SECTORS} linear ${below} 0`;
/** Takes writes and drops them: a cache that is lost. */
const forgetful = (below: string) => `0 ${SECTORS} flakey ${below} 0 0 3600 1 drop_writes`;
const failing = (below: string) => `0 ${SECTORS} flakey ${below} 0 0 3600 1 error_writes`;
/** Keeps writes until it is suspended. Reads and flushes overtake them. */
const stalling = (below: string) => `0 ${SECTORS} delay ${below} 0 0 ${below} 0 3600000 ${below} 0 0`;

async function exchange(machine: Machine, name: string, table: string): Promise<void> {
  await machine.dmReload(name, table);
  await machine.dmSuspend(name, { noflush: true, nolockfs: true });
  await machine.dmResume(name);
}

/** Two mirrors in one machine, each with legs and a log of its own. */
const MIRRORS = [
  { name: 'held', features: ['handle_errors'] },
  { name: 'plain', features: [] },
] as const;
type Name = (typeof MIRRORS)[number]['name'];
const disks = Object.fromEntries(
  MIRRORS.flatMap(({ name }) => [
    [`${name}0`, disk('16M')],
    [`${name}1`, disk('16M')],
    [`${name}-log`, disk('1M')],
  ]),
) as Record<`${Name}${0 | 1 | '-log'}`, Disk>;

it('an fsync that fails on a leg leaves the region dirty until another table has copied it, with handle_errors and without', async () => {
  const machine = await lab().boot({ disks, modules: ['dm-flakey', 'dm-delay'] });
  const singled = await startSingled(machine, {
    args: ['--log-level', 'info', '--dead-legs', 'hold', '--lazy-clear-ms', '200'],
  });
  const [held, plain] = MIRRORS;
  for (const then of ['writes', 'writes, with no flush due'] as const)
    await play(machine, singled, held, then);
  for (const then of ['writes', 'rests', 'is removed'] as const) await play(machine, singled, plain, then);
  await playLateReport(machine, singled);
  await machine.halt();
});

async function play(
  machine: Machine,
  singled: Daemon,
  { name, features }: (typeof MIRRORS)[number],
  then: 'writes' | 'writes, with no flush due' | 'rests' | 'is removed',
): Promise<void> {
  const below = machine.device(`${name}1`);
  const leg = `${name}-leg`;
  await machine.dmCreate(leg, good(below));
  const table = (syncMode: readonly string[]) =>
    mirrorTable({
      lengthSectors: SECTORS,
      log: {
        kind: 'userspace',
        uuid: name,
        type: 'disk',
        args: [machine.device(`${name}-log`), REGION, ...syncMode],
      },
      legs: [machine.device(`${name}0`), `/dev/mapper/${leg}`],
      features,
    });
  await machine.dmCreate(name, table(['nosync']));

  const seen = async () => {
    const log = (await singled.status()).logs.find(({ uuid }) => uuid === name);
    return {
      needsTable: log?.needsTable,
      dirtyCount: log?.dirtyCount,
      flushed: (log?.legFlushes ?? 0) > 0,
    };
  };
  await singled.set({ lazyClearMs: 200 });
  // None of this is a failure, although the kernel counts events.
  await machine.dmSuspend(name);
  await machine.dmResume(name);
  await machine.run(
    `dmsetup rename ${name} ${name}-x; dd if=/dev/urandom of=/dev/mapper/${name}-x bs=4096 count=1 seek=900 oflag=direct`,
  );
  await expect.poll(seen, POLL).toEqual({ needsTable: null, dirtyCount: 0, flushed: true });
  await machine.run(`dmsetup rename ${name}-x ${name}`);

  // No flush of the daemon's own may meet the failure.
  await singled.set({ lazyClearMs: 3_600_000 });
  await exchange(machine, leg, forgetful(below));
  await machine.run(`dd if=/dev/urandom of=/dev/mapper/${name} bs=4096 count=1 seek=384 oflag=direct`);
  await exchange(machine, leg, failing(below));
  const fsync = await machine.start(`sync /dev/mapper/${name}`);
  await expect.poll(async () => (await machine.dmStatus(name)).legHealth, POLL).toBe('AD');
  await exchange(machine, leg, good(below));
  if (then === 'is removed') {
    await fsync.exited;
    await machine.dmRemove(name);
    await machine.dmCreate(name, table([]));
  } else {
    const writes = then !== 'rests';
    if (writes) await machine.run(`dd if=/dev/zero of=/dev/mapper/${name} bs=4096 count=1 oflag=direct`);
    if (then !== 'writes, with no flush due') await singled.set({ lazyClearMs: 200 });
    await expect.poll(seen, POLL).toMatchObject({ needsTable: 'lost-writes', dirtyCount: writes ? 2 : 1 });
    expect((await machine.dmStatus(name)).legHealth).toBe(writes && name === 'plain' ? 'AA' : 'AD');
    await exchange(machine, name, table([]));
    await fsync.exited;
  }
  await machine.waitInSync(name);
  await machine.run(`dmsetup remove --retry ${name} ${leg}`);
  expect(legsEqual(disks[`${name}0`], disks[`${name}1`]), `${name} ${then}`).toBe(true);
}

/** The kernel reports a failed write only when the other leg has answered. The daemon's flush comes first. */
async function playLateReport(machine: Machine, singled: Daemon): Promise<void> {
  const [first, second] = [machine.device('held0'), machine.device('held1')];
  // The leg lies above dm-delay, which counts a write only when it passes it on.
  await machine.dmCreate('queue', good(first));
  await machine.dmCreate('slow', good('/dev/mapper/queue'));
  await machine.dmCreate('lossy', good(second));
  const table = mirrorTable({
    lengthSectors: SECTORS,
    log: { kind: 'userspace', uuid: 'late', type: 'disk', args: [machine.device('held-log'), REGION] },
    legs: ['/dev/mapper/slow', '/dev/mapper/lossy'],
    features: ['handle_errors'],
  });
  await machine.dmCreate('late', table);
  await machine.waitInSync('late');
  const log = async () => (await singled.status()).logs.find(({ uuid }) => uuid === 'late');
  const write = (block: number) =>
    `dd if=/dev/urandom of=/dev/mapper/late bs=4096 count=1 seek=${block} oflag=direct`;
  const writesEnded = async () =>
    (await machine.run('cat /sys/block/$(dmsetup info -c --noheadings -o blkdevname lossy)/stat')).stdout
      .trim()
      .split(/\s+/)[4];
  await expect.poll(log, POLL).toMatchObject({ dirtyCount: 0 });

  await singled.set({ lazyClearMs: 3_600_000 });
  await exchange(machine, 'lossy', forgetful(second));
  await machine.run(write(384));
  await exchange(machine, 'queue', stalling(first));
  await exchange(machine, 'lossy', failing(second));
  const before = await writesEnded();
  const stalled = await machine.start(write(0));
  await expect.poll(writesEnded, POLL).not.toBe(before);
  await exchange(machine, 'lossy', good(second));

  const flushes = (await log())?.legFlushes ?? 0;
  await singled.set({ lazyClearMs: 200 });
  await expect.poll(async () => (await log())?.legFlushes, POLL).toBeGreaterThan(flushes);
  await machine.run('sleep 2');
  expect(await log()).toMatchObject({ needsTable: null, dirtyCount: 2 });
  await exchange(machine, 'queue', good(first));
  await expect.poll(log, POLL).toMatchObject({ needsTable: 'lost-writes', dirtyCount: 2 });
  await exchange(machine, 'late', table);
  await stalled.exited;
  await machine.waitInSync('late');
  await machine.run('dmsetup remove --retry late slow queue lossy');
  expect(legsEqual(disks.held0, disks.held1)).toBe(true);
}
