/** @module-tag long */

import { it, onTestFinished } from 'vitest';
import { CommandRounds, newDisks, PLUGGED, TIMEOUT_MS } from './command-rounds.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

it.each(['labelled', 'disk', 'core'] as const)(
  'random commands lose no write: %s',
  { timeout: TIMEOUT_MS },
  async (kind) => {
    const rig = await Rig.boot(lab(), newDisks(false), PLUGGED, { modules: ['dm-delay', 'dm-flakey'] });
    onTestFinished(() => rig.machine.powerCut());
    await new CommandRounds([rig]).play(kind);
  },
);
