import { expect } from 'vitest';
import { type Rig, SLOW } from './legs-rig.js';

/**
 * Programs write at these places of the mirror, in MiB, and others call fsync. Returns when they are at work.
 * The result ends them, and checks that none has failed. The rig's first device must be the first leg.
 */
export async function startLoad({ machine }: Rig, places: readonly number[]): Promise<() => Promise<void>> {
  const written = async () => Number((await machine.run("awk '{print $5}' /sys/block/dm-0/stat")).stdout);
  const before = await written();
  const load = machine.run(
    `rm -f /run/stop
    for mib in ${places.join(' ')}; do
      while [ ! -e /run/stop ] && dd if=/dev/urandom of=/dev/mapper/m bs=4k count=100 seek=$((mib * 256)) oflag=direct status=none; do :; done &
    done
    for i in 1 2; do while [ ! -e /run/stop ] && sync /dev/mapper/m; do :; done & done
    wait`,
    { timeoutMs: 400_000 },
  );
  // If the test fails first, the machine ends under it.
  load.catch(() => {});
  await expect.poll(written, { ...SLOW, interval: 100 }).toBeGreaterThan(before + 10 * places.length);
  return async () => {
    await machine.run('touch /run/stop');
    expect((await load).stderr).toBe('');
  };
}
