/** @module-tag long */

import { it, onTestFinished } from 'vitest';
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { bootCluster } from '../src/index.js';
import { CommandRounds, newDisks, PLUGGED, TIMEOUT_MS } from './command-rounds.js';
import { Rig } from './legs-rig.js';
import { useLab } from './support.js';

const lab = useLab();

const CONFIG = '[cluster]\nfencing = "manual"\n';

it.each(['labelled', 'disk'] as const)(
  'random commands on two nodes lose no write: %s',
  { timeout: TIMEOUT_MS },
  async (kind) => {
    const disks = newDisks(true);
    const modules = ['dm-delay', 'dm-flakey'];
    const cluster = await bootCluster(lab(), {
      machines: 2,
      twoNode: true,
      disks,
      modules,
      tokenMs: PATIENT_TOKEN_MS,
    });
    onTestFinished(() => cluster.powerCut());
    const nodes = await Promise.all([
      Rig.ofNode(cluster.node(1).machine, disks, PLUGGED, CONFIG),
      Rig.ofNode(cluster.node(2).machine, disks, [...PLUGGED].reverse(), CONFIG),
    ]);
    await new CommandRounds(nodes).play(kind);
  },
);
