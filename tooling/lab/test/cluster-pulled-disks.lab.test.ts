import { it, onTestFinished } from 'vitest';
import { EVENTS, PulledDiskRounds } from './pulled-disk-rounds.js';
import { useLab } from './support.js';

const lab = useLab();

const ROUNDS = Number(process.env['DMLOG_PULLED_DISKS'] ?? EVENTS.length);
const SEED = Number(process.env['DMLOG_PULLED_DISKS_SEED'] ?? Date.now() % 2 ** 32) >>> 0;

it.for(['bare', 'labelled'] as const)(
  `three nodes lose no write of a %s mirror in ${ROUNDS} rounds with a pulled disk (DMLOG_PULLED_DISKS_SEED=${SEED})`,
  { tags: 'long', timeout: 600_000 * ROUNDS },
  async (kind) => {
    const rounds = new PulledDiskRounds(kind, SEED);
    onTestFinished(() => rounds.end());
    await rounds.begin(lab());
    for (let round = 0; round < ROUNDS; round++)
      console.log(`round ${round + 1}: ${await rounds.next(EVENTS[round % EVENTS.length] ?? EVENTS[0])}`);
  },
);
