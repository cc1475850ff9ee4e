/** Orders by code units. `localeCompare` would first load its tables from the disk that holds Node. */
export const compareText = (a: string, b: string): number => Number(a > b) - Number(a < b);

/** Compares each byte with the next, which needs no second buffer. */
export const isAllZeros = (bytes: Uint8Array): boolean =>
  (bytes[0] ?? 0) === 0 && Buffer.compare(bytes.subarray(0, -1), bytes.subarray(1)) === 0;
