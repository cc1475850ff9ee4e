import { judgeHeader, readHeader, writeHeader } from '@dmlog/log';
import { BITMAP_OFFSET } from '@dmlog/log/internal';
import { describe, expect, it } from 'vitest';
import { absentOf, doubtOf, nextEpoch, settle } from '../src/labels/epochs.js';
import type { Label } from '../src/labels/label.js';
import type { RawDisk } from '../src/labels/labelled-disk.js';
import { LogCopies } from '../src/labels/log-copies.js';
import { blankLabel, CopyDisk, roomOn } from '../src/log-devices/copy-format.js';
import { CopyTracker } from '../src/log-devices/copy-tracker.js';
import { ImageContent } from '../src/log-devices/image-content.js';

const [A, B, C, MACHINE] = ['a', 'b', 'c', 'd'].map((digit) => digit.repeat(32)) as [
  string,
  string,
  string,
  string,
];
const SIZE = 1 << 20;
const IMAGE_BYTES = 8192;
const BLANK = blankLabel({ mirror: '1'.repeat(32), leg: B, name: 'my mirror', isClustered: false });
const FIRST = settle(nextEpoch({ ...BLANK, leg: A }, [A], null, '0'.repeat(16)));
const ROSTER = { sequence: 1, ids: [A, B] };
const allocate = (bytes: number) => new Uint8Array(bytes);
let tags = 0;
const newTag = () => String(++tags).padStart(16, '0');

/** Two log devices and the witness. From its `cutAt`th write on nothing is written. */
class Machine {
  readonly bytes = new Map([A, B, MACHINE].map((id) => [id, allocate(SIZE)]));
  readonly dead = new Set<string>();
  writes = 0;
  cutAt = Number.POSITIVE_INFINITY;

  raw(id: string): RawDisk {
    const bytes = this.bytes.get(id) as Uint8Array;
    return {
      name: id,
      read: async (target, at) => {
        if (this.dead.has(id)) throw new Error('dead');
        target.set(bytes.subarray(at, at + target.byteLength));
      },
      write: async (source, at) => {
        if (this.dead.has(id) || this.writes++ >= this.cutAt) throw new Error('dead');
        bytes.set(source, at);
      },
      close: async () => {},
    };
  }

  copy = (id: string, mayBePlain = true) =>
    CopyDisk.on(this.raw(id), { sizeBytes: SIZE, mayBePlain }, allocate).catch(() => null);

  copies(ids: readonly string[], bytes = IMAGE_BYTES): LogCopies {
    const open = async (id: string) => (await this.copy(id))?.disk ?? null;
    return new LogCopies({
      ...{ mirror: BLANK.mirror, machine: MACHINE, allocate, newTag, open },
      openLegs: async () => (await Promise.all(ids.map(open))).filter((disk) => disk !== null),
      openFile: async () => this.raw(MACHINE),
      contentOn: (disk) => ImageContent.on(disk, bytes, allocate),
      wanted: () => [A, B],
    });
  }

  /** A has a plain log that calls all clean. B is new. */
  async format(): Promise<Uint8Array> {
    const image = allocate(IMAGE_BYTES).fill(0xff, BITMAP_OFFSET);
    writeHeader(image, 8 * (IMAGE_BYTES - BITMAP_OFFSET));
    this.bytes.get(A)?.set(image);
    await new CopyDisk(this.raw(A), roomOn(SIZE), allocate).format(FIRST, ROSTER);
    await new CopyDisk(this.raw(B), roomOn(SIZE), allocate).format(BLANK, ROSTER);
    this.writes = 0;
    return image;
  }

  /** The image, if a start or an older daemon would trust this device alone. */
  async trustedImage(id: string): Promise<Uint8Array | null> {
    const bytes = this.bytes.get(id) as Uint8Array;
    if (judgeHeader(readHeader(bytes)).kind === 'known') return bytes;
    const { label } = (await this.copy(id, false)) as { label: Label };
    const copies = this.copies([id]);
    if (label.epoch === 0 || doubtOf(label, [id], await copies.witnessOf(label)) !== null) return null;
    return (await copies.read()).image;
  }
}

describe('a log on two devices', () => {
  it.each([A, B])(
    'is trusted only with all marks, wherever the power is cut while %s dies',
    async (victim) => {
      const seen = new Set<string>();
      for (let cutAt = 0, isCut = true; isCut && cutAt < 200; cutAt++) {
        const machine = new Machine();
        const image = await machine.format();
        machine.cutAt = cutAt;
        const acknowledged: number[] = [];
        let copies = machine.copies([A, B]);
        const mark = async (at: number) => {
          image[at] = 0;
          await copies.write(image, [at - (at % 4096), 4096], 1);
          acknowledged.push(at);
        };
        const story = async () => {
          await mark(5000);
          await mark(2000);
          machine.dead.add(victim);
          await mark(5001);
          machine.dead.clear();
          copies = machine.copies([A, B]);
          await mark(2001);
        };
        isCut = await story().then(
          () => false,
          () => true,
        );
        machine.dead.clear();
        const images = await Promise.all([A, B].map((id) => machine.trustedImage(id)));
        seen.add(`${acknowledged.length} ${images.filter((found) => found !== null).length}`);
        for (const found of [...images, (await machine.copies([A, B]).read()).image])
          expect(
            acknowledged.filter((at) => found !== null && found[at] !== 0),
            `cut at ${cutAt}`,
          ).toEqual([]);
      }
      expect([...seen]).toEqual(expect.arrayContaining(['0 1', '1 2', '3 1', '4 2']));
    },
  );

  it('gives a new device all of the image, also to a reader of its first block', async () => {
    const machine = new Machine();
    const image = await machine.format();
    await machine.copies([A, B], 0).write(image, [0, 4096], 1);
    expect(await machine.trustedImage(B)).toEqual(image);
  });

  it('takes no device for a copy that has been a plain log since', async () => {
    const machine = new Machine();
    await machine.copies([A, B]).write(await machine.format(), [0, 4096], 1);
    writeHeader(machine.bytes.get(A) as Uint8Array, 1);
    expect(await machine.copy(A)).toBeNull();
  });

  it('refuses an image that would reach its label', async () => {
    const machine = new Machine();
    await machine.format();
    await expect(machine.copies([A, B], SIZE).read()).rejects.toThrow(
      'has room for a log of 1032192 bytes only',
    );
  });

  it('keeps the bytes of its header and its roster, and ignores a damaged roster', async () => {
    const machine = new Machine();
    await machine.format();
    const bytes = machine.bytes.get(B) as Uint8Array;
    const hex = (at: number, length: number) => Buffer.from(bytes.subarray(at, at + length)).toString('hex');
    expect(hex(0, 16)).toBe('7252694de80300000000000000000000');
    expect(hex(SIZE - 8192, 20)).toBe('444d4c47434f50599f91d4040100000002000000');
    const disk = (await machine.copy(B))?.disk;
    expect(await disk?.readRoster()).toEqual(ROSTER);
    bytes[SIZE - 8192 + 40] = 0;
    expect(await disk?.readRoster()).toBeNull();
  });
});

describe('the tracker of log devices', () => {
  const after = (label: Label, ...members: string[]) => settle(nextEpoch(label, members, null, newTag()));
  const on = (label: Label, leg: string, ids = ROSTER.ids, sequence = 1) => ({
    label: { ...label, leg },
    roster: { sequence, ids },
  });
  const both = after(FIRST, A, B);
  const alone = after(both, B);

  it('drops a device that cannot be read, and waits longer for one that fails again', () => {
    const tracker = new CopyTracker();
    tracker.update([on(both, A), on(both, B)], 0);
    expect(tracker.isDue).toBe(false);
    tracker.update([on(both, B)], 1);
    expect([tracker.isDue, tracker.stateOf(A)]).toEqual([true, 'missing']);
    tracker.failed(A, 1);
    tracker.update([on(both, A), on(alone, B)], 2);
    expect([tracker.wanted(alone), tracker.stateOf(A)]).toEqual([[A, B], 'joining']);
    tracker.failed(A, 2);
    tracker.update([on(both, A), on(alone, B)], 3);
    expect([tracker.isDue, tracker.stateOf(A)]).toEqual([false, 'missing']);
    tracker.update([on(both, A), on(alone, B)], 60_003);
    expect(tracker.isDue).toBe(true);
  });

  it('keeps a removed device until another has the log', () => {
    const tracker = new CopyTracker();
    tracker.update([on(alone, B, [C], 2), on(BLANK, C, [C], 2)], 0);
    expect(tracker.wanted(alone)).toEqual([C, B]);
    const next = after(alone, B, C);
    tracker.update([on(next, B), on(next, C)], 1);
    expect([absentOf(next, []), tracker.wanted(next), tracker.isDue]).toEqual([[B, C], [C], true]);
  });

  it('calls a copy outdated once another node has told of a later epoch', () => {
    const tracker = new CopyTracker();
    tracker.update([on(both, A)], 0);
    expect(tracker.isCurrent(both)).toBe(true);
    tracker.hear({ epoch: alone.epoch, tag: alone.tags[0] as string });
    expect([both, after(both, A), alone].map((label) => tracker.isCurrent(label))).toEqual([
      false,
      false,
      true,
    ]);
    expect([tracker.stateOf(A), tracker.isDue]).toEqual(['missing', false]);
  });
});
