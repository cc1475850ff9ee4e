import { describe, expect, it } from 'vitest';
import { decodeDevice, decodeLines } from '../src/devices/mapper-control.js';

describe("device-mapper's answer", () => {
  const answer = new Uint8Array(1024);
  const data = new DataView(answer.buffer);
  data.setUint32(16, 312, true);
  data.setUint32(20, 2, true);
  data.setUint32(32, 7, true);
  answer.set(Buffer.from('my mirror'), 48);
  answer.set(Buffer.from('LVM-abc'), 176);
  for (const [at, start, next, type, text] of [
    [312, 0n, 64, 'linear', ''],
    [376, 8n, 128, 'mirror', 'core 1 1024 2 254:1 0 254:2 0'],
  ] as const) {
    data.setBigUint64(at, start, true);
    data.setBigUint64(at + 8, 8n, true);
    data.setUint32(at + 20, next, true);
    answer.set(Buffer.from(type), at + 24);
    answer.set(Buffer.from(text), at + 40);
  }

  it('holds targets one behind the other: lines as dmsetup prints them', () => {
    expect(decodeLines(answer)).toEqual(['0 8 linear', '8 8 mirror core 1 1024 2 254:1 0 254:2 0']);
  });

  it('is none where it had no room', () => {
    const cut = answer.slice();
    new DataView(cut.buffer).setUint32(28, 1 << 8, true);
    expect(decodeLines(cut)).toBeNull();
  });

  it('names the device and counts its events', () => {
    expect(decodeDevice(answer)).toEqual({ name: 'my mirror', uuid: 'LVM-abc', events: 7 });
  });
});
