import type { ClusterEffects, Replica } from '@dmlog/cluster';
import { readImageRecord } from '@dmlog/log';
import type { DeviceIo, ImageRead } from '../../logs/device-io.js';
import type { HostedLog } from './parts.js';

interface ReplicaIoInit {
  readonly replica: Replica;
  readonly io: DeviceIo;
  readonly allocateImage: (bytes: number) => Uint8Array;
  /** The table whose devices are in use. */
  readonly table: () => HostedLog | null;
  /** Runs a step of the replica, and performs its effects. */
  readonly step: (run: (effects: ClusterEffects) => void) => void;
  /** Null: the subject of an image is taken as it is found. */
  readonly judge: (image: Uint8Array) => NonNullable<ImageRead['judge']> | null;
  /** The log line for an image that cannot be read. */
  readonly cannotRead: string;
}

/** Starts the device I/O that a replica asks for, and gives each result to the replica as a step. */
export class ReplicaIo {
  readonly #init: ReplicaIoInit;
  /** Memory for the image. It is allocated early: nothing large may be allocated while mirrors wait. */
  readonly #image: Uint8Array | null;

  constructor(init: ReplicaIoInit) {
    const { image } = init.replica;
    this.#init = init;
    this.#image = image === null ? null : init.allocateImage(image.imageBytes);
  }

  write(): void {
    const { replica, io, step } = this.#init;
    io.write(
      () => replica.image?.keeper ?? null,
      (errno) => step((effects) => replica.written(errno, effects)),
    );
  }

  readImage(): void {
    const { replica, io, step, table, cannotRead } = this.#init;
    const image = this.#image as Uint8Array;
    // The founder has died before it recorded the legs, and this node has not begun.
    const isUnnamed = (): boolean =>
      replica.image?.isFounding === false && replica.mirror === 'resuming' && readImageRecord(image) === null;
    const read: ImageRead = {
      cannotRead,
      judge: this.#init.judge(image),
      subjectOf: () => (replica.wantsSubject || isUnnamed() ? (table()?.log.parameters ?? null) : null),
    };
    io.read(image, read, (errno, subject) =>
      step((effects) => replica.imageRead(image, errno, effects, subject)),
    );
  }

  flushLegs(): void {
    const { replica, io, step } = this.#init;
    io.flushLegs((outcome) =>
      step((effects) => replica.legsFlushed(outcome === 'flushed', effects, outcome === 'lost')),
    );
  }

  /**
   * Looks for a failed fsync of this node's kernel. Other nodes had good flushes and call clean what they
   * wrote.
   */
  lookAtLegs(): void {
    const { replica, io, step, table } = this.#init;
    const asked = table();
    io.lookAtLegs((failure) => {
      if (table() !== asked) return;
      if (failure !== null && !replica.mayHaveLostWrites) io.sayLost(failure);
      step((effects) => replica.legsSeen(failure !== null, effects));
    });
  }
}
