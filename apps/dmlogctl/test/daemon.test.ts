import fs from 'node:fs';
import path from 'node:path';
import { ControlServer } from '@dmlog/daemon/internal';
import { imageBytes } from '@dmlog/log';
import { parseTrace, RequestType as R } from '@dmlog/protocol';
import pino from 'pino';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { STATUS_COLUMNS } from '../src/views/status-table.js';
import { BOUND, run, scratch, start, TestDaemon } from './helpers/daemon.js';
import { daemonStatus } from './helpers/status.js';

const columnsOf = (line: string): string[] => line.trim().split(/ {2,}/);

/** A file that stands for the log device of 16 regions. */
function logFile(): string {
  const file = path.join(scratch(), 'log');
  fs.writeFileSync(file, Buffer.alloc(imageBytes(16, 4096)));
  return file;
}

describe('status', () => {
  it('is the default, has its documented columns, and shows rate and time left while a log is resynced', async () => {
    const daemon = await TestDaemon.start();
    await daemon.resume('u-done', '16384 core 1024 nosync');
    await daemon.resume('u-resync', '16384 core 1024');
    const command = start(daemon.args([]));
    let region = 0;
    await vi.waitFor(async () => {
      await daemon.ask('u-resync', R.GET_RESYNC_WORK);
      await daemon.ask('u-resync', R.SET_REGION_SYNC, [region++ % 14, 1]);
      expect(command.out).not.toBe('');
    }, BOUND);
    const { code, out } = await command.ended;
    expect(code).toBe(0);
    const [head, titles, ...rows] = out.trimEnd().split('\n');
    expect(head).toMatch(/^singled \d+\.\d+\.\d+, pid \d+, up \d+s, transport loopback$/);
    expect(columnsOf(titles as string)).toEqual(STATUS_COLUMNS.map(({ title }) => title));
    const done = rows.find((row) => row.startsWith('u-done'));
    expect(columnsOf(done as string)).toEqual([
      'u-done',
      'mirror-u-done',
      'core',
      'live',
      '8 MiB',
      '512 KiB',
      '100 %',
      '0',
      '-',
      '-',
      '-',
      '-',
      '-',
    ]);
    const resync = columnsOf(rows.find((row) => row.startsWith('u-resync')) as string);
    expect(resync[9]).toMatch(/iB\/s$/);
    expect(resync[10]).toMatch(/^\d+s|-$/);
  });

  it('prints JSON, and no logs', async () => {
    const daemon = await TestDaemon.start();
    expect((await daemon.ctl(['status'])).out).toContain('\nno logs\n');
    await daemon.resume('u-1', '16384 core 1024 nosync');
    const { out } = await daemon.ctl(['status', '--json']);
    expect(JSON.parse(out).logs).toMatchObject([
      {
        uuid: 'u-1',
        dmName: 'mirror-u-1',
        inSyncCount: 16,
        resyncBytesPerSecond: null,
        resyncSecondsLeft: null,
      },
    ]);
  });

  it('waits for a daemon that begins, as long as it was told to', async () => {
    const directory = scratch();
    const wait = (seconds: string) => start(['--runtime-dir', directory, 'status', '--wait', seconds]);
    expect(await wait('0.2').ended).toMatchObject({ code: 69, error: expect.stringContaining('start it') });
    const waiting = wait('30');
    // Which daemon it is shows with its socket.
    const socket = path.join(directory, 'clusterd.sock');
    const methods = { status: () => daemonStatus([]) };
    const server = new ControlServer({ path: socket, methods, logger: pino({ level: 'silent' }) });
    await server.listen();
    onTestFinished(() => server.close());
    expect(await waiting.ended).toMatchObject({
      code: 0,
      out: expect.stringMatching(/^clusterd .*\nno logs\n$/),
    });
  });

  it('says what to do where no daemon runs, and does not know other words', async () => {
    const nobody = await run(['--control-socket', '/nonexistent/s']);
    expect(nobody).toMatchObject({ code: 69, out: '' });
    expect(nobody.error).toContain('start it');
    const mistyped = await run(['--runtime-dir', '/nonexistent', 'stats']);
    expect(mistyped).toMatchObject({
      code: 64,
      error: 'dmlogctl: there is no command "stats": see dmlogctl --help\n',
    });
    const nothing = await run(['replay', '/dev/null']);
    expect(nothing).toMatchObject({ code: 65, error: expect.stringContaining('/dev/null is not a trace') });
    const gone = await run(['inspect', '/nonexistent/log']);
    expect(gone).toMatchObject({
      code: 66,
      error: expect.stringContaining('there is no device or file /nonexistent/log'),
    });
    expect(await run(['flush', '--timeout', 'soon'])).toMatchObject({ code: 64 });
    const help = await run(['--help']);
    expect(help.code).toBe(0);
    expect(help.out).toContain('Exit codes:');
  });
});

describe('flush and settings', () => {
  it('clean the image of a log, and change how long it would have taken', async () => {
    const daemon = await TestDaemon.start({ lazyClearMs: 3_600_000 });
    const file = logFile();
    await daemon.resume('u-1', `16384 disk ${file} 1024 nosync`);
    await daemon.ask('u-1', R.MARK_REGION, [5]);
    await daemon.ask('u-1', R.FLUSH);
    await daemon.ask('u-1', R.CLEAR_REGION, [5]);
    expect(await daemon.ctl(['verify', '--clean', file])).toMatchObject({ code: 1 });
    expect(await daemon.ctl(['flush', 'mirror-u-1'])).toMatchObject({
      code: 0,
      out: 'u-1: 1 regions released\n',
    });
    expect(await daemon.ctl(['verify', '--clean', file])).toMatchObject({ code: 0 });
    expect((await daemon.ctl(['settings'])).out).toContain('lazy-clear-ms           3600000\n');
    const changed = await daemon.ctl(['settings', '--lazy-clear-ms', '50', '--json']);
    expect(JSON.parse(changed.out)).toMatchObject({ lazyClearMs: 50 });
    expect(await daemon.ctl(['settings', '--lazy-clear-ms', '99999999'])).toMatchObject({ code: 64 });
    expect(await daemon.ctl(['flush', 'u-none'])).toMatchObject({ code: 66 });
  });
});

describe('watch', () => {
  it('prints one JSON line for each event that was asked for', async () => {
    const daemon = await TestDaemon.start();
    const command = start(daemon.args(['watch', '--event', 'created', 'removed']));
    // The watch is on once something that happens is seen.
    await vi.waitFor(async () => {
      await daemon.ask('u-1', R.CTR, new TextEncoder().encode('16384 core 1024'));
      await daemon.ask('u-1', R.RESUME);
      await new Promise((resolve) => setTimeout(resolve, 300));
      await daemon.ask('u-1', R.DTR);
      await new Promise((resolve) => setTimeout(resolve, 300));
      expect(command.out.split('\n').length).toBeGreaterThan(2);
    }, BOUND);
    command.stop();
    expect(await command.ended).toMatchObject({ code: 0, error: '' });
    const events = command.out
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(new Set(events.map(({ event }) => event))).toEqual(new Set(['created', 'removed']));
    expect(events[0]).toMatchObject({ uuid: 'u-1' });
    expect(await run(['watch', '--event', 'nonsense'])).toMatchObject({ code: 64 });
  });
});

describe('trace and replay', () => {
  it('decode what passes, write it as a trace, and a fresh log answers the same', async () => {
    const daemon = await TestDaemon.start({ lazyClearMs: 0 });
    const file = path.join(scratch(), 'trace.jsonl');
    const recording = start(daemon.args(['trace', 'u-1', '--write', file]));
    const printing = start(daemon.args(['trace', '--type', 'flush', 'mark_region']));
    // An unknown log is answered with ESRCH, and shows that both look.
    await vi.waitFor(async () => {
      await daemon.ask('u-1', R.FLUSH);
      expect(printing.out).toContain('errno 3');
      expect(fs.readFileSync(file, 'utf8').split('\n').length).toBeGreaterThan(3);
    }, BOUND);
    await daemon.resume('u-1', '16384 core 1024 nosync');
    await daemon.ask('u-1', R.MARK_REGION, [7, 9]);
    await daemon.ask('u-1', R.FLUSH);
    await daemon.ask('u-1', R.STATUS_INFO);
    await vi.waitFor(() => {
      const last = fs.readFileSync(file, 'utf8').trimEnd().split('\n').at(-1) as string;
      expect(Buffer.from(JSON.parse(last).hex, 'hex').toString('latin1')).toContain('1 core');
      expect(printing.out).toMatch(
        /MARK_REGION u-1 7 9\n.*MARK_REGION ok after \d+ µs\n.*FLUSH u-1\n.*FLUSH ok after/s,
      );
    }, BOUND);
    for (const command of [recording, printing]) command.stop();
    await Promise.all([recording.ended, printing.ended]);
    expect(printing.out).not.toContain('STATUS_INFO');
    expect(parseTrace(fs.readFileSync(file, 'utf8')).header.scenario).toBe('u-1');
    const replayed = await run(['replay', file]);
    expect(replayed.out).toMatch(
      /requests, \d+ answered as recorded, 0 differently, 0 unanswered, 0 without/,
    );
    expect(replayed.code).toBe(0);
  });

  it('read a trace that Windows has saved, and say what was in use before it began', async () => {
    const daemon = await TestDaemon.start({ lazyClearMs: 0 });
    await daemon.resume('u-1', '16384 core 1024 nosync');
    const file = path.join(scratch(), 'trace.jsonl');
    const recording = start(daemon.args(['trace', 'u-1', '--write', file, '--count', '3']));
    await vi.waitFor(async () => {
      await daemon.ask('u-1', R.GET_SYNC_COUNT);
      expect(recording.code).toBe(0);
    }, BOUND);
    fs.writeFileSync(file, `\uFEFF${fs.readFileSync(file, 'utf8').replaceAll('\n', '\r\n')}`, 'utf16le');
    const { out, code } = await run(['replay', file]);
    expect(out).toMatch(
      /^in use before the recording began, .*: u-1\. Start dmlogctl trace before you create the mirror/,
    );
    expect({ code, out: out.includes('u-1: 0 requests, ') }).toEqual({ code: 65, out: true });
  });

  it('ask a local log what a clustered one was asked, and say so', async () => {
    const file = new URL('fixtures/clustered-logs.jsonl', import.meta.url).pathname;
    const { code, out } = await run(['replay', file]);
    expect(out).toMatch(/^clustered logs are replayed as local logs .*\nclustered-logs: \d+ requests, /);
    expect(out).toMatch(/, 0 differently, 0 unanswered, 0 without a recorded answer\n$/);
    expect(code).toBe(0);
  });

  it('compare nothing about the resync of a mirror that its daemon has copied', async () => {
    const file = new URL('fixtures/copied-by-daemon.jsonl', import.meta.url).pathname;
    const { code, out } = await run(['replay', file]);
    expect(out).toMatch(/^the daemon did not leave the resync of LVM-m to the kernel/);
    expect(out).toMatch(/, 0 differently, 0 unanswered, [1-9]\d* without a recorded answer\n$/);
    expect(code).toBe(0);
  });

  it('find an answer that is another one, and refuse what is no trace', async () => {
    const daemon = await TestDaemon.start();
    const file = path.join(scratch(), 'trace.jsonl');
    const recording = start(daemon.args(['trace', '--write', file, '--count', '3']));
    let asked = 0;
    await vi.waitFor(async () => {
      await daemon.resume(`u-${asked++}`, '16384 core 1024 nosync');
      expect(recording.code).toBe(0);
    }, BOUND);
    const lines = fs.readFileSync(file, 'utf8').trimEnd().split('\n');
    expect(lines.filter((line) => line.includes('from-kernel'))).toHaveLength(3);
    // The first answer becomes an error.
    const index = lines.findIndex((line) => line.includes('to-kernel') && line.length > 400);
    const answer = JSON.parse(lines[index] as string);
    const bytes = Buffer.from(answer.hex, 'hex');
    bytes.writeInt32LE(-5, 180);
    lines[index] = JSON.stringify({ ...answer, hex: bytes.toString('hex') });
    fs.writeFileSync(file, lines.join('\n'));
    const replayed = await run(['replay', file]);
    expect(replayed.out).toContain('     recorded: errno 5');
    expect(replayed.code).toBe(1);
    fs.writeFileSync(file, 'nonsense');
    expect(await run(['replay', file])).toMatchObject({ code: 65 });
  });
});
