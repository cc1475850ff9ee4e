import type { LegComparison, SurveyedLeg } from '@dmlog/block-device/internal';
import { readImageRecord } from '@dmlog/log';
import { Errno, RequestType } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { openNodeDevices } from '../src/index.js';
import { clusterOf, replyTo } from './cluster-nodes.js';
import {
  ask,
  becomes,
  expectOk,
  KINDS,
  Machines,
  REGIONS,
  SIZE,
  value,
  write,
} from './clustered-machines.js';
import { errnoOf, type Kernel, type TestLog, values } from './kernel.js';

/** A clustered log that nobody has in use is resumed, by a mirror that may have other legs or regions. */

const [, OF, TEXT] = KINDS[1];
const NEXT: TestLog = { ...OF, luid: { ...OF.luid, low: OF.luid.low + 100 } };

const THIRD: TestLog = { ...OF, luid: { ...OF.luid, low: OF.luid.low + 200 } };
/** The text of a CTR that the kernel repeats ends with a NUL. */
const RECONNECT = `${TEXT}\0`;

const legs = (...identities: (string | null)[]): SurveyedLeg[] =>
  identities.map((byte, i) => ({
    deviceNumber: `7:${i}`,
    offsetSectors: 0,
    identity: byte === null ? null : byte.repeat(16),
  }));

/** Two nodes have had the mirror in sync, with these legs, and have removed it. */
async function removed(...identities: (string | null)[]): Promise<Machines> {
  const machines = new Machines([1, 2]);
  machines.device.surveyed = legs(...identities);
  await machines.sync(OF, TEXT);
  for (const id of [2, 1]) await remove(machines.kernel(id));
  return machines;
}

async function remove(kernel: Kernel, table: TestLog = OF): Promise<void> {
  for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND, RequestType.DTR])
    await expectOk(kernel, table, type);
}

async function load(kernel: Kernel, table: TestLog, text: string = TEXT): Promise<void> {
  const made = kernel.send(table, RequestType.CTR, new TextEncoder().encode(text));
  expect(errnoOf(await replyTo(kernel, made))).toBe(0);
}

async function resume(kernel: Kernel, text: string = TEXT): Promise<number | null> {
  await load(kernel, NEXT, text);
  return errnoOf(await ask(kernel, NEXT, RequestType.RESUME));
}

const isWhole = ({ device }: Machines) =>
  readImageRecord(device.media)?.devices.every(({ staleSince }) => staleSince === null);

const errors = ({ lines }: Kernel) =>
  lines.filter(({ level }) => (level as number) >= 50).map(({ msg }) => String(msg));

const FIRST_LEGS: [(string | null)[], (string | null)[], LegComparison][] = [
  [['aa', 'bb'], ['cc', 'bb'], 'differ'],
  [[null, null], [null, null], 'first-empty'],
];

describe('a clustered log that is resumed', () => {
  it('with a damaged record of legs is refused, and left as it is', async () => {
    const machines = await removed('aa', 'bb');
    const damaged = machines.device.media.fill(0x5a, 100, 101).slice();
    expect(await resume(machines.kernel(2))).not.toBe(0);
    expect(errors(machines.kernel(2)).join()).toContain('record of legs on the log device is damaged');
    expect(machines.device.media).toEqual(damaged);
  });

  it('with its own legs, by another node, is believed', async () => {
    const machines = await removed('aa', 'bb');
    const kernel = machines.kernel(2);
    expect(await resume(kernel)).toBe(0);
    expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(REGIONS);
    expect(errors(kernel)).toEqual([]);
  });

  it('with another second leg is not believed, and describes that from then on', async () => {
    const machines = await removed('aa', 'bb');
    machines.device.surveyed = legs('aa', 'cc');
    const kernel = machines.kernel(2);
    expect(await resume(kernel)).toBe(0);
    expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(0);
    expect(errors(kernel)).toEqual([expect.stringMatching(/NOT OF THIS MIRROR.*another device/)]);
    expect(readImageRecord(machines.device.media)?.legs).toEqual(['aa'.repeat(16), 'cc'.repeat(16)]);
    expect(isWhole(machines)).toBe(false);
    for (let region = 0; region < REGIONS; region++) {
      expect(values(await ask(kernel, NEXT, RequestType.GET_RESYNC_WORK))).toEqual([1, region]);
      await expectOk(kernel, NEXT, RequestType.SET_REGION_SYNC, region, 1);
      await expectOk(kernel, NEXT, RequestType.CLEAR_REGION, region);
    }
    await becomes(async () => isWhole(machines), true);
  });

  it('with regions of another size is not believed', async () => {
    const machines = await removed('aa', 'bb');
    const kernel = machines.kernel(1);
    expect(await resume(kernel, `${REGIONS * SIZE} clustered-disk /dev/log ${2 * SIZE}`)).toBe(0);
    expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(0);
    expect(errors(kernel)).toEqual([expect.stringMatching(/NOT OF THIS MIRROR.*1024 sectors/)]);
  });

  it.each(FIRST_LEGS)(
    'is not founded where the first leg may be the empty one: %s, then %s',
    async (before, now, compared) => {
      const machines = await removed(...before);
      const image = machines.device.media.slice();
      Object.assign(machines.device, { surveyed: legs(...now), compared });
      const kernel = machines.kernel(1);
      expect(await resume(kernel)).toBe(Errno.EINVAL);
      expect(errors(kernel)).toEqual([
        expect.stringMatching(/FIRST LEG MAY BE WITHOUT THE DATA.*argument sync/),
      ]);
      // Nothing is copied, reads go to the first leg, and writes wait.
      expect(values(await ask(kernel, NEXT, RequestType.GET_RESYNC_WORK))[0]).toBe(0);
      expect(await value(kernel, NEXT, RequestType.IN_SYNC, 0)).toBe(0);
      expect(await value(kernel, NEXT, RequestType.IS_REMOTE_RECOVERING, 0)).toBe(1);
      expect(machines.device.media).toEqual(image);
    },
  );
});

describe('a clustered log that is founded by a reconnect', () => {
  it.each([
    // The count is one short until the reload.
    ['its own legs', ['aa', 'bb'], ['aa', 'bb'], REGIONS - 1],
    ['another second leg', ['aa', 'bb'], ['aa', 'cc'], 0],
    ['nameless legs that differ', [null, null], [null, null], 0],
  ])('with %s', async (_, before, now, inSync) => {
    const machines = await removed(...before);
    Object.assign(machines.device, { surveyed: legs(...now), compared: 'differ' });
    const kernel = machines.kernel(1);
    await resume(kernel, RECONNECT);
    expect(await value(kernel, NEXT, RequestType.GET_SYNC_COUNT)).toBe(inSync);
    await write(kernel, NEXT, 3);
    expect(readImageRecord(machines.device.media)?.legs).toEqual(
      legs(...now).map(({ identity }) => identity),
    );
  });

  it.each(FIRST_LEGS)(
    'copies nothing, holds writes and can be removed: %s, then %s',
    async (before, now, compared) => {
      const machines = await removed(...before);
      Object.assign(machines.device, { surveyed: legs(...now), compared });
      const kernel = machines.kernel(1);
      await resume(kernel, RECONNECT);
      await expect.poll(() => clusterOf(kernel, NEXT).refusal).toMatch(/FIRST LEG MAY BE WITHOUT THE DATA/);
      expect(values(await ask(kernel, NEXT, RequestType.GET_RESYNC_WORK))[0]).toBe(0);
      expect(await value(kernel, NEXT, RequestType.IS_REMOTE_RECOVERING, 3)).toBe(1);
      await remove(kernel, NEXT);
    },
  );

  it('ignores nosync', async () => {
    const machines = new Machines([1]);
    await machines.sync(OF, TEXT);
    await write(machines.kernel(1), OF, 3);
    await machines.kernel(1).daemon.stop('death');
    machines.boot++;
    const kernel = await machines.start(1);
    await resume(kernel, `${TEXT} nosync\0`);
    await becomes(() => value(kernel, NEXT, RequestType.GET_SYNC_COUNT), REGIONS - 1);
  });
});

describe('a start checks its legs although a DTR was lost', () => {
  /** `end` takes the mirror down. Returns how many regions are in sync for a new mirror with another leg. */
  async function inSyncAfter(end: (kernel: Kernel) => Promise<void>): Promise<number | undefined> {
    const machines = new Machines([1]);
    machines.device.surveyed = legs('aa', 'bb');
    await machines.sync(OF, TEXT);
    const kernel = machines.kernel(1);
    await end(kernel);
    machines.device.surveyed = legs('aa', 'cc');
    await load(kernel, THIRD);
    await expectOk(kernel, THIRD, RequestType.RESUME);
    return value(kernel, THIRD, RequestType.GET_SYNC_COUNT);
  }

  it('of a table that was replaced', async () => {
    const inSync = await inSyncAfter(async (kernel) => {
      for (const type of [RequestType.PRESUSPEND, RequestType.POSTSUSPEND]) await expectOk(kernel, OF, type);
      await resume(kernel);
      await remove(kernel, NEXT);
      expect(kernel.daemon.status().logs).toEqual([]);
    });
    expect(inSync).toBe(0);
  });

  it('of a table that was only loaded', async () => {
    const inSync = await inSyncAfter(async (kernel) => {
      await load(kernel, NEXT);
      await remove(kernel);
    });
    expect(inSync).toBe(0);
  });
});

describe('a log device that two groups write', () => {
  it('is noticed by the one that was there first', async () => {
    const machines = new Machines([1, 2]);
    // The check runs at the daemon's ticks, which go on while a lazy clear waits.
    machines.config = { lazyClear: { milliseconds: 500, regionsMax: 1000 } };
    machines.device.surveyed = legs('aa', 'bb');
    await machines.sync(OF, TEXT);
    const kernel = machines.kernel(2);
    await remove(kernel);
    expect(errors(machines.kernel(1))).toEqual([]);
    // The same disks have other names on another node, whose table has another uuid.
    machines.device.surveyed = legs('aa', 'bb').map((leg) => ({ ...leg, name: 'another name' }));
    const typo: TestLog = { ...OF, uuid: `${OF.uuid}-typo` };
    const made = kernel.send(typo, RequestType.CTR, new TextEncoder().encode(TEXT));
    expect(errnoOf(await replyTo(kernel, made))).toBe(0);
    await expectOk(kernel, typo, RequestType.RESUME);
    await becomes(async () => {
      await write(machines.kernel(1), OF, 3);
      await expectOk(machines.kernel(1), OF, RequestType.CLEAR_REGION, 3);
      return errors(machines.kernel(1)).length;
    }, 1);
    expect(errors(machines.kernel(1))[0]).toMatch(/ANOTHER MIRROR WRITES THIS LOG DEVICE.*same uuid/);
  });
});

it('a table with the legs in another order does not found the log while a daemon restarts', async () => {
  const machines = new Machines([1, 2]);
  const { device, nodes } = machines;
  machines.config = { deadLegs: 'hold', stateDir: scratchDirectory() };
  nodes.access = () => ({ legSite: openNodeDevices(), listNodes: async () => [1, 2] });
  device.surveyed = legs('aa', 'bb');
  await machines.sync(OF, TEXT);
  await becomes(async () => isWhole(machines), true);
  await remove(machines.kernel(2));
  await machines.kernel(1).daemon.stop('death');
  device.surveyed = legs('bb', 'aa');
  const resumed = resume(machines.kernel(2));
  await new Promise((resolve) => setTimeout(resolve, 300));
  await machines.start(1);
  expect(await resumed).toBe(0);
  expect(readImageRecord(device.media)?.legs).toEqual(['aa'.repeat(16), 'bb'.repeat(16)]);
});
