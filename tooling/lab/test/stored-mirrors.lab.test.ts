import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { gunzipSync } from 'node:zlib';
import { describe, expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { RELEASES_WITH_LEGS } from '../src/released.js';
import { startSingled } from '../src/singled.js';
import { DMLOGCTL, SLOW } from './legs-rig.js';
import {
  bootFor,
  type DaemonName,
  exchange,
  folderOf,
  metricShapes,
  mirrorData,
  offsetOf,
  type Part,
  plug,
  REGION_BYTES,
  SLOT_BYTES,
  sharedDisk,
  statesOf,
  WRITTEN,
} from './stored-mirrors.js';
import { useLab } from './support.js';

/** A machine that ran a release lost its power, and boots with today's programs. */
const lab = useLab();
const TORN = Buffer.from('torn');
/** A block as after a discard. Other data in a clean region would show a disk to be no leg of the mirror. */
const WITNESS = Buffer.alloc(4096);

describe.each(RELEASES_WITH_LEGS)('disks, declarations and notes that %s stored', (release) => {
  it.each<DaemonName>(['singled', 'clusterd'])('%s starts every mirror from a complete leg', async (name) => {
    const folder = folderOf(release, name);
    const states = statesOf(name);
    const all = sharedDisk();
    all.write(0, gunzipSync(readFileSync(`${folder}/disk.gz`)));
    // Writes that the power cut tore. The log device of `nolog` calls that region clean.
    for (const state of ['whole', 'nolog'] as const)
      all.write(offsetOf(state, 'b') + WRITTEN.first * REGION_BYTES, TORN);
    // Region 0 is clean, so these stay unless all is copied.
    const witnesses = [offsetOf('whole', 'b'), offsetOf('degraded', 'a'), offsetOf('returning', 'a')];
    for (const offset of witnesses) all.write(offset, WITNESS);

    const machine = await bootFor(lab(), name, all);
    await machine.run('tar -xC /', {
      input: execFileSync('tar', ['-cC', folder, 'etc/dmlog', 'var/lib/dmlog']),
    });
    // The devices get other numbers than they had.
    await plug(machine, [...states].reverse());
    const daemon = await (name === 'singled' ? startSingled : startClusterd)(machine, {
      args: ['--log-level', 'info'],
    });
    onTestFailed(() => console.log(daemon.process.output()));
    await machine.run(`${DMLOGCTL} up --all`);
    const unfinished = async () =>
      (await daemon.status()).logs.filter(
        ({ inSyncCount, regionCount, legs = [] }) =>
          inSyncCount < regionCount || legs.some(({ state }) => state !== 'complete'),
      );
    await expect.poll(unfinished, SLOW).toEqual([]);
    for (const state of states) await machine.waitInSync(state);

    for (const offset of witnesses) {
      expect(all.read(offset, WITNESS.length)).toEqual(WITNESS);
      all.write(offset, mirrorData().subarray(0, WITNESS.length));
    }
    const wrong = states.flatMap((state) =>
      (['a', 'b', ...(state === 'growing' ? ['c'] : [])] as Part[])
        .filter((leg) => !all.read(offsetOf(state, leg), SLOT_BYTES).equals(mirrorData()))
        .map((leg) => `${state}-${leg}`),
    );
    expect(wrong).toEqual([]);

    // Some metrics exist only while a leg is missing.
    await exchange(machine, 'whole', 'b', 'error');
    await machine.run('dd if=/dev/zero of=/dev/mapper/whole bs=4k count=1 oflag=direct');
    const recorded = readFileSync(`${folder}/metrics.txt`, 'utf8').trim().split('\n');
    const gone = async () => {
      const served = await metricShapes(machine, name);
      return recorded.filter((shape) => !served.includes(shape));
    };
    await expect.poll(gone, SLOW).toEqual([]);
    await machine.powerCut();
  });
});
