import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeHeader } from '@dmlog/log';
import {
  decodeReply,
  decodeRequest,
  encodeReplyInto,
  encodeRequestInto,
  parseTrace,
  RequestType,
} from '@dmlog/protocol';
import { beforeEach, describe, expect, it } from 'vitest';
import { Computer } from './helpers/computer.js';

const TRACE = join(import.meta.dirname, '../../../packages/protocol/test/fixtures/core-resync-write.jsonl');

let machine: Computer;
let path: string;
beforeEach(async () => {
  machine = await new Computer().start();
  mkdirSync(machine.directory, { recursive: true });
  path = join(machine.directory, 'm.toml');
});

/** A sparse file that begins with `head`. */
function hugeFile(head: string | Uint8Array = '', bytes = 2 ** 30): void {
  writeFileSync(path, head);
  truncateSync(path, bytes);
}
const makePipe = (): void => void execFileSync('mkfifo', [path]);
const refused = (text: string) => ({ code: 65, error: expect.stringContaining(text) });

describe('a declaration', () => {
  it('of 1 GiB is refused by its size', async () => {
    hugeFile();
    expect(await machine.run('up', 'm')).toMatchObject(
      refused(`${path} has 1073741824 bytes, and the limit for a declaration is 4 MiB`),
    );
  });

  it.each([
    ['a pipe', makePipe],
    ['/dev/zero', () => symlinkSync('/dev/zero', path)],
  ])('that is %s is refused', async (_, make) => {
    make();
    expect(await machine.run('up', '--all')).toMatchObject(refused('must be a regular file'));
  });
});

describe('an image', () => {
  it.each(['inspect', 'verify', 'repair'])('in a pipe without a writer is refused by %s', async (command) => {
    makePipe();
    expect(await machine.run(command, path)).toMatchObject(refused('is a pipe'));
    expect(await machine.run(command, '/dev/zero')).toMatchObject(refused('character device'));
  });

  it('is read no further than its bitmap', async () => {
    const head = new Uint8Array(512);
    writeHeader(head, 100);
    hugeFile(head, 2 ** 40);
    expect(JSON.parse((await machine.run('inspect', '--json', path)).out)).toMatchObject({
      regionCount: 100,
    });
  });

  it('of more regions than a log can have is not read', async () => {
    const head = new Uint8Array(512);
    writeHeader(head, 2 ** 40);
    hugeFile(head, 2 ** 40);
    expect(await machine.run('inspect', path)).toMatchObject(refused('the header is damaged'));
    expect(await machine.run('repair', '--regions', String(2 ** 32), path)).toMatchObject({
      code: 64,
      error: expect.stringContaining('at most 4294967295 regions'),
    });
  });
});

describe('a trace', () => {
  const text = readFileSync(TRACE, 'utf8');
  const [header = ''] = text.split('\n');

  it('is refused at a line that is too long, in a file and in a device', async () => {
    hugeFile(`${header}\n`);
    const limit = 'is longer than the limit of 262144 characters';
    expect(await machine.run('replay', path)).toMatchObject(refused(`line 2 ${limit}`));
    expect(await machine.run('replay', '/dev/zero')).toMatchObject(refused(`line 1 ${limit}`));
  });

  it('is refused at a line whose datagram is cut', async () => {
    writeFileSync(path, `${header}\n{"us":1,"dir":"from-kernel","hex":"00ff"}\n`);
    expect(await machine.run('replay', path)).toMatchObject(refused('line 2 of the trace'));
  });

  it('is the same from a pipe, and as UTF-16', async () => {
    const plain = { code: 0, out: (await machine.run('replay', TRACE)).out };
    expect(plain.out).toContain(' 0 differently');
    makePipe();
    expect((await Promise.all([machine.run('replay', path), writeFile(path, text)]))[0]).toMatchObject(plain);
    rmSync(path);
    writeFileSync(path, `\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le');
    expect(await machine.run('replay', path)).toMatchObject(plain);
  });

  it('is replayed whole although it is longer than what is held in memory', async () => {
    const { records } = parseTrace(text);
    const at = records.findIndex(
      ({ dir, frame }) => dir === 'from-kernel' && decodeRequest(frame).type === RequestType.GET_SYNC_COUNT,
    );
    const request = decodeRequest(records[at]!.frame);
    const reply = decodeReply(records[at + 1]!.frame);
    if (reply.kind !== 'full') throw new Error('the recorded sync count has no reply');
    const frame = Buffer.alloc(1024);
    const line = (dir: string, end: number) =>
      JSON.stringify({ us: 1, dir, hex: frame.toString('hex', 0, end) });
    const more = Array.from({ length: 34_000 }, (_, i) => [
      line('from-kernel', encodeRequestInto(frame, 0, { ...request, seq: 1e6 + i })),
      line('to-kernel', encodeReplyInto(frame, 0, { ...reply, seq: 1e6 + i })),
    ]);
    const lines = text.split('\n');
    lines.splice(1 + at, 0, more.flat().join('\n'));
    writeFileSync(path, lines.join('\n'));
    const count = more.length + records.filter(({ dir }) => dir === 'from-kernel').length;
    expect(await machine.run('replay', path)).toMatchObject({
      code: 0,
      out: expect.stringContaining(`${count} requests, ${count} answered as recorded`),
    });
  });
});
