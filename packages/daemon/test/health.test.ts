import fs from 'node:fs';
import path from 'node:path';
import { DeclaredMirrors } from '@dmlog/mirrors/internal';
import pino from 'pino';
import { beforeEach, describe, expect, it } from 'vitest';
import { scratchDirectory } from '../../block-device/test/helpers/scratch.js';
import { SysfsTree } from '../../block-device/test/helpers/sysfs-tree.js';
import { readAttributes } from '../src/devices/read-attributes.js';
import { DeviceWatch, RESYNC_STALL_MS, type WatchedLog } from '../src/health/device-watch.js';
import { HANG_MS } from '../src/health/judge.js';

const stat = (writes: number, busyMs: number, inFlight: number): string =>
  `0 0 0 0 ${writes} 0 0 ${busyMs} ${inFlight} 0 0 0 0 0 0 0 0`;
const DISK = { stat: stat(0, 0, 0), 'device/state': 'running' };
const mapped = (name: string, uuid = ''): Record<string, string> => ({
  stat: stat(0, 0, 0),
  'dm/name': name,
  'dm/uuid': uuid,
  'dm/suspended': '0',
});

let tree: SysfsTree;
function set(device: string, file: string, text: string): void {
  fs.writeFileSync(path.join(tree.directory(device), file), `${text}\n`);
  if (file === 'stat') set(device, 'inflight', `0 ${text.split(' ')[8]}`);
}

beforeEach(() => {
  tree = new SysfsTree();
  tree.add('dm-0', '254:0', mapped('m'));
});

describe('a mirror on a partition and on a volume of two disks', () => {
  let watch: DeviceWatch;
  let nowMs: number;
  let asked: string[];
  const summary = { state: 'live', inSyncCount: 16, regionCount: 16 };
  const served = {
    name: { uuid: 'U' },
    device: '8:48',
    dmName: 'm',
    log: { summary: () => summary },
  } as WatchedLog;

  beforeEach(() => {
    tree.add('sda', '8:0', DISK);
    tree.add('sda/sda1', '8:1', { stat: DISK.stat });
    for (const [name, number] of Object.entries({ sdb: '8:16', sdc: '8:32', sdd: '8:48' }))
      tree.add(name, number, DISK);
    tree.add('dm-1', '254:1', mapped('b'));
    tree.add('dm-2', '254:2', mapped('secret'));
    for (const slave of ['sda/sda1', 'dm-1', 'sdd']) tree.stack('dm-0', slave);
    for (const slave of ['sdb', 'sdc']) tree.stack('dm-1', slave);
    tree.stack('dm-2', 'dm-0');
    [nowMs, asked, summary.inSyncCount] = [0, [], 16];
    const readTable = async (device: string): Promise<string[]> => {
      asked.push(device);
      return device === '254:0' ? ['0 16384 mirror userspace 4 U disk 8:48 1024 2 8:1 0 254:1 0'] : [];
    };
    watch = new DeviceWatch(readTable, tree.sysfsRoot, pino({ level: 'silent' }), readAttributes);
  });

  async function after(ms: number): Promise<string[] | undefined> {
    nowMs += ms;
    await watch.poll([served], nowMs);
    return watch
      .healthOf(served)
      .deviceFaults?.map(({ role, name, kind, why }) => `${role} ${name} ${kind}: ${why}`);
  }

  /** As the kernel does: the links of holders stay. */
  function pull(name: string, number: string): void {
    fs.rmSync(tree.directory(name), { recursive: true });
    fs.rmSync(`${tree.sysfsRoot}/dev/block/${number}`);
  }

  it('is well while it is idle, and the table of a device with one slave is not read', async () => {
    expect([await after(0), await after(10 * HANG_MS)]).toEqual([[], []]);
    expect(asked).not.toContain('254:2');
  });

  it('loses a disk below a leg, and its log device, which keeps its name', async () => {
    await after(0);
    pull('sdc', '8:32');
    pull('sdd', '8:48');
    const gone = ['leg b gone: sdc was removed', 'log sdd gone: sdd was removed'];
    expect([await after(1), await after(1)]).toEqual([gone, gone]);
  });

  it('has the state of the disk for a partition', async () => {
    set('sda', 'device/state', 'transport-offline');
    expect(await after(0)).toEqual(['leg sda1 gone: sda1 is transport-offline']);
    set('sda', 'device/state', 'running');
    expect(await after(1)).toEqual([]);
  });

  it('needs one path of a multipath device', async () => {
    set('dm-1', 'dm/uuid', 'mpath-3600');
    pull('sdb', '8:16');
    expect([await after(0), await after(HANG_MS)]).toEqual([[], []]);
    set('sdc', 'device/state', 'blocked');
    expect([await after(1), await after(HANG_MS)]).toEqual([[], ['leg b hangs: sdc is blocked']]);
    set('sdc', 'device/state', 'offline');
    expect(await after(1)).toEqual(['leg b gone: b has no path']);
  });

  it.each([
    ['sdb', 'stat', stat(5, 9, 2), 'leg b hangs: sdb completes no writes (2 in flight)'],
    ['dm-0', 'stat', stat(5, 9, 2), 'mirror m hangs: m completes no writes (2 in flight)'],
    ['dm-1', 'dm/suspended', '1', 'leg b hangs: b is suspended'],
    ['sdd', 'device/state', 'blocked', 'log sdd hangs: sdd is blocked'],
  ])('hangs when %s has had the %s %s for long', async (device, file, text, fault) => {
    set(device, file, text);
    expect([await after(0), await after(HANG_MS - 1), await after(1)]).toEqual([[], [], [fault]]);
  });

  it('hangs although reads complete, and more writes arrive and are counted', async () => {
    for (const device of ['dm-0', 'dm-1']) set(device, 'stat', stat(5, 9, 1));
    await after(0);
    set('dm-1', 'stat', stat(8, 9, 4).replace('0 0 0 0', '7 0 56 3'));
    expect(await after(HANG_MS)).toEqual(['leg b hangs: b completes no writes (4 in flight)']);
  });

  it.each([stat(6, 9, 2), stat(6, 12, 3), stat(5, 9, 1)])(
    'is only busy if the counts become %s',
    async (next) => {
      set('sdb', 'stat', stat(5, 9, 2));
      await after(0);
      set('sdb', 'stat', next);
      expect(await after(HANG_MS)).toEqual([]);
    },
  );

  it('has a resync that stands still, until a region comes into sync', async () => {
    const stalled = async (ms: number) => (await after(ms)) && watch.healthOf(served).resyncStalledSeconds;
    summary.inSyncCount = 3;
    expect([await stalled(0), await stalled(RESYNC_STALL_MS - 1), await stalled(1)]).toEqual([
      undefined,
      undefined,
      30,
    ]);
    summary.inSyncCount = 4;
    expect(await stalled(1)).toBeUndefined();
  });
});

it('tells which declared mirrors are up, and follows files and devices', async () => {
  const directory = scratchDirectory();
  const declare = (name: string, more = ''): void =>
    fs.writeFileSync(`${directory}/${name}.toml`, `legs = ["/dev/a", "/dev/b"]\r${more}`);
  const declared = new DeclaredMirrors(directory, tree.sysfsRoot);
  const look = async () =>
    (await declared.look()).map(({ name, isUp, atBoot }) => `${name} ${isUp} ${atBoot}`);
  declare('m');
  declare('n', '"atBoot" = false');
  declare('broken', 'atBoot = false\rnonsense');
  declare('.hidden');
  expect(await look()).toEqual(['broken false true', 'm true true', 'n false false']);
  declare('n');
  set('dm-0', 'dm/name', 'n');
  fs.rmSync(`${directory}/broken.toml`);
  expect(await look()).toEqual(['m false true', 'n true true']);
  expect(await new DeclaredMirrors(`${directory}/none`, tree.sysfsRoot).look()).toEqual([]);
});
