import { expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { bootCluster, disk } from '../src/index.js';
import { DMLOGCTL, Rig, SLOW } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const DECLARATION = `clustered = true
legs = ["/dev/mapper/a", "/dev/mapper/b"]
log = "/dev/mapper/log"
`;

/** Stops `dmsetup create m` between its load and its resume, once for each FIFO. */
const PAUSING_DMSETUP = `#!/bin/sh
[ "$1 $2" = "create m" ] || exec /sbin/dmsetup "$@"
shift 2
/sbin/dmsetup create m --notable && /sbin/dmsetup load m "$@"
echo >/run/loaded; cat /run/resume
/sbin/dmsetup resume m
echo >/run/resumed
`;

it('`up` does not hand out a bare table with a dropped leg, whose RESUME has found no daemon', async () => {
  const shared = (size: string) => disk(size, { shared: true });
  const disks = { a: shared('4M'), b: shared('4M'), c: shared('1M'), log: shared('1M') };
  const cluster = await bootCluster(lab(), { machines: 2, disks });
  const nodeOf = (id: number) => Rig.ofNode(cluster.node(id).machine, disks, ['a', 'b', 'log'], '');
  const [writing, starting] = await Promise.all([nodeOf(1), nodeOf(2)]);
  const run = (command: string, input = '') =>
    starting.machine.run(command, { input, timeoutMs: SLOW.timeout });
  for (const node of [writing, starting]) await node.declare(DECLARATION);
  await writing.ctl('up m');
  await expect.poll(() => writing.isWhole(), SLOW).toBe(true);

  await run(
    'cd /run; mkfifo loaded resume resumed; mkdir -p bin; cat >bin/dmsetup; chmod +x bin/dmsetup',
    PAUSING_DMSETUP,
  );
  const read = run(
    `PATH=/run/bin:$PATH ${DMLOGCTL} up m >&2 && dd if=/dev/mapper/m bs=4k skip=3 count=1 iflag=direct`,
  );
  await run('cat /run/loaded');
  await writing.kill('a');
  await writing.machine.run('yes | dd of=/dev/mapper/m bs=4k seek=3 count=1 iflag=fullblock oflag=direct');
  await starting.singled.stop('SIGKILL');
  await run('rm -r /run/dmlog/state; echo >/run/resume; cat /run/resumed');
  starting.singled = await startClusterd(starting.machine);

  expect((await read).stdout.slice(0, 2)).toBe('y\n');
  await cluster.powerCut();
});
