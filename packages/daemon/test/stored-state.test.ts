import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { DaemonStatus } from '@dmlog/control';
import { describe, expect, it, onTestFinished } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import type { ServeParts } from '../src/index.js';
import { decodeIdentity } from '../src/state/format.js';
import { RuntimeState } from '../src/state/runtime-state.js';
import { ClusterNodes } from './cluster-nodes.js';
import { Kernel, MemoryDevice } from './kernel.js';

/** What real daemons of the releases left when they were killed. The README of tooling/promises says how. */
const FIXTURES = resolve(import.meta.dirname, '../../../tooling/promises/fixtures');
const RELEASES = readdirSync(FIXTURES).filter((release) => existsSync(join(FIXTURES, release, 'singled')));

/** A copy of a killed daemon's files and log devices, and its last status. */
function leftBy(folder: string) {
  const root = scratchDirectory();
  cpSync(folder, root, { recursive: true });
  const config = { runtimeDir: join(root, 'run/dmlog'), stateDir: join(root, 'var/lib/dmlog') };
  const status = JSON.parse(readFileSync(join(root, 'status.json'), 'utf8')) as DaemonStatus;
  const devices: Record<string, MemoryDevice> = {};
  for (const { uuid, regionCount, logDevice } of status.logs) {
    if (logDevice === null) continue;
    devices[logDevice] = new MemoryDevice(regionCount, logDevice);
    devices[logDevice].media.set(readFileSync(join(root, `${uuid}.image`)));
  }
  const state = join(config.runtimeDir, 'state');
  const file = readdirSync(state).find((name) => name.endsWith('.log')) as string;
  const bootId = decodeIdentity(readFileSync(join(state, file))).identity?.bootId as string;
  const openState: ServeParts['openState'] = (_, logger) => new RuntimeState({ ...config, logger, bootId });
  return { config, status, devices, bootId, openState };
}

function logsOf({ logs }: DaemonStatus) {
  const kept = logs.map(
    ({ uuid, luid, type, state, regionCount, inSyncCount, logDevice, legs, cluster }) => ({
      ...{ uuid, luid, type, state, regionCount, inSyncCount },
      // The legs of a log in memory are in the notes. clusterd shows legs only with a real device-mapper.
      ...(logDevice === null || cluster !== undefined ? {} : { legs }),
      ...(cluster === undefined ? {} : { phase: cluster.phase, needReload: cluster.needReload }),
    }),
  );
  return kept.sort((a, b) => a.uuid.localeCompare(b.uuid));
}

const refusals = ({ lines }: Kernel): unknown[] =>
  lines.map(({ msg }) => String(msg)).filter((msg) => /is not used|cannot be (read|used):/.test(msg));

describe.each(RELEASES)('the runtime state and the notes of %s', (release) => {
  it('singled finds every log and note as it was', async () => {
    const { config, status, devices, openState } = leftBy(join(FIXTURES, release, 'singled'));
    const kernel = await Kernel.start(devices, config, { openState });
    onTestFinished(() => kernel.daemon.stop('test ends').then(() => {}));
    await expect.poll(() => logsOf(kernel.daemon.status())).toMatchObject(logsOf(status));
    expect(status.legNotes).toHaveLength(2);
    for (const note of status.legNotes ?? [])
      expect(kernel.daemon.status().legNotes?.find(({ uuid }) => uuid === note.uuid)).toMatchObject(note);
    expect(refusals(kernel)).toEqual([]);
  });

  it('clusterd finds every log as it was, and takes part again', async () => {
    const { config, status, devices, bootId, openState } = leftBy(join(FIXTURES, release, 'clusterd'));
    const nodes = new ClusterNodes([1], devices);
    nodes.access = () => ({ bootId: bootId.replaceAll('-', '') });
    const kernel = await nodes.start(1, config, undefined, { openState });
    await expect.poll(() => logsOf(kernel.daemon.status())).toMatchObject(logsOf(status));
    expect(refusals(kernel)).toEqual([]);
  });
});
