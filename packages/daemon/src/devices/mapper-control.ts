/**
 * Calls device-mapper without starting a process: a fork in the I/O path may wait for memory
 * that only this mirror can free.
 *
 * The daemon asks only what the kernel can do alone. That excludes the status of a mirror
 * (`dmsetup status`), for which the kernel asks the daemon. If the daemon died during that call, its thread
 * would stay in the kernel until a new daemon answers. But no new daemon can start before the old process has
 * ended.
 *
 * `struct dm_ioctl` and `struct dm_target_spec`, include/uapi/linux/dm-ioctl.h; host byte order, which is
 * little endian wherever Node runs this.
 *
 * | dm_ioctl at | size | field        | remark                                                        |
 * |           0 |   12 | version      | 4.0.0: all kernels of major version 4 accept it               |
 * |          12 |    4 | data_size    | of all that is passed in                                      |
 * |          16 |    4 | data_start   | out: where the targets begin                                  |
 * |          20 |    4 | target_count | out                                                           |
 * |          28 |    4 | flags        | in and out                                                    |
 * |          32 |    4 | event_nr     | out. In: the cookie for udev                                  |
 * |          40 |    8 | dev          | in and out. One of these three says which device is meant     |
 * |          48 |  128 | name         | in and out                                                    |
 * |         176 |  129 | uuid         | in and out                                                    |
 *
 * | dm_target_spec at | size | field        | remark                                |
 * |                 0 |    8 | sector_start |                                       |
 * |                 8 |    8 | length       |                                       |
 * |                20 |    4 | next         | from the first target to the next one |
 * |                24 |   16 | target_type  |                                       |
 * |                40 |    … | text         | ends in NUL                           |
 */

import fs from 'node:fs';
import { getSystemErrorName } from 'node:util';
import { systemCode } from '@dmlog/base';
import { deviceNumberOf, type SystemRoots } from '@dmlog/block-device';
import { SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { parseLines } from '@dmlog/device-mapper';
import type { IoctlBinding } from '../state/binding.js';

const HEAD_BYTES = 312;
const TARGET_BYTES = 40;
const AT = {
  version: 0,
  dataSize: 12,
  dataStart: 16,
  targetCount: 20,
  flags: 28,
  events: 32,
  dev: 40,
  name: 48,
  uuid: 176,
} as const;
const TARGET_AT = { start: 0, sectors: 8, next: 20, type: 24 } as const;
const TYPE_BYTES = 16;
const NAME_BYTES = 128;
const UUID_BYTES = 129;

/** `_IOWR(0xfd, …, struct dm_ioctl)`. */
const DEV_CREATE = 0xc138_fd03;
const DEV_REMOVE = 0xc138_fd04;
const DEV_SUSPEND = 0xc138_fd06;
const DEV_STATUS = 0xc138_fd07;
const TABLE_LOAD = 0xc138_fd09;
const TABLE_STATUS = 0xc138_fd0c;
const DEV_ARM_POLL = 0xc138_fd10;
const FLAGS = {
  readOnly: 1 << 0,
  suspended: 1 << 1,
  /** The table line, not the status. */
  statusTable: 1 << 4,
  inactivePresent: 1 << 6,
  bufferFull: 1 << 8,
  /** The query writes nothing to disk. */
  noFlush: 1 << 11,
  deferredRemove: 1 << 17,
} as const;

/**
 * In a cookie, this makes udev's rules act on the event (DM_UDEV_PRIMARY_SOURCE_FLAG). No process waits for
 * udev.
 */
const UDEV_COOKIE = 0x40 << 16;

/** A mirror of nine legs fits into 1 KiB; a device may have many segments. */
const TABLE_BYTES = 16_384;
const TABLE_BYTES_MAX = 1 << 20;

/** A device-mapper device as a whole. */
export interface MapperDevice {
  readonly name: string;
  /** The uuid of the device, not that of its log. Empty or absent: it has none. */
  readonly uuid?: string;
  /** Counts events: a leg failed, the mirror came into sync (first or again), or the device was renamed. */
  readonly events: number;
  /** A leg's health letter shows a failure. Absent: the letters were not read. */
  readonly hasFailedLeg?: boolean;
}

/** Names a device: by `major:minor`, by its name as the kernel has it, or by its uuid. */
export type DeviceKey = string | { readonly name: string } | { readonly uuid: string };

/** A device with its live table, at one moment. */
export interface InspectedDevice extends MapperDevice {
  readonly deviceNumber: string;
  readonly readOnly: boolean;
  /** False until a suspend has ended. */
  readonly isSuspended: boolean;
  /** A table is loaded, and not resumed yet. */
  readonly hasInactive?: boolean;
  readonly lines: readonly string[];
}

/** /dev/mapper/control, open for as long as the process lives. */
export class MapperControl {
  readonly #fd: number;
  readonly #binding: IoctlBinding;

  /** Throws if the control device does not exist, or may not be opened. */
  constructor(binding: IoctlBinding, roots: SystemRoots = SYSTEM_ROOTS) {
    if (typeof binding.ioctl !== 'function') throw new Error('the addon is of an older version');
    this.#binding = binding;
    this.#fd = fs.openSync(`${roots.devRoot}/mapper/control`, fs.constants.O_RDWR);
  }

  /** Rejects with an Error whose `code` is an errno name: ENXIO where there is no such device. */
  async device(key: DeviceKey): Promise<MapperDevice> {
    const payload = encodeIoctl(key, HEAD_BYTES, 0);
    await this.#ioctl(DEV_STATUS, payload);
    return decodeDevice(payload);
  }

  /** The lines of the device's live table, as `dmsetup table` prints them. Rejects like {@link device}. */
  async table(deviceNumber: string): Promise<string[]> {
    return (await this.#tableStatus(deviceNumber)).lines;
  }

  /** Null: there is no such device. */
  async inspect(key: DeviceKey): Promise<InspectedDevice | null> {
    try {
      const { answer, lines } = await this.#tableStatus(key);
      const data = viewOf(answer);
      const flags = data.getUint32(AT.flags, true);
      return {
        ...decodeDevice(answer),
        deviceNumber: deviceNumberOf(data.getUint32(AT.dev, true)),
        readOnly: (flags & FLAGS.readOnly) !== 0,
        isSuspended: (flags & FLAGS.suspended) !== 0,
        hasInactive: (flags & FLAGS.inactivePresent) !== 0,
        lines: parseLines(lines.join('\n')),
      };
    } catch (error) {
      if (systemCode(error) === 'ENXIO') return null;
      throw error;
    }
  }

  /** What `dmsetup status` prints. Only for a device without a userspace log. Empty: there is no such device. */
  async status(key: DeviceKey): Promise<string[]> {
    try {
      return (await this.#tableStatus(key, FLAGS.noFlush)).lines;
    } catch (error) {
      if (systemCode(error) === 'ENXIO') return [];
      throw error;
    }
  }

  /** As `dmsetup create`, for such a table as {@link load} takes. Only udev makes a node for the device. */
  async create(name: string, uuid: string, line: string): Promise<void> {
    const payload = encodeIoctl({ name }, HEAD_BYTES, 0);
    payload.set(Buffer.from(uuid, 'latin1'), AT.uuid);
    await this.#ioctl(DEV_CREATE, payload, `create ${name}`);
    await this.load({ name }, line, false);
    await this.resume({ name });
  }

  /** As `dmsetup remove --deferred`. Only for a device that completes its I/O by itself. */
  removeDeferred(key: DeviceKey): Promise<void> {
    return this.#ioctl(
      DEV_REMOVE,
      withCookie(encodeIoctl(key, HEAD_BYTES, FLAGS.deferredRemove)),
      'remove a device',
    );
  }

  /** As `dmsetup load`. Only for a table of one line, without a userspace log. */
  load(key: DeviceKey, line: string, readOnly: boolean): Promise<void> {
    const [start = '', sectors = '', type = '', ...args] = line.trim().split(' ');
    const text = Buffer.from(`${args.join(' ')}\0`, 'latin1');
    const payload = encodeIoctl(key, HEAD_BYTES + TARGET_BYTES + text.length, readOnly ? FLAGS.readOnly : 0);
    const data = viewOf(payload);
    data.setUint32(AT.targetCount, 1, true);
    data.setBigUint64(HEAD_BYTES + TARGET_AT.start, BigInt(start), true);
    data.setBigUint64(HEAD_BYTES + TARGET_AT.sectors, BigInt(sectors), true);
    payload.set(Buffer.from(type, 'latin1'), HEAD_BYTES + TARGET_AT.type);
    payload.set(text, HEAD_BYTES + TARGET_BYTES);
    return this.#ioctl(TABLE_LOAD, payload, 'load a table');
  }

  /** As `dmsetup resume`. Only for a suspended device without a userspace log: any other waits for its I/O. */
  resume(key: DeviceKey): Promise<void> {
    return this.#ioctl(
      DEV_SUSPEND,
      withCookie(encodeIoctl(key, HEAD_BYTES, FLAGS.noFlush)),
      'resume a device',
    );
  }

  /** Resolves with a descriptor that becomes readable at the next event of any device. */
  async armPoll(): Promise<number> {
    await this.#ioctl(DEV_ARM_POLL, encodeIoctl({ name: '' }, HEAD_BYTES, 0), 'announce events');
    return this.#fd;
  }

  close(): void {
    fs.closeSync(this.#fd);
  }

  async #tableStatus(
    key: DeviceKey,
    flags: number = FLAGS.noFlush | FLAGS.statusTable,
  ): Promise<{ answer: Uint8Array; lines: string[] }> {
    for (let bytes = TABLE_BYTES; bytes <= TABLE_BYTES_MAX; bytes *= 4) {
      const answer = encodeIoctl(key, bytes, flags);
      await this.#ioctl(TABLE_STATUS, answer);
      const lines = decodeLines(answer);
      if (lines !== null) return { answer, lines };
    }
    const device = typeof key === 'string' ? key : Object.values(key).join();
    throw new Error(`the table of ${device} has more than ${TABLE_BYTES_MAX} bytes`);
  }

  #ioctl(request: number, payload: Uint8Array, what = 'describe a device'): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#binding.ioctl(this.#fd, request, payload, (errno) => {
        if (errno === 0) return resolve();
        const code = getSystemErrorName(-errno);
        reject(Object.assign(new Error(`device-mapper does not ${what}: ${code}`), { code }));
      });
    });
  }
}

/** `dev` as the kernel's huge_encode_dev() has it (include/linux/kdev_t.h). */
function encodeIoctl(key: DeviceKey, bytes: number, flags: number): Uint8Array {
  const [major = 0, minor = 0] = typeof key === 'string' ? key.split(':').map(Number) : [];
  const payload = new Uint8Array(bytes);
  if (typeof key !== 'string' && 'name' in key) payload.set(Buffer.from(key.name, 'latin1'), AT.name);
  else if (typeof key !== 'string') payload.set(Buffer.from(key.uuid, 'latin1'), AT.uuid);
  const data = new DataView(payload.buffer);
  data.setUint32(AT.version, 4, true);
  data.setUint32(AT.dataSize, bytes, true);
  data.setUint32(AT.dataStart, HEAD_BYTES, true);
  data.setUint32(AT.flags, flags, true);
  data.setUint32(AT.dev, ((minor & 0xff) | (major << 8) | ((minor & ~0xff) << 12)) >>> 0, true);
  return payload;
}

function withCookie(payload: Uint8Array): Uint8Array {
  viewOf(payload).setUint32(AT.events, UDEV_COOKIE, true);
  return payload;
}

function viewOf(answer: Uint8Array): DataView {
  return new DataView(answer.buffer, answer.byteOffset, answer.byteLength);
}

/** Exported for tests. */
export function decodeDevice(answer: Uint8Array): MapperDevice {
  return {
    name: textAt(answer, AT.name, NAME_BYTES),
    uuid: textAt(answer, AT.uuid, UUID_BYTES),
    events: viewOf(answer).getUint32(AT.events, true),
  };
}

/** Null if the buffer was too small. Exported for tests. */
export function decodeLines(answer: Uint8Array): string[] | null {
  const data = viewOf(answer);
  if ((data.getUint32(AT.flags, true) & FLAGS.bufferFull) !== 0) return null;
  const first = data.getUint32(AT.dataStart, true);
  const count = data.getUint32(AT.targetCount, true);
  const lines: string[] = [];
  for (let at = first; lines.length < count && at + TARGET_BYTES <= answer.byteLength; ) {
    const start = data.getBigUint64(at + TARGET_AT.start, true);
    const sectors = data.getBigUint64(at + TARGET_AT.sectors, true);
    const type = textAt(answer, at + TARGET_AT.type, TYPE_BYTES);
    lines.push(`${start} ${sectors} ${type} ${textAt(answer, at + TARGET_BYTES, answer.byteLength)}`.trim());
    at = first + data.getUint32(at + TARGET_AT.next, true);
  }
  return lines;
}

function textAt(bytes: Uint8Array, from: number, lengthMax: number): string {
  const to = Math.min(from + lengthMax, bytes.byteLength);
  const end = bytes.indexOf(0, from);
  return Buffer.from(bytes.subarray(from, end < 0 || end > to ? to : end)).toString('latin1');
}
