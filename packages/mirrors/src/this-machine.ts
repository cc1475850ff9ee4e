import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { withTimeout } from '@dmlog/base';
import { blockFacts } from '@dmlog/block-device';
import { canRead, whyNotLeg } from '@dmlog/block-device/internal';
import { dmsetup, type TableLeg } from '@dmlog/device-mapper';
import { systemProgramEnvironment } from '@dmlog/device-mapper/internal';
import { nodeOf, probeSystemDevice } from './devices/block-device.js';
import { openDevice } from './devices/image-source.js';
import { sampleLegs } from './devices/leg-samples.js';
import type { ReadableDevice } from './devices/log-findings.js';
import { THIS_HOST } from './environment/boot-host.js';
import { deviceBytes, type MirrorEnvironment } from './environment/environment.js';
import { openStartLock } from './environment/start-lock.js';
import { openTableLock } from './environment/table-lock.js';
import { SCRUB_DIRECTORY } from './scrub/checkpoint.js';
import { clusterName, isLogServed } from './tables/log-group.js';

const READ_MS_MAX = 10_000;

/**
 * Reads a device that may hang. A process cannot end while one of its threads waits for I/O, so dd waits.
 * Reads bypass the page cache. The position of each is a multiple of its length.
 */
export async function detachedReader(number: string): Promise<ReadableDevice> {
  const path = await nodeOf(number);
  const read = async (length: number, position = 0): Promise<Uint8Array> => {
    const args = [`if=${path}`, `bs=${length}`, `skip=${position / length}`, 'count=1', 'iflag=direct'];
    const options = { encoding: 'buffer', env: systemProgramEnvironment() } as const;
    const done = await withTimeout(promisify(execFile)('dd', [...args, 'status=none'], options), READ_MS_MAX);
    if (done === undefined) throw new Error(`${path} has not answered in ${READ_MS_MAX / 1000} s`);
    if (done.stdout.length < length) throw new Error(`${path} ends before byte ${position + length}`);
    return done.stdout;
  };
  const { sizeBytes, logicalBlockBytes } = await blockFacts(number);
  return { sizeBytes, blockBytes: logicalBlockBytes, read };
}

async function isLegReadable({ device, offsetSectors }: TableLeg): Promise<boolean> {
  const reading = canRead(device, offsetSectors).catch(() => false);
  return (await withTimeout(reading, READ_MS_MAX)) === true;
}

/** This machine's devices, without output. */
export function thisMachine(signal: AbortSignal): MirrorEnvironment {
  return {
    out: () => {},
    error: () => {},
    dmsetup,
    tableLock: openTableLock(),
    startLock: openStartLock,
    deviceBytes,
    lookAtDevice: probeSystemDevice,
    sampleLegs,
    whyNotLeg,
    isLegReadable,
    isLogServed,
    clusterName,
    openLogDevice: openDevice,
    detachedReader,
    host: THIS_HOST,
    scrubDirectory: SCRUB_DIRECTORY,
    sysfsRoot: '/sys',
    signal,
    terminal: null,
  };
}
