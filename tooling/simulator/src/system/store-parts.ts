/** In the place of the parts of the daemon's `devices/store.ts` and `live-mirror.ts` that need a real kernel. */

import type { MapperDevice } from '@dmlog/daemon/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { LOG_BLOCK_BYTES } from '../log-disk.js';
import { FAILURE, writeBlocks } from '../store-io.js';
import { caller, LOG_NUMBER, READS_NUMBER, type System } from './system.js';

const NO_DEVICE = Object.assign(new Error('ENXIO (simulated)'), { code: 'ENXIO' });

export function loadMappingBinding(): null {
  return null;
}

export function serialDmsetup(): Dmsetup {
  return (args, input = '') => caller().dmsetup(args, input);
}

export class MapperControl {
  async device(): Promise<MapperDevice> {
    const { name, uuid = '', events } = await liveMirror();
    return { name, uuid, events };
  }

  async table(deviceNumber: string): Promise<string[]> {
    const { system } = caller();
    if (deviceNumber === READS_NUMBER) return caller().later(() => [system.readDevice?.line ?? []].flat());
    return [(await liveMirror()).line];
  }
}

function liveMirror(): Promise<NonNullable<System['mirror']>> {
  return caller().later(() => {
    const { mirror } = caller().system;
    if (mirror === null) throw NO_DEVICE;
    return mirror;
  });
}

export class LogDevice {
  readonly deviceNumber = LOG_NUMBER;
  readonly logicalBlockBytes = LOG_BLOCK_BYTES;
  readonly physicalBlockBytes = LOG_BLOCK_BYTES;
  readonly #process = caller();
  readonly #disk = this.#process.system.logDisk;
  readonly held = this.#process.system.held.includes(LOG_NUMBER);
  readonly sizeBytes = this.#disk.media.byteLength;

  static open(): Promise<LogDevice> {
    return caller().later(() => new LogDevice());
  }

  read(target: Uint8Array, offset: number, length: number, position: number): Promise<void> {
    return this.#process.later(() => {
      if (this.#disk.cutFor.has(this.#process.system.nodeId)) throw FAILURE;
      target.set(this.#disk.media.subarray(position, position + length), offset);
    });
  }

  writeRuns(
    image: Uint8Array,
    runs: readonly number[],
    count: number,
    done: (error: Error | null) => void,
  ): void {
    const { io, system } = this.#process;
    const blocks = this.#disk.blocksOf(image, runs, count);
    writeBlocks(
      { disk: this.#disk, blocks, onPut: (block) => system.onLogWritten(block) },
      { ...io, later: (job) => io.after(system.random.below(system.logWriteMsMax), job) },
      system.random,
      done,
      system.nodeId,
    );
  }

  async close(): Promise<void> {}
}

/** What this file does not replace is the real thing. */
export * from '@dmlog/block-device';
