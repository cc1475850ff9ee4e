/** A labelled mirror `m` on legs that can be made to fail. */

import { onTestFailed } from 'vitest';
import { disk, type Lab } from '../src/index.js';
import { startSingled } from '../src/singled.js';
import { LabelledRig, stoppableDmsetup } from './labelled-rig.js';

export const BLOCK = Buffer.from('y\n'.repeat(2048));
/** Writes {@link BLOCK} to the start of the mirror. */
export const WRITE = 'yes | dd of=/dev/mapper/m bs=4k count=1 iflag=fullblock oflag=direct';

/**
 * Each leg and spare is `/dev/mapper/<name>`. Without legs there is no mirror yet. `beforeDmsetup` can stop the
 * daemon's commands, too.
 */
export async function bootWrapped(
  lab: Lab,
  used: readonly string[],
  deadLegs: 'leave' | 'hold',
  spares: readonly string[] = [],
  legs = [...used, ...spares].map(() => disk('16M')),
) {
  const names = [...used, ...spares];
  const disks = Object.fromEntries(legs.map((leg, i) => [names[i] as string, leg]));
  const machine = await lab.boot({ disks, modules: ['dm-delay', 'dm-flakey'] });
  const args = ['--log-level', 'info', '--dead-legs', deadLegs, '--lazy-clear-ms', '60000'];
  const env = await stoppableDmsetup(machine);
  const rig = new LabelledRig(machine, await startSingled(machine, { args, env }), disks);
  onTestFailed(() => console.log(rig.daemon.process.output().slice(-6000)));
  await rig.wrap(...names);
  if (used.length > 0) await rig.ctl(`create m ${used.map((name) => `/dev/mapper/${name}`).join(' ')}`);
  const restart = async (): Promise<void> => {
    await rig.daemon.stop('SIGKILL');
    rig.daemon = await startSingled(machine, { args, env });
  };
  return { rig, machine, legs, restart };
}
