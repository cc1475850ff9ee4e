import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { readImageRecord } from '@dmlog/log';
import { Errno, RequestType as R } from '@dmlog/protocol';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import type { DaemonConfig } from '../src/index.js';
import { leg, Machine } from './helpers/mirror-machine.js';
import { errnoOf, Kernel, log, MemoryDevice, u64s } from './kernel.js';

const SLOW = { timeout: 30_000 };
let stateDir: string;
let device: MemoryDevice;
let boots = 0;
beforeEach(() => {
  stateDir = join(scratchDirectory(), 'state');
  device = new MemoryDevice(16);
});

interface Start {
  readonly on?: MemoryDevice;
  readonly legs?: readonly number[];
  readonly mode?: string;
  readonly holdsWrites?: boolean;
  readonly config?: Partial<DaemonConfig>;
}

/** A new daemon, and the mirror with a new uuid. */
async function boot({ on = device, legs = [0, 1], mode = '', holdsWrites = true, config }: Start = {}) {
  const name = log(`boot-${++boots}`, 0x1000);
  on.surveyed = legs.map((n) => ({ ...leg(n), deviceNumber: `4008:${16 * n}`, holdsWrites }));
  const machine = new Machine();
  machine.line = machine.line.replace('LVM-m', `boot-${boots}`);
  const settings = { cluster: { reload: 'dmsetup' }, stateDir, ...config } as const;
  const kernel = await Kernel.start({ '/dev/log': on }, settings, { dmsetup: machine.run });
  onTestFinished(() => kernel.daemon.stop('test'));
  // An answer may wait for a real file.
  const ask = async (type: R, ...values: number[]) => {
    const seq = kernel.send(name, type, u64s(values));
    await expect.poll(() => kernel.replyTo(seq), { ...SLOW, interval: 2 }).not.toBeNull();
    return errnoOf(kernel.takeReply(seq));
  };
  await kernel.construct(name, `16384 disk /dev/log 1024 ${mode}`.trim());
  await ask(R.RESUME);
  return {
    machine,
    status: () => kernel.daemon.status().logs[0],
    said: () => kernel.lines.map(({ msg }) => msg).join('\n'),
    exchanged: () => expect.poll(() => machine.did, SLOW).toContain('resume --noflush m'),
    write: async () => (await ask(R.MARK_REGION, 3)) || ask(R.FLUSH),
    failFirstLeg: () => {
      machine.letters = 'DA';
      return ask(R.SET_REGION_SYNC, 3, 0);
    },
  };
}

describe('a log device that fails', () => {
  it('is noted before the FLUSH is answered, and leaves the table', async () => {
    const { machine, write, exchanged, status } = await boot({ mode: 'nosync' });
    device.failWrites = true;
    expect(await write()).toBe(0);
    expect(readdirSync(stateDir)).toEqual([expect.stringMatching(/\.json$/)]);
    await exchanged();
    expect(machine.line).toContain('core 1024 2 4008:0 0 4008:16 64 1 handle_errors');
    expect(status()?.failedLog).toMatchObject({ device: '/dev/log' });
  });

  it('during a resync leaves it with a copy', async () => {
    const { machine, exchanged } = await boot({ on: Object.assign(device, { failWrites: true }) });
    await exchanged();
    expect(machine.line).toContain('core 1024 2 ');
  });

  it('fails the FLUSH if that cannot be noted, so that the kernel holds the writes', async () => {
    const { machine, write } = await boot({ mode: 'nosync' });
    writeFileSync(stateDir, '');
    device.failWrites = true;
    expect(await write()).toBe(Errno.EIO);
    expect(machine.did).toEqual([]);
  });

  it('has the FLUSH wait for the note where the kernel would write on', async () => {
    const { write, said } = await boot({ mode: 'nosync', holdsWrites: false });
    writeFileSync(stateDir, '');
    device.failWrites = true;
    const answer = write();
    await expect.poll(said, SLOW).toContain('make stateDir writable');
    rmSync(stateDir);
    expect(await answer).toBe(0);
  });

  it('before the start stops the mirror: a stale leg may be first', async () => {
    device.failReads = true;
    expect((await boot()).machine.did).toEqual(['remove m']);
  });
});

describe('a log device that failed together with the first leg, and is back', () => {
  beforeEach(async () => {
    const { machine, failFirstLeg, exchanged } = await boot({ mode: 'nosync' });
    device.failWrites = true;
    await failFirstLeg();
    await exchanged();
    expect(machine.line).toMatch(/core 1024 2 4008:16 64 254:9 0$/);
    device.failWrites = false;
    expect(device.isClean(3)).toBe(true);
  });

  it.each(['leave', 'hold'] as const)('does not let that leg be first (deadLegs = %s)', async (deadLegs) => {
    const { status, said } = await boot({ config: { deadLegs } });
    expect(status()).toMatchObject({ needsTable: 'first-leg', inSyncCount: 0 });
    expect(said()).toContain('sda lacks writes');
  });

  it('gets a new log with nothing clean, which the next boot believes', async () => {
    expect((await boot({ legs: [1, 0] })).status()).toMatchObject({ needsTable: null, inSyncCount: 0 });
    expect(device.isClean(3)).toBe(false);
    device.media[1024] = 0xff;
    const next = (await boot({ legs: [1, 0] })).status();
    expect(next?.inSyncCount).toBe(8);
    expect(next?.failedLog).toBeUndefined();
  });

  it('is refused once the log is on another device, unless with sync', async () => {
    await boot({ on: new MemoryDevice(16), legs: [1, 0] });
    expect((await boot({ legs: [1, 0] })).said()).toMatch(/IS NOT STARTED.*the log device is outdated/);
    expect((await boot({ mode: 'sync' })).status()).toMatchObject({ needsTable: null, inSyncCount: 0 });
  });
});

it.each([
  ['its only log device', false],
  ['a log device that replaced a failed one', true],
])('a damaged record of legs on %s stops the mirror, unless with sync', async (_, hasFailed) => {
  const { write, exchanged } = await boot({ mode: 'nosync' });
  if (hasFailed) {
    device.failWrites = true;
    await write();
    await exchanged();
    device = new MemoryDevice(16);
    await boot();
  }
  const damaged = device.media.fill(0x5a, 100, 101).slice();
  const refused = await boot();
  expect(refused.machine.did).toEqual(['remove m']);
  expect(refused.said()).toMatch(/IS NOT STARTED.*record of legs on the log device is damaged/);
  expect(device.media).toEqual(damaged);
  expect((await boot({ mode: 'sync' })).machine.did).toEqual([]);
  expect(readImageRecord(device.media)?.devices).toHaveLength(2);
});

it('a resync after a crash makes the second leg stale: the kernel writes to the first alone', async () => {
  await (await boot({ mode: 'nosync' })).write();
  await boot();
  expect(readImageRecord(device.media)?.devices.map(({ staleSince }) => staleSince !== null)).toEqual([
    false,
    true,
  ]);
  expect((await boot({ legs: [1, 0] })).said()).toContain('sdb lacks writes');
});
