import { expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk } from '../src/index.js';
import { WAIT } from './cluster-rig.js';
import { areEqual } from './labelled-rig.js';
import { commandsOf, paste } from './pages.js';
import { useLab } from './support.js';

const lab = useLab();

const chapter = (title: string): string => commandsOf('docs/start/cluster.md', title);
/** These machines have no systemd. `systemd-clustered.lab` starts clusterd by its unit. */
const START = 'systemctl enable --now clusterd\n';

it('the walkthrough of a cluster makes a mirror on two nodes, and fails over', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('16M'), b: shared('16M'), w: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, disks, twoNode: true, modules: ['dm-delay'] });
  const [n1, n2] = [cluster.node(1).machine, cluster.node(2).machine];

  const setUp = chapter('Start clusterd');
  expect(setUp.endsWith(START)).toBe(true);
  const prepare = async (machine: typeof n1) => {
    const links = Object.keys(disks).map((name) => `ln -s ${machine.device(name)} /dev/disk/by-id/${name}`);
    await machine.run(['mkdir -p /dev/disk/by-id', ...links].join(' && '));
    await paste(machine, setUp.slice(0, -START.length));
    return startClusterd(machine);
  };
  await Promise.all([n1, n2].map(prepare));
  expect(await paste(n1, chapter('Create the mirror'))).toContain('/dev/mapper/m is ready');
  expect(await paste(n2, chapter('Import it'))).toContain('/dev/mapper/m is ready');

  await paste(n2, chapter('Write on n2'));
  await cluster.node(2).kill();
  await expect.poll(() => paste(n1, 'dmlogctl --columns name,health'), WAIT).toContain('not fenced');

  expect(await paste(n1, chapter('Fail over to n1'))).toContain('written on n2\n');
  expect((await n1.run('dmsetup ls | cut -f 1 | sort')).stdout).toBe('No devices found\n');
  expect(await n1.dmesg()).not.toMatch(/I\/O error|EXT4-fs error/);
  await cluster.powerCut();
  expect(areEqual(disks.a, disks.b, 11 << 20)).toBe(true);
});
