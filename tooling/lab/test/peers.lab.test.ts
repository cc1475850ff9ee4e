/** What md and the kernel's own log do in the faults behind two of dmlog's limits. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { FENCE_COMMAND, GFS2_MACHINES, startDlm } from '../src/gfs2.js';
import { bootCluster, disk, type Machine } from '../src/index.js';
import { dirtyRegions, readImageState } from '../src/region-map.js';
import { BLOCK_BYTES } from './block-writer.js';
import { WAIT } from './cluster-rig.js';
import { areEqual } from './labelled-rig.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const MIRROR = '/dev/mapper/m';
const MIB = 1 << 20;
const blockAt = (mib: number): number => (mib * MIB) / BLOCK_BYTES;
const write = (device: string, mib: number, text: string): string =>
  `printf ${text} | dd of=${device} bs=${BLOCK_BYTES} seek=${blockAt(mib)} oflag=direct conv=sync,notrunc`;

async function read(machine: Machine, device: string, mib: number): Promise<string> {
  const command = `dd if=${device} bs=${BLOCK_BYTES} skip=${blockAt(mib)} count=1 iflag=direct | tr -d '\\0'`;
  return (await machine.run(command)).stdout;
}

describe('a shared leg that reports its lost cache to one node', { tags: 'long' }, () => {
  async function bootNodes() {
    const shared = (size: string) => disk(size, { shared: true });
    const disks = { a: shared('32M'), b: shared('32M'), c: shared('1M'), log: shared('1M') };
    const modules = [...GFS2_MACHINES.modules, 'dm-delay', 'dm-flakey', 'raid1', 'md-cluster'];
    const cluster = await bootCluster(lab(), { ...GFS2_MACHINES, modules, disks });
    onTestFinished(() => cluster.powerCut());
    await startDlm(cluster);
    const config = `[lazyClear]\nmilliseconds = 3600000\n[cluster]\nfencing = "command"\nfenceCommand = "${FENCE_COMMAND}"\n`;
    const nodeOf = (id: number) => Rig.ofNode(cluster.node(id).machine, disks, ['a', 'b'], config);
    const [writer, other] = await Promise.all([nodeOf(1), nodeOf(2)]);
    return { disks, writer, other };
  }

  /** Leg `a` loses a write, and fails only the other node's fsync. The writer's fsync then succeeds. */
  async function loseCache(writer: Rig, other: Rig, device: string): Promise<void> {
    await writer.machine.run(`${write(device, 6, 'old')} && sync ${device}`);
    await other.machine.run(`${write(device, 12, 'other')} && sync ${device}`);
    await writer.dropWrites('a');
    await writer.machine.run(write(device, 6, 'new'));
    await writer.heal('a');
    await other.failWrites('a');
    await other.machine.run(`sync ${device}`, { check: false });
    await other.heal('a');
    await writer.machine.run(`sync ${device}`);
  }

  it("stays a member of md's clustered array, which then returns old data", async () => {
    const { writer, other } = await bootNodes();
    const [array, legs] = ['/dev/md0', '/dev/mapper/a /dev/mapper/b'];
    await writer.machine.run(
      `export MDADM_NO_UDEV=1; mdadm --create ${array} --run --level 1 --raid-devices 2 --metadata 1.2 --bitmap clustered --nodes 2 --assume-clean ${legs}`,
    );
    await other.machine.run(`MDADM_NO_UDEV=1 mdadm --assemble ${array} ${legs}`);
    await loseCache(writer, other, array);
    for (const { machine } of [writer, other]) {
      expect((await machine.run('cat /proc/mdstat')).stdout).toContain('[UU]');
      expect(await read(machine, array, 6)).toBe('old');
    }
  });

  it('is rebuilt in a labelled mirror', async () => {
    const { disks, writer, other } = await bootNodes();
    await writer.ctl('create m /dev/mapper/a /dev/mapper/b --clustered');
    await other.ctl('import m');
    await loseCache(writer, other, MIRROR);
    for (const { machine } of [writer, other]) expect(await read(machine, MIRROR, 6)).toBe('new');
    await expect.poll(() => areEqual(disks.a, disks.b, 16 * MIB), WAIT).toBe(true);
  });
});

describe("a lone leg under the kernel's own log, whose device fails", { tags: 'long' }, () => {
  async function bootMirror(features: string) {
    const disks = { a: disk('16M'), b: disk('16M'), c: disk('1M'), log: disk('1M') };
    const rig = await Rig.boot(lab(), disks, ['a', 'b', 'log'], { modules: ['dm-flakey'] });
    onTestFinished(() => rig.machine.powerCut());
    const legs = '2 /dev/mapper/a 0 /dev/mapper/b 0';
    await rig.machine.dmCreate(
      'm',
      `0 ${rig.sectors} mirror disk 3 /dev/mapper/log 1024 nosync ${legs} ${features}`,
    );
    await rig.kill('b');
    return { disks, rig, machine: rig.machine };
  }

  it('holds its writes', async () => {
    const { rig, machine } = await bootMirror('1 handle_errors');
    await rig.kill('log');
    await machine.start(write(MIRROR, 6, 'new'));
    await expect
      .poll(async () => (await machine.run('dmsetup status --noflush m')).stdout, WAIT)
      .toMatch(/ D\n/);
    expect((await machine.run('sleep 2; cat /proc/$(pidof dd)/stat')).stdout).toContain('(dd) D');
  });

  /** Writes a clean region twice without a log. Returns the exit codes, and what the leg then has there. */
  async function writeUnlogged({ disks, rig, machine }: Awaited<ReturnType<typeof bootMirror>>) {
    await rig.kill('log');
    const tryWrite = async () => (await machine.run(write(MIRROR, 6, 'new'), { check: false })).code;
    const codes = [await tryWrite(), await tryWrite()];
    expect(dirtyRegions(readImageState(disks.log))).toEqual([0]);
    return { codes, data: await read(machine, '/dev/mapper/a', 6) };
  }

  it('fails its writes with keep_log', async () => {
    const mirror = await bootMirror('2 handle_errors keep_log');
    await mirror.machine.run(`${write(MIRROR, 0, 'first')} && sync ${MIRROR}`);
    expect(await writeUnlogged(mirror)).toEqual({ codes: [1, 1], data: '' });
  });

  it('then writes a clean region, if the leg has failed an fsync before', async () => {
    const mirror = await bootMirror('2 handle_errors keep_log');
    await mirror.machine.run(write(MIRROR, 0, 'first'));
    await mirror.rig.failWrites('a');
    await mirror.machine.run(`! sync ${MIRROR}`);
    await mirror.rig.heal('a');
    expect(await writeUnlogged(mirror)).toEqual({ codes: [1, 0], data: 'new' });
  });
});
