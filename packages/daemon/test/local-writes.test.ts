import { DiskLog, Effects, imageBytes, parseConstructor } from '@dmlog/log';
import { freshControl } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import { describe, expect, it, vi } from 'vitest';
import { LocalWrites, type LocalWritesInit } from '../src/hot-extents/local-writes.js';

it('keeps regions dirty if a hot write fails on a leg that is due to be dropped for its bad sectors', () => {
  const distrust = vi.fn();
  const recorded = { inTable: 2, devices: [{ deviceNumber: '8:0' }, { deviceNumber: '8:16' }] };
  const writes = new LocalWrites({
    log: Object.assign(Object.create(DiskLog.prototype), { distrust }),
    mirror: { recorded, failover: {}, failures: { all: ['8:16'] } },
  } as unknown as LocalWritesInit);
  writes.legsFailed(['8:32']);
  expect(distrust).not.toHaveBeenCalled();
  writes.legsFailed(['8:16']);
  expect(distrust).toHaveBeenCalledOnce();
});

describe('a restarted daemon finds no device for reads', () => {
  /** Each call of the result starts a daemon, which takes over the log of the one before. */
  function daemons(mayHaveFailedLeg = false) {
    const parameters = parseConstructor('64 disk /dev/log 8 nosync direct_reads direct_writes');
    const image = new Uint8Array(imageBytes(8, 512));
    const memory = { control: freshControl(), body: new Uint8Array() };
    const home = (bytes: number) => Object.assign(memory, { body: new Uint8Array(bytes) });
    return () => {
      const log = new DiskLog({ parameters, deviceNumber: '8:0', blockBytes: 512, image, home });
      if (memory.body.length > 0) expect(log.restore(memory)).toBeNull();
      else {
        log.request({ type: RequestType.RESUME, seq: 1 } as FrameView, 0, new Effects());
        log.imageRead(0, new Effects());
      }
      const onTableNeeded = vi.fn();
      const mirror = { survivors: { loseHotLetters() {} }, mayHaveFailedLeg, failures: { unflushed: [] } };
      const step: LocalWritesInit['step'] = (change) => change(new Effects());
      const hot = new LocalWrites({ log, mirror, step, onTableNeeded } as unknown as LocalWritesInit);
      return { log, hot, onTableNeeded };
    };
  }

  it.for([
    ['nothing was hot', []],
    ['all has cooled', [[[0, 2]], []]],
  ] as const)('and doubts nothing if %s', ([, steps]) => {
    const start = daemons();
    const first = start();
    for (const runs of steps) first.hot.keepHot(runs);
    const { log, hot } = start();
    hot.outcomeUnknown();
    expect([log.needsTable, hot.needsTable]).toEqual([null, false]);
  });

  it('and asks for a reload if an extent was hot, as does the next daemon', () => {
    const start = daemons();
    start().hot.keepHot([[0, 2]]);
    const { log, hot, onTableNeeded } = start();
    hot.outcomeUnknown();
    expect(onTableNeeded).toHaveBeenCalled();
    expect([log.needsTable, hot.needsTable, start().hot.needsTable]).toEqual(['lost-writes', true, true]);
  });

  it('and leaves the reload to the failover if a leg has failed', () => {
    const start = daemons(true);
    start().hot.keepHot([[0, 2]]);
    const { log, hot } = start();
    hot.outcomeUnknown();
    expect([log.needsTable, hot.needsTable]).toEqual(['lost-writes', false]);
  });
});
