import { cpSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { RequestType as R } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import type { ServeParts } from '../src/index.js';
import { loadMappingBinding } from '../src/state/binding.js';
import { RuntimeState } from '../src/state/runtime-state.js';
import { Kernel, log, MemoryDevice, values } from './kernel.js';

/** What a daemon of a release left behind when it was killed; its README says how. */
const STORED = resolve(import.meta.dirname, '../../../tooling/promises/fixtures/2477009/stored');

it('finds the logs of a release as they were: in the runtime state, and on the log device', async () => {
  const runtimeDir = scratchDirectory();
  cpSync(join(STORED, 'state'), join(runtimeDir, 'state'), { recursive: true });
  const device = new MemoryDevice(16);
  device.media.set(readFileSync(join(STORED, 'disk.image')));
  const openState: ServeParts['openState'] = (config, logger) =>
    new RuntimeState({ ...config, logger, binding: loadMappingBinding(), bootId: 'boot-1' });
  const devices = { '/dev/log': device, [device.deviceNumber]: device };
  const kernel = await Kernel.start(devices, { runtimeDir }, { openState, firstSeq: 10_000 });

  expect(kernel.lines.filter(({ level }) => (level as number) >= 40)).toEqual([]);
  const core = log('LVM-core', 0x1000);
  expect(values(await kernel.ask(core, R.GET_SYNC_COUNT))).toEqual([3]);
  expect(values(await kernel.ask(core, R.GET_RESYNC_WORK))).toEqual([1, 3]);
  expect(values(await kernel.ask(core, R.IS_CLEAN, 1))).toEqual([0]);
  expect(values(await kernel.ask(core, R.IS_CLEAN, 2))).toEqual([1]);
  const disk = log('LVM-disk', 0x2000);
  const dirty: number[] = [];
  for (let region = 0; region < 16; region++)
    if (values(await kernel.ask(disk, R.IS_CLEAN, region))[0] === 0) dirty.push(region);
  expect(dirty).toEqual([2, 5, 9]);
  expect(values(await kernel.ask(disk, R.GET_SYNC_COUNT))).toEqual([16]);
  await kernel.daemon.stop('test ends');
});

it('believes the image of a release after a reboot: the regions of flushed marks are copied', async () => {
  const device = new MemoryDevice(16);
  device.media.set(readFileSync(join(STORED, 'disk.image')));
  const kernel = await Kernel.start({ '/dev/log': device });
  const disk = log('LVM-disk', 0x3000);
  await kernel.resume(disk, '16384 disk /dev/log 1024');
  const handedOut: number[] = [];
  for (;;) {
    const [there, region] = values(await kernel.ask(disk, R.GET_RESYNC_WORK));
    if (there === 0 || handedOut.length > 16) break;
    handedOut.push(region as number);
    await kernel.ask(disk, R.SET_REGION_SYNC, region as number, 1);
  }
  expect(handedOut).toEqual([2, 5]);
  await kernel.daemon.stop('test ends');
});
