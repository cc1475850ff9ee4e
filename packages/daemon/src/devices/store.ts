import { alignedBuffer, LogDevice } from '@dmlog/block-device';
import { compareLegs, openLegs, readAttribute, SYSTEM_ROOTS, subjectOf } from '@dmlog/block-device/internal';
import { anchoredLog, anchoredMirror, isNumber, logUuidOf } from '@dmlog/device-mapper/internal';
import { Errno } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { openCopiesStore } from './copies-store.js';
import { serialDmsetup } from './dmsetup.js';
import { openLabelledStore } from './labelled-store.js';
import { LegFlusher } from './leg-flusher.js';
import { findMirror, mapperControl, mayWriteLegs, queryDmsetup } from './live-mirror.js';
import type { AnchorKind, ImageStore, Legs, OpenedStore } from './opened-store.js';
import { RefusedError } from './opened-store.js';

/** `LogDevice` reports this for a regular file, which has no device number. */
const NO_DEVICE_NUMBER = '0:0';

/** Larger units are not written: one mark costs one block (rule: only changes are written). */
const BLOCK_BYTES_MAX = 4096;

export interface OpenStoreOptions {
  /** Accept a file as the log device: benches and tests, where no kernel will open it. It has no legs. */
  readonly allowRegularFile: boolean;
  /** Called once per process, with the reason, if there is no access to device-mapper. */
  readonly onBlind?: (error: unknown) => void;
  /** The table says `labelled` or `log_copies`. */
  readonly anchorOf?: AnchorKind | undefined;
  /** See `DaemonConfig.assumeUsedDisks`. */
  readonly assumeUsedDisks?: boolean | undefined;
  /** Logs what happens to the copies of the log. */
  readonly logger?: Logger;
}

/** Reloads the anchors of log devices. That may wait for a device, which the status queries must not. */
const anchorDmsetup = serialDmsetup();

/** Opens a log device, and reads its properties. Rejects with `DeviceError`. */
export async function openStore(path: string, options: OpenStoreOptions): Promise<OpenedStore> {
  if (options.anchorOf !== undefined) return openAnchor(path, options);
  const device = await LogDevice.open(path, { writable: true, allowRegularFile: options.allowRegularFile });
  const isFile = device.deviceNumber === NO_DEVICE_NUMBER;
  const physical = device.physicalBlockBytes;
  const mapper = isFile ? null : mapperControl(options.onBlind);
  return {
    store: imageStore(device, isFile ? device.path : device.deviceNumber),
    legs: isFile ? NO_LEGS : legs(new LegFlusher(device.deviceNumber, SYSTEM_ROOTS, mapper, queryDmsetup)),
    kernelName: isFile ? null : device.deviceNumber,
    held: device.held,
    sizeBytes: device.sizeBytes,
    logicalBlockBytes: device.logicalBlockBytes,
    // A write of part of a physical block makes the disk read the rest first.
    blockBytes:
      physical <= BLOCK_BYTES_MAX ? Math.max(physical, device.logicalBlockBytes) : device.logicalBlockBytes,
  };
}

async function openAnchor(
  anchor: string,
  { anchorOf: kind, onBlind, assumeUsedDisks, logger }: OpenStoreOptions,
): Promise<OpenedStore> {
  const attribute = async (name: string): Promise<string> =>
    (isNumber(anchor)
      ? await readAttribute(`${SYSTEM_ROOTS.sysfsRoot}/dev/block/${anchor}/dm/${name}`)
      : null) ?? '';
  const uuid = await attribute('uuid');
  const [mirror, id] = [anchoredMirror(uuid), anchoredLog(uuid)];
  const refusal = (why: string): RefusedError => new RefusedError(why, Errno.EINVAL);
  const common = () => {
    const mapper = mapperControl(onBlind);
    if (mapper === null)
      throw refusal('a log with copies needs /dev/mapper/control and the addon of this package');
    const flusher = new LegFlusher(anchor, SYSTEM_ROOTS, mapper, queryDmsetup);
    return { anchor, logger, legs: legs(flusher), tableOf: (number: string) => mapper.table(number) };
  };
  if (id !== null && kind === 'log_copies')
    return openCopiesStore({
      ...common(),
      id,
      anchorName: await attribute('name'),
      dmsetup: anchorDmsetup,
    });
  if (mirror === null || kind !== 'labelled')
    throw refusal(
      `${anchor} is no anchor of ${kind === 'labelled' ? 'a labelled mirror' : 'log devices'}: dmlogctl up makes those`,
    );
  return openLabelledStore({
    ...{ ...common(), mirror, assumeUsedDisks },
    findLine: async () => (await findMirror(logUuidOf(mirror), anchor))?.lines[0] ?? null,
  });
}

/** Memory for an image that direct I/O accepts. */
export const allocateImage: (bytes: number) => Uint8Array = alignedBuffer;

function imageStore(device: LogDevice, deviceNumber: string): ImageStore {
  const read: ImageStore['readImage'] = (image, done) => {
    device.read(image, 0, image.byteLength, 0).then(
      () => done(null),
      (error: Error) => done(error),
    );
  };
  return {
    deviceNumber,
    readImage: read,
    readAgain: read,
    writeRuns: (image, runs, count, done) => device.writeRuns(image, runs, count, done),
    // Pending I/O ends first. The caller does not wait for it.
    close: () => void device.close().catch(() => undefined),
  };
}

function legs(flusher: LegFlusher): Legs {
  return {
    flush: (done) => {
      flusher.flush().then(
        () => done(null),
        (error: Error) => done(error),
      );
    },
    flushed: () => flusher.flushed,
    mirror: (done, withLetters) => {
      flusher.mirror(withLetters).then(
        (mirror) => done(null, mirror),
        (error: Error) => done(error, null),
      );
    },
    writeCounters: () => flusher.writeCounters(),
    hidesFailures: () => flusher.hidesFailures,
    isReadingLetters: () => flusher.isReadingLetters,
    survey: (uuid) => flusher.survey(uuid),
    compare: (surveyed, places) => compareLegs(surveyed, places),
    open: async (uuid) => {
      const found = await flusher.survey(uuid).catch(() => null);
      if (found === null) return null;
      const { devices } = subjectOf(found, null);
      return openLegs(
        devices.map((leg) => ({ ...leg, deviceNumber: leg.deviceNumber ?? '' })),
        { isReadOnly: true },
      );
    },
    mayWrite: mayWriteLegs,
    invalidate: () => flusher.invalidate(),
    close: () => void flusher.close().catch(() => undefined),
  };
}

const NO_LEGS: Legs = {
  flush: (done) => queueMicrotask(() => done(null)),
  invalidate: () => {},
  close: () => {},
};
