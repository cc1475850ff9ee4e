import type { OpenedStore } from '@dmlog/daemon/internal';

/** A log device in memory, for a modelled kernel. Writes go to `media`. */
export function memoryStore(device: string, media: Uint8Array): OpenedStore {
  const number = /^\d+:\d+$/.test(device) ? device : '1:4';
  const later = (done: (error: Error | null) => void) => setImmediate(() => done(null));
  return {
    store: {
      deviceNumber: number,
      readImage: (image, done) => {
        image.set(media.subarray(0, image.byteLength));
        later(done);
      },
      writeRuns: (image, runs, count, done) => {
        for (let i = 0; i < count; i++) {
          const offset = runs[2 * i] as number;
          media.set(image.subarray(offset, offset + (runs[2 * i + 1] as number)), offset);
        }
        later(done);
      },
      close: () => {},
    },
    legs: { flush: later, invalidate: () => {}, close: () => {} },
    kernelName: number,
    held: null,
    sizeBytes: media.byteLength,
    logicalBlockBytes: 512,
    blockBytes: 512,
  };
}
