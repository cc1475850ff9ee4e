/** Has the daemons of the release `DMLOG_RELEASE` store the mirrors of `stored-mirrors.ts`, and keeps all that they wrote. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { expect, it, onTestFailed } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import type { Machine } from '../src/index.js';
import { installReleased, RELEASES, releasedPrograms } from '../src/released.js';
import { startSingled } from '../src/singled.js';
import { SLOW } from './legs-rig.js';
import {
  bootFor,
  type DaemonName,
  exchange,
  folderOf,
  metricShapes,
  offsetOf,
  type Part,
  placeOf,
  plug,
  REGION_BYTES,
  SLOT_BYTES,
  type State,
  sharedDisk,
  statesOf,
  WRITTEN,
} from './stored-mirrors.js';
import { useLab } from './support.js';

const lab = useLab();
const release = RELEASES.find((commit) => commit === process.env['DMLOG_RELEASE']);
if (release === undefined) throw new Error(`set DMLOG_RELEASE to one of ${RELEASES.join(', ')}`);

const REGIONS = SLOT_BYTES / REGION_BYTES;
/** Of each write to a leg that is being copied. */
const DELAY_MS = 4000;
/** Of a log device: header, record of legs and bitmap. */
const IMAGE_BYTES = 1536;

function slow(machine: Machine, state: State, part: Part) {
  const place = placeOf(machine, state, part);
  return exchange(machine, state, part, `delay ${place} 0 ${place} ${DELAY_MS} ${place} 0`);
}

/** What `dmlogctl` says of each image in `folder`, by its command line. */
function answersOf(dmlogctl: string, folder: string): string {
  const images = readdirSync(folder).filter((file) => file.endsWith('.image'));
  const lines = images.flatMap((image) => [`inspect --json ${image}`, `verify --json ${image}`]);
  const answers = lines.map((line) => {
    const { stdout } = spawnSync(process.execPath, [dmlogctl, ...line.split(' ')], { cwd: folder });
    const { path: _path, ...answer } = JSON.parse(stdout.toString());
    return [line, answer];
  });
  return `${JSON.stringify(Object.fromEntries(answers), null, 2)}\n`;
}

it.each<DaemonName>(['singled', 'clusterd'])('records %s', async (name) => {
  const states = statesOf(name);
  const all = sharedDisk();
  for (const state of states) all.write(offsetOf(state, 'a'), Buffer.alloc(SLOT_BYTES, 'old\n'));
  const machine = await bootFor(lab(), name, all);
  await plug(machine, states);
  const { path } = await installReleased(machine, name, release);
  const args = ['--log-level', 'info', '--mark-ahead-bytes', '0', '--lazy-clear-ms', '0'];
  const daemon = await (name === 'singled' ? startSingled : startClusterd)(machine, { path, args });
  onTestFailed(() => console.log(daemon.process.output()));
  const dmlogctl = `node ${(await installReleased(machine, 'dmlogctl', release)).path}`;
  const logs = async () => (await daemon.status()).logs;
  const legsOf = async (state: State) =>
    (await logs()).find(({ uuid }) => uuid === state)?.legs?.map((leg) => leg.state);

  for (const state of states) {
    const at = `/dev/mapper/${state}`;
    const log = state === 'memory' ? '' : `--log ${at}-log`;
    const clustered = name === 'clusterd' ? '--clustered' : '';
    await machine.run(
      `${dmlogctl} mirror create ${state} --leg ${at}-a ${at}-b ${log} ${clustered} --uuid ${state} --region-size 64K --save`,
    );
    await machine.waitInSync(state);
  }
  await expect.poll(async () => (await logs()).every((log) => log.dirtyCount === 0), SLOW).toBe(true);
  await expect.poll(() => legsOf('degraded'), SLOW).toEqual(['complete', 'complete']);
  await daemon.set({ lazyClearMs: 3_600_000 });

  await exchange(machine, 'nolog', 'log', 'error');
  for (const state of states) {
    const losesLeg = ['degraded', 'returning', 'memory'].includes(state);
    if (losesLeg) await exchange(machine, state, 'a', 'error');
    await machine.run(
      `yes new | dd of=/dev/mapper/${state} bs=64k seek=${WRITTEN.first} count=${WRITTEN.count} iflag=fullblock oflag=direct`,
    );
    if (losesLeg) await expect.poll(() => legsOf(state), SLOW).toEqual(['complete', 'missing']);
  }

  await slow(machine, 'growing', 'c');
  await machine.run(`${dmlogctl} leg add growing /dev/mapper/growing-c --no-wait`);
  await slow(machine, 'returning', 'a');
  await expect.poll(() => legsOf('returning'), SLOW).toEqual(['complete', 'copying']);
  const inSync = async (state: State) => (await machine.dmStatus(state)).inSyncCount;
  await expect.poll(() => inSync('returning'), SLOW).toBeGreaterThan(REGIONS - WRITTEN.count);
  await expect.poll(() => inSync('growing'), SLOW).toBeGreaterThan(0);
  const metrics = new Set(await metricShapes(machine, name));

  const status = await daemon.status();
  await daemon.stop('SIGKILL');
  const folder = folderOf(release, name);
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const { stdout } = await machine.run('tar -cC / etc/dmlog var/lib/dmlog run/dmlog/state | base64');
  execFileSync('tar', ['-xC', folder], { input: Buffer.from(stdout, 'base64') });
  await machine.powerCut();
  for (const { uuid, inSyncCount } of status.logs)
    if (uuid === 'returning' || uuid === 'growing') expect(inSyncCount).toBeLessThan(REGIONS - 1);
  writeFileSync(`${folder}/disk.gz`, gzipSync(all.read()));
  writeFileSync(`${folder}/status.json`, `${JSON.stringify(status, null, 2)}\n`);
  writeFileSync(`${folder}/metrics.txt`, `${[...metrics].sort().join('\n')}\n`);
  for (const state of states.filter((one) => one !== 'memory'))
    writeFileSync(`${folder}/${state}.image`, all.read(offsetOf(state, 'log'), IMAGE_BYTES));
  writeFileSync(
    `${folder}/answers.json`,
    answersOf(`${await releasedPrograms(release)}/dmlogctl.cjs`, folder),
  );
});
