import { systemCode } from '@dmlog/base';
import { alignedBuffer, LogDevice } from '@dmlog/block-device';
import {
  compareLegs,
  mapperHoldersOf,
  openLegs,
  readAttribute,
  SYSTEM_ROOTS,
  stackedDevicesOf,
  subjectOf,
} from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { anchoredLog, anchoredMirror, isNumber, logUuidOf, uuidsOf } from '@dmlog/device-mapper/internal';
import { Errno } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { loadMappingBinding } from '../state/binding.js';
import { openCopiesStore } from './copies-store.js';
import { dmsetupInTurn } from './dmsetup.js';
import { openLabelledStore } from './labelled-store.js';
import { LegFlusher } from './leg-flusher.js';
import { MapperControl, type MapperDevice } from './mapper-control.js';
import { hasFailedLeg } from './mirror-events.js';
import { MirrorTables } from './mirror-tables.js';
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
  /** Logs what happens to the copies of the log. */
  readonly logger?: Logger;
}

/**
 * The process has one control device. It is opened with the first log device, because no path may be opened
 * once logs are in use. Null: it cannot be opened.
 */
let control: MapperControl | null | undefined;

/** Reads the health letters of legs. */
export const queryDmsetup: Dmsetup = dmsetupInTurn();
/** Reloads the anchors of log devices. That may wait for a device, which the queries for letters must not. */
const anchorDmsetup = dmsetupInTurn();

export function mapperControl(onBlind?: (error: unknown) => void): MapperControl | null {
  if (control !== undefined) return control;
  control = null;
  try {
    control = new MapperControl(loadMappingBinding());
  } catch (error) {
    onBlind?.(error);
  }
  return control;
}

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
  { anchorOf: kind, onBlind, logger }: OpenStoreOptions,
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
    ...{ ...common(), mirror },
    findLine: async () => (await findMirror(logUuidOf(mirror), anchor))?.lines[0] ?? null,
  });
}

/**
 * Finds the mirror that has this log and holds the device `below`, with its live table. Null if there is no
 * such mirror, or device-mapper cannot be queried.
 */
export async function findMirror(
  uuid: string,
  below: string,
): Promise<{ readonly deviceNumber: string; readonly lines: readonly string[] } | null> {
  for (const deviceNumber of await mapperHoldersOf(below)) {
    const lines = (await mapperControl()?.table(deviceNumber).catch(noneIfRemoved)) ?? [];
    if (uuidsOf(lines).includes(uuid)) return { deviceNumber, lines };
  }
  return null;
}

/** Another device on the same disk may be removed at any moment. */
function noneIfRemoved(error: unknown): string[] {
  if (systemCode(error) === 'ENXIO') return [];
  throw error;
}

/** As {@link findMirror}. Returns a function that reads the mirror's event count with one ioctl. */
export async function findEvents(uuid: string, below: string): Promise<(() => Promise<MapperDevice>) | null> {
  const found = await findMirror(uuid, below);
  const mapper = found === null ? null : mapperControl();
  return found === null || mapper === null ? null : () => mapper.device(found.deviceNumber);
}

/** Whether the live table with this log lacks `handle_errors`, and its letters show a failed leg. */
export async function hidesFailedLeg(uuid: string): Promise<boolean> {
  const mapper = mapperControl();
  if (mapper === null) return false;
  const tables = new MirrorTables((device) => mapper.table(device), SYSTEM_ROOTS.sysfsRoot);
  const found = (await tables.find([uuid])).get(uuid);
  return found?.hidesFailures === true && hasFailedLeg(queryDmsetup, found.device);
}

/**
 * False if a leg was pulled, is a mirror with a userspace log, or lies on one. A write to such a mirror would
 * wait for the daemon, and a daemon that is killed during that write could never end.
 */
export async function mayWriteLegs(legs: readonly { readonly deviceNumber: string }[]): Promise<boolean> {
  try {
    for (const { deviceNumber } of legs)
      for (const below of await stackedDevicesOf(deviceNumber)) {
        const table = await mapperControl()?.table(below);
        if (table === undefined || uuidsOf(table).length > 0) return false;
      }
    return true;
  } catch {
    return false;
  }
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
