import { DiskLog, Effects, imageBytes, parseConstructor, ReplyKind } from '@dmlog/log';
import { encodeRequestInto, FrameView, RequestType } from '@dmlog/protocol';
import { pino } from 'pino';
import { expect, it } from 'vitest';
import type { ImageStore } from '../src/devices/opened-store.js';
import { ServedLog } from '../src/logs/served-log.js';

const BLOCK_BYTES = 512;

/** A disk log of 8 regions whose image is read when the test says so. */
function diskLog(reconnected: boolean) {
  let readImage = () => {};
  const store: ImageStore = {
    deviceNumber: '7:0',
    readImage: (_, done) => {
      readImage = () => done(null);
    },
    writeRuns: (_image, _runs, _count, done) => done(null),
    close: () => {},
  };
  const parameters = parseConstructor('64 disk 7:0 8');
  const again: number[] = [];
  const served = new ServedLog({
    name: { uuid: 'LVM-test', luidLow: 1, luidHigh: 0 },
    log: new DiskLog({
      parameters,
      deviceNumber: '7:0',
      blockBytes: BLOCK_BYTES,
      image: new Uint8Array(imageBytes(parameters.regionCount, BLOCK_BYTES)),
      lazyClear: { milliseconds: 0, regionsMax: 0 },
      reconnected,
    }),
    store,
    reply: () => {},
    replyCount: () => {},
    again: (seq) => again.push(seq),
    logger: pino({ level: 'silent' }),
  });
  const arena = new Uint8Array(1024);
  const view = new FrameView(arena);
  const effects = new Effects();
  const ask = (seq: number, type: RequestType, ...regions: number[]): ReplyKind => {
    const data = new Uint8Array(new BigUint64Array(regions.map(BigInt)).buffer);
    const luid = { low: 1, high: 0 };
    view.decode(0, encodeRequestInto(arena, 0, { type, version: 3, seq, luid, uuid: 'LVM-test', data }));
    effects.reset();
    served.request(view, 0, effects);
    return effects.reply;
  };
  return { ask, again, effects, readImage: () => readImage() };
}

it('a kernel that reconnects waits with its question for the image, not with its RESUME: it would take the failure of that for the answer', async () => {
  const { ask, again, readImage } = diskLog(true);
  expect(ask(1, RequestType.RESUME)).toBe(ReplyKind.ACK);
  expect(ask(2, RequestType.IN_SYNC, 5)).toBe(ReplyKind.SILENT);
  expect(ask(3, RequestType.MARK_REGION, 5)).toBe(ReplyKind.SILENT);
  expect(ask(4, RequestType.GET_SYNC_COUNT)).toBe(ReplyKind.SILENT);
  readImage();
  await expect.poll(() => again).toEqual([2, 3, 4]);
  expect(ask(5, RequestType.IN_SYNC, 5)).toBe(ReplyKind.VALUE);
});

it('a new table waits for its RESUME, and its worker is told meanwhile that nothing is known to be in sync', () => {
  const { ask, again, effects, readImage } = diskLog(false);
  expect(ask(1, RequestType.RESUME)).toBe(ReplyKind.LATER);
  expect(ask(2, RequestType.GET_SYNC_COUNT)).toBe(ReplyKind.VALUE);
  expect(effects.first).toBe(0);
  readImage();
  expect(again).toEqual([]);
});
