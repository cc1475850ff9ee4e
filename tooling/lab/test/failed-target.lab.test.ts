/** @module-tag long */

import type { DaemonStatus } from '@dmlog/control';
import { RequestType } from '@dmlog/protocol';
import { describe, expect, it, vi } from 'vitest';
import { disk, type Machine } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { DATA_AT, LabelledRig, withoutReloads } from './labelled-rig.js';
import { SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const BLOCK = Buffer.from('y\n'.repeat(2048));
const RATE = 16_384;
/** The slow rebuild does not get this far. */
const UNCOPIED = 10 << 20;

const writeAt = (position: number): string =>
  `yes | dd of=/dev/mapper/m bs=4k count=1 iflag=fullblock oflag=direct seek=${position / BLOCK.length}`;

const readOf = (device: string): string =>
  `dd if=/dev/mapper/${device} bs=4k count=1 iflag=direct skip=${UNCOPIED / BLOCK.length}`;

async function putTargetLast(machine: Machine): Promise<void> {
  const input = (await machine.run('dmsetup table m')).stdout
    .replace(/userspace (\d+) (.*) sync /, (_, count, args) => `userspace ${count - 1} ${args} `)
    .replace(/(\S+ 0) (\S+ 0) 1 handle_errors/, '$2 $1 1 handle_errors');
  await machine.run('dmsetup load m && dmsetup resume --noflush m', { input });
}

const KINDS = ['bare', 'labelled'] as const;
type Kind = (typeof KINDS)[number];

/** Legs a and b are complete, and c is being rebuilt. `prepare` runs before c is added. */
async function beginRebuild(kind: Kind, prepare = 'true', bareFlags = '') {
  const disks = { a: disk('16M'), b: disk('16M'), c: disk('16M') };
  const rig = await LabelledRig.boot(lab(), { ...disks, log: disk('1M') });
  await rig.wrap('a', 'b', 'c');
  // Legs without an identity are compared at each reload, which would hide a wrong clean bit.
  await rig.machine.run('for leg in a b c; do dmsetup rename $leg --setuuid LEG-$leg; done');
  const legs = '/dev/mapper/a /dev/mapper/b';
  await rig.ctl(
    kind === 'bare'
      ? `mirror create m --leg ${legs} --log ${rig.machine.device('log')} ${bareFlags}`
      : `create m ${legs}`,
  );
  await rig.becomes('complete', 'complete');
  await rig.daemon.set({ resyncRateMax: RATE });
  const dataAt = kind === 'bare' ? 0 : DATA_AT;
  await rig.machine.run(`dd if=/dev/zero of=/dev/mapper/m bs=11M count=1 oflag=direct && ${prepare}`);
  await rig.ctl('leg add m /dev/mapper/c --no-wait');
  const legsWithBlockAt = (position: number): string[] =>
    Object.entries(disks).flatMap(([name, leg]) =>
      leg.read(dataAt + position, BLOCK.length).equals(BLOCK) ? name : [],
    );
  return { rig, machine: rig.machine, legsWithBlockAt };
}

/** Starts the mirror in the middle of its rebuild. Its reads go through the mirror until `/run/indirect` is removed. */
async function startIndirect(kind: Kind) {
  const rebuild = await beginRebuild(kind, 'true', '--direct-reads --save');
  const { rig, machine } = rebuild;
  await rig.ctl('down m');
  await rig.daemon.stop('SIGTERM');
  const real = (await machine.run('command -v dmsetup')).stdout.trim();
  await machine.run(
    `cd /run; echo resyncRateMax = ${RATE} >slow.toml; touch indirect; mkdir slow; cat >slow/dmsetup; chmod +x slow/dmsetup`,
    {
      input: `#!/bin/sh\ncase "$*" in suspend*reads) while [ -e /run/indirect ]; do sleep 0.1; done;; esac\nexec ${real} "$@"\n`,
    },
  );
  const env = { PATH: `/run/slow:${(await machine.run('echo $PATH')).stdout.trim()}` };
  rig.daemon = await startSingled(machine, { args: ['--config', '/run/slow.toml'], env });
  await rig.ctl('up m');
  return rebuild;
}

describe.for(KINDS)('a %s mirror starts in a rebuild', (kind) => {
  it('its first write waits until reads are direct, and reads go on', async () => {
    const { machine, legsWithBlockAt } = await startIndirect(kind);
    await withoutReloads(machine, async () => {
      const write = await machine.start(`sh -c '${writeAt(UNCOPIED)}'`);
      await vi.waitFor(() => machine.run("grep ' 1$' /sys/block/dm-*/inflight"), SLOW);
      // The worker has seen the write before the second read.
      await machine.run(`${readOf('m')} of=/dev/null && ${readOf('m')} of=/dev/null`);
      expect(legsWithBlockAt(UNCOPIED)).toEqual([]);
      await machine.run('rm /run/indirect');
      expect(await write.exited).toBe(0);
    });
    expect(legsWithBlockAt(UNCOPIED)).toEqual(['a', 'b', 'c']);
    await machine.powerCut();
  });

  it('a reload lets that write pass if reads do not become direct', async () => {
    const { machine, legsWithBlockAt } = await startIndirect(kind);
    await machine.run(writeAt(UNCOPIED));
    expect(legsWithBlockAt(UNCOPIED)).toEqual(['a', 'b', 'c']);
    await machine.powerCut();
  });
});

describe.for([...KINDS, 'hand-written'] as const)('a %s table loses the target of a rebuild', (kind) => {
  it('both sources are complete after the drop, and the first may die', async () => {
    const { rig, machine, legsWithBlockAt } = await beginRebuild(kind === 'labelled' ? kind : 'bare');
    if (kind === 'hand-written') await putTargetLast(machine);
    const written = () => vi.waitFor(() => machine.run('test -e /run/written'), SLOW);
    await withoutReloads(machine, async () => {
      await rig.kill('c');
      await machine.run(`(${writeAt(UNCOPIED)} && touch /run/written) >/dev/null 2>&1 &`);
      const reached = kind === 'hand-written' ? ['a'] : ['a', 'b'];
      await expect.poll(() => legsWithBlockAt(UNCOPIED), SLOW).toEqual(reached);
      if (kind === 'hand-written') await written();
    });
    await written();
    await rig.daemon.process.waitFor('IS DEAD', SLOW.timeout);
    const log = (await rig.daemon.status()).logs.find(({ state }) => state === 'live');
    expect(log?.legs?.slice(0, 2).map(({ state }) => state)).toEqual(['complete', 'complete']);
    expect(legsWithBlockAt(UNCOPIED)).toEqual(['a', 'b']);
    await rig.kill('a');
    await machine.run(`${writeAt(0)} conv=fsync`);
    expect(legsWithBlockAt(0)).toEqual(['b']);
    await machine.powerCut();
  });
});

describe.for(KINDS)('a %s mirror loses the target of a rebuild', (kind) => {
  it('with direct reads both sources take a write, and no read beside it reaches the target', async () => {
    const { rig, machine, legsWithBlockAt } = await beginRebuild(kind, writeAt(UNCOPIED), '--direct-reads');
    const next = UNCOPIED + BLOCK.length;
    const reads = async () => ((await rig.daemon.status()) as DaemonStatus).logs.at(-1)?.reads?.path;
    await expect.poll(reads, SLOW).toBe('direct');
    await withoutReloads(machine, async () => {
      // Only the daemon's copy meets the failure, so the kernel still trusts the target.
      await rig.killPart('c', 'data');
      await machine.run(readOf('m-dmlog-writes'));
      await rig.heal('c');
      await machine.run('dmsetup suspend c');
      await machine.start(`sh -c '${writeAt(next)}'`);
      await expect.poll(() => legsWithBlockAt(next), SLOW).toEqual(['a', 'b']);
      expect((await machine.run('dmsetup status --noflush m-dmlog-writes')).stdout).toContain(' AAA ');
      expect((await machine.run(readOf('m'))).stdout).toBe(`${BLOCK}`);
      await rig.kill('a');
      await rig.kill('b');
      // A read of the target would wait for its resume.
      expect((await machine.run(readOf('m'), { check: false })).stderr).toContain('Input/output error');
      await machine.run('dmsetup resume c');
    });
    await machine.powerCut();
  });

  it("all legs get that write, though the daemon loses its state between the kernel's two queries", async () => {
    const { rig, machine, legsWithBlockAt } = await beginRebuild(kind);
    await rig.daemon.stop('SIGTERM');
    await machine.run(`echo resyncRateMax = ${RATE} >/run/slow.toml`);
    const faults = { loseRequest: [{ type: RequestType.IN_SYNC, nth: 2 }] };
    rig.daemon = await startSingled(machine, { faults, args: ['--config', '/run/slow.toml'] });
    await withoutReloads(machine, async () => {
      await rig.kill('c');
      const write = await machine.start(`sh -c '${writeAt(UNCOPIED)}'`);
      await rig.daemon.process.waitFor('fault struck', SLOW.timeout);
      await rig.daemon.stop('SIGKILL');
      await machine.run('rm -r /run/dmlog/state');
      await rig.heal('c');
      rig.daemon = await startSingled(machine);
      expect(await write.exited).toBe(0);
    });
    await rig.becomes('complete', 'complete', 'complete');
    expect(legsWithBlockAt(UNCOPIED)).toEqual(['a', 'b', 'c']);
    await machine.powerCut();
  });
});

it('a labelled mirror reads its second source if the first leg dies, and the target fails only writes', async () => {
  const { rig, machine } = await beginRebuild('labelled', writeAt(UNCOPIED));
  const read = readOf('m-dmlog-writes');
  await withoutReloads(machine, async () => {
    await rig.failWrites('c');
    expect((await machine.run(read)).stdout).toBe(`${BLOCK}`);
    await rig.kill('a');
    expect((await machine.run(read)).stdout).toBe(`${BLOCK}`);
  });
  await machine.run(`${writeAt(0)} conv=fsync`);
  expect((await machine.run(read)).stdout).toBe(`${BLOCK}`);
  await machine.powerCut();
});
