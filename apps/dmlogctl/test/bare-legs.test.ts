import { existsSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from '@dmlog/bitmap';
import { writeHeader } from '@dmlog/log';
import { type ImageSource, openSource, readFindings } from '@dmlog/mirrors/internal';
import { describe, expect, it } from 'vitest';
import { addFindings, clearFindings } from '../../../packages/mirrors/src/devices/log-findings.js';
import { Computer } from './helpers/computer.js';
import { scratch } from './helpers/daemon.js';

const KIB = 1024;

/** A log of so many regions, all clean. */
function logFile(bytes: number, regions = 16): string {
  const file = join(scratch(), 'log');
  const image = new Uint8Array(bytes).fill(0xff, KIB, KIB + regions / 8);
  writeHeader(image, regions);
  writeFileSync(file, image);
  return file;
}

async function on<T>(file: string, use: (device: ImageSource) => Promise<T>): Promise<T> {
  const device = await openSource(file, { writable: true });
  return use(device).finally(() => device.close());
}
const add = (file: string, ...lines: string[]) => on(file, (device) => addFindings(device, lines));
const findingsIn = async (file: string) => (await on(file, readFindings)).flatMap(({ findings }) => findings);

describe('findings on a log device', () => {
  it('take one block behind the image, and leave no trace when they are cleared', async () => {
    const file = logFile(100 * KIB);
    const before = readFileSync(file);
    await add(file, 'b at 1');
    const after = readFileSync(file);
    expect(after.toString('latin1', 60 * KIB, 60 * KIB + 8)).toBe('DMLGBARE');
    expect(after.fill(0, 60 * KIB, 64 * KIB).equals(before)).toBe(true);
    await on(file, async (device) => clearFindings(device, await readFindings(device)));
    expect(readFileSync(file).equals(before)).toBe(true);
  });

  it('are found, and cleared, after the device has grown', async () => {
    const file = logFile(64 * KIB);
    await add(file, 'a at 1');
    truncateSync(file, 300 * KIB);
    await add(file, 'b at 2');
    expect(await findingsIn(file)).toEqual(['a at 1', 'b at 2']);
    await on(file, async (device) => clearFindings(device, await readFindings(device)));
    expect(await findingsIn(file)).toEqual([]);
  });

  it('never lie in the image', async () => {
    const fitting = (60 * KIB - KIB) * 8;
    await add(logFile(64 * KIB, fitting), 'a');
    for (const file of [logFile(64 * KIB, fitting + 8), logFile(4 * KIB)]) {
      const before = readFileSync(file);
      await expect(add(file, 'a')).rejects.toThrow('no room');
      expect(readFileSync(file).equals(before)).toBe(true);
    }
  });

  it('have a repeated finding once, and the newest ones if the block is full', async () => {
    const file = logFile(64 * KIB);
    for (const line of ['a at 1', 'b at 2', 'a at 3']) await add(file, line);
    expect(await findingsIn(file)).toEqual(['b at 2', 'a at 3']);
    await add(file, 'x'.repeat(4070));
    expect(await findingsIn(file)).toEqual(['a at 3', 'x'.repeat(4070)]);
    await add(file, 'y'.repeat(5000));
    expect(await findingsIn(file)).toEqual(['y'.repeat(4080)]);
  });

  it('stay if a node has added one since the operator chose', async () => {
    const file = logFile(64 * KIB);
    await add(file, 'a at 1');
    const seen = await on(file, readFindings);
    await add(file, 'a at 2');
    await on(file, (device) => clearFindings(device, seen));
    expect(await findingsIn(file)).toEqual(['a at 2']);
  });

  it.each([
    ['damaged', (block: Buffer) => block.fill(1, 512)],
    [
      'of a newer version',
      (block: Buffer) => block.fill(2, 12, 13).writeUInt32LE(crc32(block, 12, block.length), 8),
    ],
  ])('still count if their block is %s', async (_, change) => {
    const file = logFile(64 * KIB);
    await add(file, 'a');
    const bytes = readFileSync(file);
    change(bytes.subarray(60 * KIB));
    writeFileSync(file, bytes);
    expect(await findingsIn(file)).toEqual([expect.stringMatching(/byte 61440.*damaged or of a newer/)]);
  });
});

describe('a leg of a clustered mirror that is in use', () => {
  async function node(file: string, isServed: boolean | null): Promise<Computer> {
    const machine = await new Computer().start();
    machine.declare(['a', 'b'], 'waitSeconds = 0\nclustered = true\n');
    machine.record(['a', 'b']);
    machine.parts = {
      isLogServed: async () => isServed,
      openLogDevice: (_, options) => openSource(file, options),
      distrustLog: async (_, record) => {
        machine.written = record;
      },
    };
    return machine;
  }
  const refusal = (code: number, message: RegExp) => ({ code, error: expect.stringMatching(message) });
  const hasFile = ({ directory }: Computer) => existsSync(join(directory, 'm.bare-legs'));

  it.each([
    ['the mirror is up on another node', true, true],
    ['there is no quorum', null, true],
    ['the log has no record of its legs', false, false],
  ])('stops the start on other nodes if %s', async (_, isServed, hasRecord) => {
    const file = logFile(64 * KIB);
    const [finder, other] = [await node(file, isServed), await node(file, false)];
    if (!hasRecord) finder.contents['log'] = { isLog: true, signatures: [] };
    finder.claimed.add('b');
    expect(await finder.run('up', 'm')).toMatchObject(refusal(71, /b is in use.*No node starts it/));
    expect([finder.written, hasFile(finder)]).toEqual([null, false]);
    const refused = refusal(75, /b was in use as a mounted file system.* on \S+ at 2/);
    expect(await other.run('up', 'm')).toMatchObject(refused);
    expect(await other.run('up', 'm', '--force')).toMatchObject(refused);
    const create = ['mirror', 'create', 'm', '--leg', '/dev/a', '/dev/b', '--log', '/dev/log'];
    expect(await other.run(...create, '--clustered', '--sync', 'nosync')).toMatchObject(refused);
    expect(await other.run(...create)).toMatchObject(refused);
    expect(other.calls).toEqual([]);
  });

  it('is not settled by a node that would only join the others', async () => {
    const file = logFile(64 * KIB);
    await add(file, 'b was in use');
    const machine = await node(file, true);
    const create = 'mirror create m --leg /dev/a /dev/b --log /dev/log --clustered --sync sync';
    expect(await machine.run(...create.split(' '))).toMatchObject(refusal(75, /another node has it/));
    expect([machine.written, await findingsIn(file)]).toEqual([null, ['b was in use']]);
  });

  it('is on the image before the chosen leg is copied, and stays noted if that start fails', async () => {
    const file = logFile(64 * KIB);
    await add(file, 'b was in use');
    const machine = await node(file, false);
    machine.parts = { ...machine.parts, dmsetup: () => Promise.reject(new Error('resource busy')) };
    const create = 'mirror create m --leg /dev/a /dev/b --log /dev/log --clustered --sync sync';
    expect(await machine.run(...create.split(' '))).toMatchObject(refusal(71, /resource busy/));
    expect(machine.written?.devices.map(({ staleSince }) => staleSince !== null)).toEqual([true, true]);
    expect(await findingsIn(file)).toEqual(['b was in use']);
  });

  it.each<[string, (machine: Computer, file: string) => unknown]>([
    [
      'the log is in memory',
      ({ directory, declared }) => writeFileSync(join(directory, 'm.toml'), declared.replace(/^log.*/m, '')),
    ],
    ['the log device is missing', (machine) => machine.away.add('log')],
    ['the log device /dev/log cannot be updated (it has no room', (_, file) => truncateSync(file, 4096)],
    [
      'the log device /dev/log holds swap space',
      ({ contents }) =>
        Object.assign(contents, { log: { isLog: false, signatures: [{ what: 'swap space', id: '' }] } }),
    ],
  ])('is known to this node only, which says so, if %s', async (why, change) => {
    const file = logFile(64 * KIB);
    const machine = await node(file, true);
    change(machine, file);
    machine.claimed.add('b');
    expect(await machine.run('up', 'm')).toMatchObject({
      code: 71,
      error: expect.stringContaining(`The other nodes do not know of this, because ${why}`),
    });
    machine.claimed.clear();
    expect(await machine.run('up', 'm')).toMatchObject(refusal(75, /b was in use/));
    expect(await findingsIn(file)).toEqual([]);
  });

  it('may be noted in a block that cannot be read, which stops no local mirror', async () => {
    const file = logFile(64 * KIB);
    const machine = await node(file, false);
    const openLogDevice = async (): Promise<ImageSource> => {
      const device = await openSource(file, { writable: false });
      const read = (length: number, at = 0) =>
        at === 60 * KIB ? Promise.reject(new Error('EIO')) : device.read(length, at);
      return { ...device, read };
    };
    machine.parts = { ...machine.parts, openLogDevice };
    expect(await machine.run('up', 'm')).toMatchObject(refusal(75, /byte 61440.*cannot be read/));
    machine.declare(['a', 'b']);
    expect(await machine.run('up', 'm')).toMatchObject({ code: 0 });
  });
});
