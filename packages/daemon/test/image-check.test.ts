import { identityOf } from '@dmlog/block-device';
import { type LegComparison, type SurveyedLeg, surveyLegs } from '@dmlog/block-device/internal';
import { parseConstructor } from '@dmlog/log';
import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { SysfsTree } from '../../block-device/test/helpers/sysfs-tree.js';
import { placesToCompare } from '../src/logs/image-check.js';
import { errnoOf, Kernel, log, MemoryDevice, values } from './kernel.js';

const A = log('LVM-aaaa', 0x1000);
const DISK = '16384 disk /dev/log 1024';
const legs = (...identities: (string | null)[]): SurveyedLeg[] =>
  identities.map((byte, i) => ({
    deviceNumber: `7:${i}`,
    offsetSectors: 0,
    identity: byte === null ? null : byte.repeat(16),
  }));

/** A log device whose image says that all regions of a mirror with these legs are in sync. */
async function synced(device: MemoryDevice): Promise<Kernel> {
  const kernel = await Kernel.start({ '/dev/log': device });
  await kernel.resume(A, DISK);
  for (let region = 0; region < 16; region++) {
    await kernel.ask(A, R.GET_RESYNC_WORK);
    await kernel.ask(A, R.SET_REGION_SYNC, region, 1);
    await kernel.ask(A, R.CLEAR_REGION, region);
  }
  await kernel.ask(A, R.POSTSUSPEND);
  await kernel.ask(A, R.DTR);
  return kernel;
}

describe('a log that is resumed', () => {
  const cases: [string, (string | null)[], LegComparison, number, RegExp | null][] = [
    ['its own legs, which are not compared', ['aa', 'bb'], 'differ', 16, null],
    ['another second leg', ['aa', 'cc'], 'equal', 0, /NOT OF THIS MIRROR.*another device/],
    ['another first leg that holds the same', ['cc', 'bb'], 'equal', 0, /NOT OF THIS MIRROR.*7:0/],
    ['another first leg', ['cc', 'bb'], 'differ', 0, /FIRST LEG MAY BE WITHOUT.*destroy.*argument sync/],
  ];
  it.each(cases)('with %s', async (_, now, compared, inSync, line) => {
    const device = new MemoryDevice(16);
    device.surveyed = legs('aa', 'bb');
    const kernel = await synced(device);
    Object.assign(device, { surveyed: legs(...now), compared });
    await judged(kernel, inSync, line);
  });

  it('with its legs exchanged before the second one was copied', async () => {
    const device = new MemoryDevice(16);
    device.surveyed = legs('aa', 'bb').map((leg, i) => ({ ...leg, name: `sd${'ab'[i]}` }));
    const kernel = await Kernel.start({ '/dev/log': device });
    await kernel.resume(A, DISK);
    await kernel.ask(A, R.POSTSUSPEND);
    await kernel.ask(A, R.DTR);
    device.surveyed.reverse();
    await judged(
      kernel,
      0,
      /FIRST LEG MAY BE WITHOUT.*sdb lacks writes.*sda has them: that one has to be the first/,
    );
  });

  const nameless: [LegComparison, number, RegExp | null][] = [
    ['equal', 16, null],
    ['unknown', 16, null],
    ['differ', 0, /NOT OF THIS MIRROR.*the legs differ/],
    ['first-empty', 0, /FIRST LEG MAY BE WITHOUT.*7:0, is empty/],
  ];
  it.each(nameless)('with legs that nothing identifies: %s', async (compared, inSync, line) => {
    const device = new MemoryDevice(16);
    device.surveyed = legs(null, null);
    const kernel = await synced(device);
    device.compared = compared;
    await judged(kernel, inSync, line);
  });

  it.each([
    ['an empty second leg', 'first-empty', 0, /NOT OF THIS MIRROR.*the legs differ/],
    ['legs that differ, as after nosync', 'differ', 16, null],
  ] as const)('without a record, with %s', async (_, reversed, inSync, line) => {
    const device = new MemoryDevice(16);
    const kernel = await synced(device);
    device.surveyed = legs(null, null);
    device.compared = ([first]) => (first?.deviceNumber === '7:0' ? 'differ' : reversed);
    await judged(kernel, inSync, line);
  });

  it.each([
    ['its own legs', ['aa', 'bb'], ['aa', 'bb'], 16],
    ['another second leg', ['aa', 'bb'], ['aa', 'cc'], 0],
    ['nameless legs that differ', [null, null], [null, null], 0],
  ])('by a reconnect, with %s', async (_, before, now, inSync) => {
    const device = new MemoryDevice(16);
    device.surveyed = legs(...before);
    const kernel = await synced(device);
    Object.assign(device, { surveyed: legs(...now), compared: 'differ' });
    expect(errnoOf(await kernel.construct(A, DISK, true))).toBe(0);
    await kernel.ask(A, R.RESUME);
    await expect.poll(() => kernel.daemon.status().logs[0]?.state).toBe('live');
    expect(values(await kernel.ask(A, R.GET_SYNC_COUNT))).toEqual([inSync]);
  });

  async function judged(kernel: Kernel, inSync: number, line: RegExp | null): Promise<void> {
    const resumed = await kernel.construct(A, DISK);
    expect(errnoOf(resumed)).toBe(0);
    await kernel.ask(A, R.RESUME);
    expect(values(await kernel.ask(A, R.GET_SYNC_COUNT))).toEqual([inSync]);
    const isWithheld = line?.source.startsWith('FIRST') ?? false;
    expect(values(await kernel.ask(A, R.GET_RESYNC_WORK))[0]).toBe(inSync === 16 || isWithheld ? 0 : 1);
    const errors = kernel.lines.filter(({ level }) => (level as number) >= 50).map(({ msg }) => msg);
    expect(errors).toEqual(line === null ? [] : [expect.stringMatching(line)]);
  }
});

describe('the places that are compared', () => {
  const parameters = parseConstructor('16384 disk /dev/log 1024');
  const image = (...clean: number[]) => {
    const bytes = new Uint8Array(2048);
    for (const region of clean)
      bytes[1024 + (region >> 3)] = (bytes[1024 + (region >> 3)] as number) | (1 << (region & 7));
    return bytes;
  };

  it('lie in clean regions, and at the head of the mirror', () => {
    const { sectors, isHeadDirty } = placesToCompare(image(0, 5, 15), parameters);
    expect(sectors[0]).toBe(0);
    expect([...new Set(sectors.map((sector) => Math.floor(sector / 1024)))].sort((a, b) => a - b)).toEqual([
      0, 5, 15,
    ]);
    expect(sectors.every((sector) => sector % 8 === 0 && sector + 8 <= 16_384)).toBe(true);
    expect(isHeadDirty).toBe(false);
    expect(placesToCompare(image(), parameters)).toEqual({ sectors: [0], isHeadDirty: true });
  });

  it('are the head alone where a region is smaller than a page', () => {
    const small = parseConstructor('16 disk /dev/log 2');
    expect(placesToCompare(image(0), small)).toEqual({ sectors: [0], isHeadDirty: true });
  });
});

describe('what identifies a leg', () => {
  it.each([
    ['a volume', 'dm-1', { 'dm/uuid': 'LVM-x' }, 'dm LVM-x'],
    ['a device-mapper device without a uuid', 'dm-1', { 'dm/uuid': '' }, null],
    ['a disk', 'sda', { 'device/wwid': 'naa.5000' }, 'naa.5000'],
    ['a disk that has a serial number only', 'vda', { serial: 'abc' }, null],
    ['a slot of a virtual machine', 'sda', { 'device/wwid': '0QEMU    QEMU HARDDISK   drive-0' }, null],
    ['a loop device', 'loop0', {}, null],
  ])('%s', async (_, name, files, identity) => {
    const tree = new SysfsTree();
    tree.add(name, '8:0', files);
    expect(await identityOf('8:0', tree)).toBe(identity);
  });

  it('of a partition is its disk and where it begins; legs come in the order of the table', async () => {
    const tree = new SysfsTree();
    tree.add('sda', '8:0', { 'device/wwid': 'naa.5000' });
    tree.add('sda/sda1', '8:1', { partition: '1', start: '2048' });
    expect(await identityOf('8:1', tree)).toBe('naa.5000 from 2048');
    const table = [
      '0 8 linear 8:0 0',
      '8 64 mirror userspace 4 LVM-x disk 7:3 8 2 8:1 16 8:0 0 1 handle_errors',
    ];
    expect(await surveyLegs(table, 'LVM-x', tree)).toMatchObject([
      { deviceNumber: '8:1', offsetSectors: 16, identity: expect.stringMatching(/^[0-9a-f]{32}$/) },
      { deviceNumber: '8:0', offsetSectors: 0 },
    ]);
    expect(await surveyLegs(table, 'LVM-y', tree)).toBeNull();
  });
});
