/** What the models know of the kernel's requests. Their data are lists of u64. */

const WORD_BYTES = 8;

export function wordsToBytes(words: readonly number[]): Uint8Array {
  return new Uint8Array(BigUint64Array.from(words, (word) => BigInt(word)).buffer);
}

export function bytesToWords(bytes: Uint8Array): number[] {
  const whole = Uint8Array.from(bytes.subarray(0, bytes.byteLength - (bytes.byteLength % WORD_BYTES)));
  return Array.from(new BigUint64Array(whole.buffer), Number);
}

/** Room for any request of the kernel. */
export const FRAME_BYTES = 1024;

/** The kernel repeats a request after this time (DM_ULOG_RETRY_TIMEOUT, dm-log-userspace-transfer.c). */
export const REPEAT_MS = 15_000;
