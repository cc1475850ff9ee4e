export const SAMPLE_BYTES = 65_536;
/** Partitions and LVM's extents begin at this offset. */
const MIB = 1 << 20;
const EVEN_SAMPLES = 64;

/**
 * Where to look for old data on a disk, in ascending order. Evenly spaced samples alone miss a large disk that was
 * little used. Its data lies near the start, and file systems repeat their superblocks at powers of two.
 */
export function samplePositions(diskBytes: number): number[] {
  const last = diskBytes - SAMPLE_BYTES;
  const even = Array.from({ length: EVEN_SAMPLES }, (_, i) => (last / EVEN_SAMPLES) * i);
  const near: number[] = [];
  for (let at = 8 * MIB; at + MIB <= last; at *= 2) near.push(at, at + MIB);
  return [...even, ...near].sort((a, b) => a - b);
}
