import { readFileSync, renameSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { RequestType as R } from '@dmlog/protocol';
import { describe, expect, it } from 'vitest';
import { HEAD_BYTES } from '../src/state/format.js';
import {
  ask,
  becomes,
  dirty,
  expectOk,
  isLive,
  KINDS,
  Machines,
  REGIONS,
  value,
  write,
} from './clustered-machines.js';
import { errnoOf, type Kernel, type TestLog } from './kernel.js';

/**
 * Clustered logs whose state in the runtime directory is not to be believed: of each there is a file for its
 * table, and one for what its tables share.
 */

const REGIONS_ALL = Array.from({ length: REGIONS }, (_, region) => region);

type Damage = (path: string, machines: Machines) => void;

const flip =
  (at: number): Damage =>
  (path) => {
    const bytes = readFileSync(path);
    bytes[at] = (bytes[at] as number) ^ 0x10;
    writeFileSync(path, bytes);
  };

/** Both records of the control: how the mirror stood. */
const records: Damage = (path) => {
  const bytes = readFileSync(path);
  bytes.fill(0xff, 3072, 3072 + 64);
  writeFileSync(path, bytes);
};

const DAMAGES: readonly (readonly [what: string, file: '.log' | '.replica', damage: Damage, line: RegExp])[] =
  [
    ['the state of another boot', '.log', (_path, machines) => void machines.boot++, /another boot/],
    ['a table with a damaged identity', '.log', flip(100), /identity is damaged/],
    ['a table of another version', '.log', flip(8), /has version/],
    ['a table that is cut', '.log', (path) => truncateSync(path, 700), /cut/],
    ['a table that is empty', '.log', (path) => truncateSync(path, 0), /cut/],
    ['a table with a damaged record', '.log', records, /record of its state is damaged/],
    [
      'a table of another uuid and luid',
      '.log',
      (path) => renameSync(path, path.replace(/[0-9a-f]{16}-/, '00000000000000ff-')),
      /another log than its name/,
    ],
    ['a share with a damaged identity', '.replica', flip(100), /its shared runtime file is missing/],
    ['a share of another version', '.replica', flip(8), /has version/],
    ['a share that is cut', '.replica', (path) => truncateSync(path, HEAD_BYTES + 300), /cut/],
    ['a share without its body', '.replica', (path) => truncateSync(path, HEAD_BYTES), /cut/],
    ['a share with a damaged record', '.replica', records, /record of its mirror is damaged/],
    [
      'a share with a damaged list of what the kernel may be writing',
      '.replica',
      flip(HEAD_BYTES),
      /may be writing is damaged/,
    ],
    [
      'a share with a damaged copy of what the group knows',
      '.replica',
      flip(HEAD_BYTES + 6 * 8 + 4 * (4 + 4096) + 4),
      /no whole copy/,
    ],
    [
      'a share of another geometry',
      '.replica',
      (path) => renameSync(path, path.replace(/[0-9a-f]{16}[.]/, '00000000000000ff.')),
      /no table of its log is left|its shared runtime file is missing/,
    ],
  ];

/** As a kernel does that is told "unknown". */
async function reconnect(kernel: Kernel, of: TestLog, text: string): Promise<void> {
  expect(errnoOf(await ask(kernel, of, R.MARK_REGION, 0))).toBe(3);
  expect(errnoOf(await kernel.construct(of, text, true))).toBe(0);
  await expectOk(kernel, of, R.RESUME);
}

const linesOf = (kernel: Kernel) =>
  kernel.lines.filter(({ level }) => (level as number) >= 40).map(({ msg }) => String(msg));

/** The daemon of node 1 dies after a write to region 4, and its state is damaged. */
async function dies(machines: Machines, of: TestLog, file: string, damage: Damage): Promise<Kernel> {
  await write(machines.kernel(1), of, 4);
  await machines.kernel(1).daemon.stop('death');
  const path = machines.files(1).find((name) => name.endsWith(file)) as string;
  damage(join(machines.stateOf(1), path), machines);
  return machines.start(1);
}

const allDirty = (machines: Machines) =>
  Promise.resolve(REGIONS_ALL.every((region) => !machines.device.isClean(region)));

describe.each(KINDS)('%s', (kind, of, text) => {
  it.each(DAMAGES)(
    '%s is ignored, with a line, and nothing is taken for clean',
    async (_what, file, damage, line) => {
      const machines = new Machines([1]);
      await machines.sync(of, text);
      const again = await dies(machines, of, file, damage);
      expect(linesOf(again)).toContainEqual(expect.stringMatching(line));
      expect(again.daemon.status().logs).toEqual([]);
      expect(machines.files(1)).toEqual([]);
      await reconnect(again, of, text);
      // Of a disk log the image says what is in sync; what the kernel may be writing nobody knows, so all of
      // it counts as being written.
      expect(await value(again, of, R.GET_SYNC_COUNT)).toBe(kind === 'clustered-core' ? 0 : REGIONS - 1);
      expect(await value(again, of, R.IN_SYNC, 4)).toBe(0);
      expect(dirty(again, of)).toBe(REGIONS);
      if (kind === 'clustered-disk') {
        await becomes(() => allDirty(machines), true);
      }
    },
  );

  it('is taken from the other node where the own state is damaged, and all of it counts as being written', async () => {
    const machines = new Machines([1, 2]);
    await machines.sync(of, text);
    const again = await dies(machines, of, '.replica', flip(HEAD_BYTES));
    await reconnect(again, of, text);
    await becomes(isLive(machines.kernel(2), of, 2), true);
    for (const kernel of machines.kernels.values()) {
      // After a lost state, the count of a disk log is one short until the reload.
      const isShort = kernel === again && kind === 'clustered-disk';
      await becomes(() => value(kernel, of, R.GET_SYNC_COUNT), isShort ? REGIONS - 1 : REGIONS);
      await becomes(() => Promise.resolve(dirty(kernel, of)), REGIONS);
    }
    await expectOk(again, of, R.FLUSH);
    if (kind === 'clustered-disk') await becomes(() => allDirty(machines), true);
  });
});
