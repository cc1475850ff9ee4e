/** What happens in the demo: programs write, and disks fail and return. The daemon decides all the rest. */

import type { ModelledMachine } from './modelled-machine.js';

export const STEP_MS = 100;
/** In steps. Each round one disk fails for a while. */
const ROUND = { steps: 600, fails: 50, returns: 200 };
/** Each fails once: the daemon would stop taking back a disk that fails again and again. */
const FAILING = ['sdb', 'sda', 'sde', 'sdc', 'sdd'];
const HOME_REGIONS = 16_384;
const MAIL_REGIONS = 8192;
/** So many files grow at a time, each in its own part of the mirror. */
const FILES = 7;

/** The mirror that loses a leg first, by its place among the sorted names. */
export const FIRST_TO_FAIL = 1;

/** Makes the mirrors, and returns what performs the next step. */
export async function beginStory(machine: ModelledMachine): Promise<() => Promise<void>> {
  const home = await machine.create('home', ['sda', 'sdb'], HOME_REGIONS, 'empty');
  const mail = await machine.create('mail', ['sdc', 'sdd', 'sde'], MAIL_REGIONS, 'unequal');
  const backup = await machine.create('backup', ['sdf', 'sdg'], 65_536, 'unequal');
  let step = 0;
  return async () => {
    step++;
    const failing = FAILING[Math.floor(step / ROUND.steps)];
    const isFailing = step % ROUND.steps >= ROUND.fails && step % ROUND.steps < ROUND.returns;
    for (const disk of machine.disks) disk.works = !(isFailing && disk.name === failing);
    const ends = Array.from(
      { length: FILES },
      (_, file) => (700 + 2213 * file + 37 * file ** 2 + step) % HOME_REGIONS,
    );
    await Promise.all([home.work(ends), mail.work([(step * 2477) % MAIL_REGIONS]), backup.work([])]);
  };
}
