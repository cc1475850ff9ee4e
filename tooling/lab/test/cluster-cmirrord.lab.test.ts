import { describeUnless } from '@dmlog/config/describe-unless';
import { beforeAll, expect, it } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { type Clusterd, startClusterd } from '../src/clusterd.js';
import { CMIRRORD, startCmirrord } from '../src/cmirrord.js';
import { bootCluster, type Cluster, disk, type Machine, regionsThatDiffer } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { SharedMirror } from './cluster-rig.js';
import { useLab } from './support.js';

/** The move from the reference daemon and back. */
const DMLOGCTL = programPath('dmlogctl');
const REGION_SECTORS = 32;
const REGIONS = 256;
const REGION_BYTES = REGION_SECTORS * 512;
/** Nobody writes there: only a resync would copy it. */
const CANARY = 200;

const obstacle =
  CMIRRORD === undefined ? 'DMLOG_CMIRRORD names no cmirrord, which Debian has no package of' : null;

describeUnless(obstacle, { optional: true })('a mirror on two machines', () => {
  const lab = useLab();
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { leg0: shared('4M'), leg1: shared('4M'), log: shared('1M') };
  const mirror = new SharedMirror({ name: 'm', disks, regionSectors: REGION_SECTORS, regions: REGIONS });
  let cluster: Cluster;
  let machines: Machine[];
  let references: { stop(): Promise<void> }[] = [];
  let daemons: Clusterd[] = [];

  beforeAll(async () => {
    disks.leg0.randomize(1);
    disks.leg1.randomize(2);
    cluster = await bootCluster(lab(), { machines: 2, disks, tokenMs: PATIENT_TOKEN_MS });
    machines = cluster.nodes.map(({ machine }) => machine);
    return () => cluster.powerCut();
  });

  const onEach = <T>(act: (machine: Machine) => Promise<T>): Promise<T[]> => Promise.all(machines.map(act));

  async function startReference(): Promise<void> {
    references = await onEach(startCmirrord);
  }

  const stopReference = () => Promise.all(references.map((one) => one.stop()));

  /** Live on both, one after the other as the reference wants it, and all in sync. */
  async function create(): Promise<void> {
    for (const machine of machines) await mirror.create(machine);
    await onEach((machine) => machine.waitInSync('m'));
  }

  const remove = () => onEach((machine) => machine.run('dmsetup remove --retry m'));
  const write = (machine: Machine, region: number) =>
    machine.run(
      `dd if=/dev/urandom of=${mirror.device} bs=${REGION_BYTES} seek=${region} count=1 oflag=direct status=none`,
    );
  const differing = () => regionsThatDiffer(disks.leg0, disks.leg1, REGION_BYTES, REGIONS);

  it('goes from cmirrord to clusterd and back, and nothing is copied that its log calls clean', async () => {
    const [one, two] = machines as [Machine, Machine];
    await startReference();
    await create();
    await write(one, 3);
    await write(two, 4);
    await expect(startClusterd(one)).rejects.toThrow(/cmirrord/);
    await remove();
    await stopReference();
    expect(differing()).toEqual([]);
    const verified = await one.run(
      `node ${DMLOGCTL} verify ${one.device(disks.log)} --clean --regions ${REGIONS}`,
    );
    expect(verified.stdout).toContain('nothing is wrong');
    disks.leg1.write(CANARY * REGION_BYTES, Buffer.from('nobody copies this'));

    daemons = await onEach((machine) => startClusterd(machine));
    await create();
    await write(one, 5);
    await write(two, 6);
    await remove();
    await Promise.all(daemons.map((daemon) => daemon.stop()));
    expect(differing()).toEqual([CANARY]);

    await startReference();
    await create();
    await write(two, 7);
    await remove();
    await stopReference();
    expect(differing()).toEqual([CANARY]);
  }, 900_000);
});
