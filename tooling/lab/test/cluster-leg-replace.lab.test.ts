import { expect, it, onTestFinished } from 'vitest';
import { bootCluster, disk } from '../src/index.js';
import { DATA_AT } from './labelled-rig.js';
import { type Disks, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

/** `leg replace` keeps a working old leg until the new one is complete. */
const lab = useLab();

const MIB = 1 << 20;
const MODULES = ['dm-delay', 'dm-flakey'];
const path = (leg: string): string => `/dev/mapper/${leg}`;
const declaration = (legs: readonly string[]): string =>
  `legs = ${JSON.stringify(legs.map(path))}\nlog = "${path('log')}"\nregionSize = "512K"\n`;

function newDisks(shared: boolean) {
  const of = (size: string) => disk(size, { shared });
  return { a: of('16M'), b: of('16M'), c: of('16M'), copy: of('16M'), log: of('1M') } satisfies Disks;
}

const legsOf = async ({ singled }: Rig): Promise<string | undefined> =>
  (await singled.status()).logs[0]?.legs
    ?.map(({ name, state }) => `${name} ${state}`)
    .sort()
    .join(', ');

/** Replaces `b` by `c` on the first of `rigs`. The command ends twice in mid-rebuild, and is repeated. */
async function replaceInterrupted(rigs: readonly [Rig, ...Rig[]], old: string): Promise<void> {
  const [rig] = rigs;
  const limit = (resyncRateMax: number) =>
    Promise.all(rigs.map(({ singled }) => singled.set({ resyncRateMax })));
  const replace = `leg replace m ${old} ${path('c')}`;
  await limit(1);
  for (const attempt of ['first', 'second']) {
    const { code, stdout, stderr } = await rig.ctl(`${replace} --timeout 1`, false);
    expect(`${code} ${stderr}`, attempt).toMatch(/^75 .*after 1 s/);
    expect(stdout).toContain(`${old} stays`);
    expect(await legsOf(rig)).toBe('a complete, b complete, c copying');
  }
  await limit(0);
  await rig.ctl(replace);
  for (const one of rigs) await expect.poll(() => legsOf(one), SLOW).toBe('a complete, c complete');
}

const fill = (rig: Rig) => rig.machine.run('dd if=/dev/urandom of=/dev/mapper/m bs=1M count=8 oflag=direct');
const holdsData = ({ a, c }: Disks, at: number): boolean => c.read(at, 8 * MIB).equals(a.read(at, 8 * MIB));

it('continues in a bare mirror', async () => {
  const disks = newDisks(false);
  const rig = await Rig.boot(lab(), disks, ['a', 'b', 'c', 'log'], { modules: MODULES });
  onTestFinished(() => rig.machine.powerCut());
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d');
  await rig.declare(declaration(['a', 'b']));
  await rig.ctl('up m');
  await rig.ctl('wait m');
  await fill(rig);
  await replaceInterrupted([rig], path('b'));
  expect(holdsData(disks, 0)).toBe(true);
});

it('continues in a labelled mirror that lacks a leg, and finds the old one by its name', async () => {
  const disks = newDisks(false);
  const rig = await Rig.boot(lab(), disks, ['a', 'b', 'c', 'copy'], { modules: MODULES });
  onTestFinished(() => rig.machine.powerCut());
  await rig.machine.run('mkdir -p /etc/dmlog/mirrors.d; echo one >/etc/machine-id');
  await rig.ctl(`create m ${path('a')} ${path('b')} ${path('copy')}`);
  await rig.machine.run(`dmsetup load copy --table "0 ${rig.sectors} error" && dmsetup resume copy`);
  await fill(rig);
  await expect.poll(() => legsOf(rig), SLOW).toContain('copy missing');
  await replaceInterrupted([rig], 'b');
  expect(holdsData(disks, DATA_AT)).toBe(true);

  // The last working leg cannot leave, so nothing is added for it.
  await rig.kill('c');
  await fill(rig);
  await expect.poll(() => legsOf(rig), SLOW).toBe('a complete, c missing');
  const refused = await rig.ctl(`leg replace m ${path('a')} ${path('b')} --force`, false);
  expect(refused.stderr).toContain('no leg that m would keep has all data');
  expect(await legsOf(rig)).toBe('a complete, c missing');
});

it("continues in a cluster, on a node whose device numbers differ from the writer's", async () => {
  const disks = newDisks(true);
  const cluster = await bootCluster(lab(), { machines: 2, disks, modules: MODULES });
  onTestFinished(() => cluster.powerCut());
  const [writer, other] = await Promise.all([
    Rig.ofNode(cluster.node(1).machine, disks, ['a', 'b', 'c', 'log'], ''),
    Rig.ofNode(cluster.node(2).machine, disks, ['log', 'c', 'b', 'a'], ''),
  ]);
  for (const rig of [writer, other]) {
    await rig.declare(`${declaration(['a', 'b'])}clustered = true\n`);
    await rig.ctl('up m');
    await rig.ctl('wait m');
  }
  await fill(writer);
  await replaceInterrupted([other, writer], path('b'));
  expect(holdsData(disks, 0)).toBe(true);
});

it('replaces one of two pulled legs in a cluster, and takes the other back at once', async () => {
  const disks = newDisks(true);
  const cluster = await bootCluster(lab(), { machines: 2, disks, modules: MODULES });
  onTestFinished(() => cluster.powerCut());
  const rig = await Rig.ofNode(cluster.node(1).machine, disks, ['a', 'b', 'c', 'copy', 'log'], '');
  await rig.declare(`${declaration(['a', 'b', 'c'])}clustered = true\n`);
  await rig.ctl('up m');
  await expect.poll(() => rig.isWhole(), SLOW).toBe(true);
  await Promise.all([rig.fail('b'), rig.fail('c')]);
  await fill(rig);
  await expect.poll(() => legsOf(rig), SLOW).toBe('a complete, b missing, c missing');
  expect((await rig.ctl('adjust m')).stdout).toBe('m is as declared\n');
  await rig.machine.run('dmsetup remove --retry b');
  await rig.ctl(`leg replace m ${path('b')} ${path('copy')}`);
  expect(await legsOf(rig)).toBe('a complete, c missing, copy complete');
  await rig.heal('c');
  await rig.ctl(`leg add m ${path('c')}`);
  expect(await legsOf(rig)).toBe('a complete, c complete, copy complete');
});
