import { crc32 } from '@dmlog/bitmap';
import { describe, expect, it } from 'vitest';
import { claimOf, whyOtherCluster } from '../src/labels/cluster.js';
import { doubtOf, nextEpoch, settle, sortLabels, whyNotBehind } from '../src/labels/epochs.js';
import { encodeLabel, LABEL_BYTES, type Label, readLabel, TAGS_MAX } from '../src/labels/label.js';
import { isLayout, layoutFor, legBytesOf } from '../src/labels/layout.js';

const [A, B, MACHINE] = ['a', 'b', 'c'].map((digit) => digit.repeat(32)) as [string, string, string];
const FIRST: Label = {
  ...{
    ...layoutFor(1 << 30),
    mirror: '1'.repeat(32),
    leg: A,
    name: 'data',
    isClustered: false,
    hasOldData: true,
  },
  ...{ sequence: 7, epoch: 1, settled: 1, tags: ['0'.repeat(16)], owner: { id: MACHINE, name: 'host' } },
  legs: [A, B].map((id) => ({ id, state: 'member', epoch: 1 })),
  ...{ witness: MACHINE, witnessSince: 1, witnessDevice: null },
};

let tags = 0;
const after = (label: Label, ...members: string[]): Label =>
  settle(nextEpoch(label, members, MACHINE, String(++tags).padStart(16, '0')));
const on = (leg: string, label: Label) => ({ label: { ...label, leg } });

function slotOf(label: Label, change: (bytes: Uint8Array) => void = () => {}): Uint8Array {
  const bytes = new Uint8Array(LABEL_BYTES);
  encodeLabel(bytes, label);
  change(bytes);
  new DataView(bytes.buffer).setUint32(8, crc32(bytes, 12), true);
  return bytes;
}

describe('a label', () => {
  it('keeps its bytes', () => {
    expect(crc32(slotOf(FIRST))).toMatchInlineSnapshot(`3551824742`);
    expect(readLabel([null, slotOf(FIRST)])).toEqual({ kind: 'label', label: FIRST, slot: 1 });
  });

  it('says behind its name whether first writes are guarded, where an older program reads nothing', () => {
    const guarded = { ...FIRST, guardsFirstWrites: true };
    expect(slotOf(guarded)).toEqual(slotOf(FIRST, (bytes) => bytes.fill(1, 327, 328)));
    expect(readLabel([slotOf(guarded)])).toMatchObject({ label: guarded });
  });

  it('is that of the later slot, unless that is torn', () => {
    const later = slotOf({ ...FIRST, sequence: 8 });
    expect(readLabel([later, slotOf(FIRST)])).toMatchObject({ slot: 0 });
    later.fill(1, 2048);
    expect(readLabel([later, slotOf(FIRST)])).toMatchObject({ slot: 1 });
    expect(readLabel([later, new Uint8Array(LABEL_BYTES)])).toEqual({ kind: 'damaged' });
  });

  it('is left to a newer dmlog that has written one slot', () => {
    const newer = slotOf(FIRST, (bytes) => bytes.set([2], 12));
    expect(readLabel([slotOf({ ...FIRST, sequence: 9 }), newer])).toEqual({ kind: 'newer', version: 2 });
  });

  it('with any bytes under a right checksum is refused, or is safe to use', () => {
    let state = 1;
    const below = (end: number): number => {
      state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
      return (state >>> 8) % end;
    };
    const kinds = { label: 0, damaged: 0, newer: 0, none: 0 };
    for (let round = 0; round < 3000; round++) {
      const slot = slotOf(FIRST, (bytes) => {
        for (let changes = 1 + below(4); changes > 0; changes--)
          bytes[below([100, 600, LABEL_BYTES][below(3)] as number)] = [0, 255, below(256)][
            below(3)
          ] as number;
      });
      const reading = readLabel([slot.subarray(0, below(20) === 0 ? below(LABEL_BYTES) : LABEL_BYTES)]);
      kinds[reading.kind]++;
      if (reading.kind !== 'label') continue;
      const { label } = reading;
      expect(isLayout(label) && !label.name.includes('/') && label.settled <= label.epoch).toBe(true);
      expect(readLabel([slotOf(label)])).toEqual(reading);
    }
    expect(Math.min(...Object.values(kinds))).toBeGreaterThan(10);
  });
});

describe.for(['debian', ''])('the label of a cluster with the name "%s"', (name) => {
  const admits = (then: string, now: string): boolean => {
    const slot = slotOf({ ...FIRST, ...claimOf({ name, nodes: [...then] }) });
    return whyOtherCluster((readLabel([slot]) as { label: Label }).label, { name, nodes: [...now] }) === null;
  };

  it('admits it after nodes have come and gone, and no other of that name', () => {
    expect(['cba', 'stuvwxabc', 'bcx'].filter((now) => !admits('abc', now))).toEqual([]);
    expect(['xyz', 'ayz', ''].filter((now) => admits('abc', now))).toEqual([]);
  });

  it.for(['a', 'ab', 'abc', 'abcd', 'abcdefg'])('admits exactly one part of any split of %s', (nodes) => {
    for (let split = 0; split < 2 ** nodes.length; split++) {
      const parts = [0, 1].map((side) => [...nodes].filter((_, i) => ((split >> i) & 1) === side).join(''));
      expect(parts.filter((part) => admits(nodes, part))).toHaveLength(1);
    }
  });
});

describe('the layout', () => {
  it.for([6 << 20, (1 << 30) + 512, 12 * 2 ** 40, 2 ** 50])('fits a disk of %d bytes', (bytes) => {
    const layout = layoutFor(bytes);
    expect(isLayout(layout)).toBe(true);
    expect(bytes - legBytesOf(layout)).toSatisfy((left: number) => left >= 0 && left < 1 << 20);
  });

  it('has larger regions on larger disks, up to 4 MiB', () => {
    const regionKib = (tib: number): number => layoutFor(tib * 2 ** 40).regionSectors / 2;
    expect([1, 2, 4, 8, 12, 1024].map(regionKib)).toEqual([512, 512, 1024, 2048, 4096, 4096]);
  });
});

describe('the labels of a mirror', () => {
  const both = after(FIRST, A, B);

  it('put a leg behind that was dropped, and the witness says so', () => {
    const alone = after(both, A);
    expect(sortLabels([on(B, both), on(A, alone)]).newest).toEqual(on(A, alone));
    expect([doubtOf(both, [B], alone), doubtOf(both, [B], null), doubtOf(both, [B], both)]).toEqual([
      'overtaken',
      'unproven',
      null,
    ]);
    expect(doubtOf(alone, [A], null)).toBeNull();
  });

  it('have no newest after both legs went on alone, however far', () => {
    const [a, b] = [on(A, after(after(both, A), A)), on(B, after(both, B))];
    expect(sortLabels([a, b]).newest).toBeNull();
    expect(whyNotBehind(a.label, b.label)).toContain('without the other legs');
  });

  it('tell a clone from before the last start, and choose none of two equal disks', () => {
    const [a, b, clone] = [on(A, both), on(B, both), on(B, FIRST)];
    expect(sortLabels([clone, a])).toMatchObject({ usable: [a], old: [clone] });
    expect(sortLabels([a, b, { ...b }])).toMatchObject({ usable: [a], twins: [b, b] });
  });

  it('take a leg back after any number of epochs, but no disk with another history', () => {
    const unsettled = { ...both, settled: FIRST.settled };
    const others = [after(both, B), after(FIRST, A, B), FIRST];
    let label = both;
    for (let start = 1; start < 2 * TAGS_MAX; start++) {
      label = (readLabel([slotOf(after(label, A))]) as { label: Label }).label;
      for (const left of [both, unsettled]) expect(whyNotBehind(label, on(B, left).label)).toBeNull();
      for (const other of others) expect(whyNotBehind(label, on(B, other).label)).not.toBeNull();
    }
  });
});
