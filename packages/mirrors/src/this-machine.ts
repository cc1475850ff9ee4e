import { whyNotLeg } from '@dmlog/block-device/internal';
import { dmsetup } from '@dmlog/device-mapper';
import { lookAtDevice } from './devices/block-device.js';
import { detachedReader } from './devices/detached-reader.js';
import { openDevice } from './devices/image-source.js';
import { sampleLegs } from './devices/leg-samples.js';
import { THIS_HOST } from './environment/boot-host.js';
import { deviceBytes, type MirrorEnvironment } from './environment/environment.js';
import { openTableLock } from './environment/table-lock.js';
import { SCRUB_DIRECTORY } from './scrub/bookmark.js';
import { clusterName, isLogServed } from './tables/log-group.js';

/** This machine's devices, without output. */
export function thisMachine(signal: AbortSignal): MirrorEnvironment {
  return {
    out: () => {},
    error: () => {},
    dmsetup,
    tableLock: openTableLock(),
    deviceBytes,
    lookAtDevice,
    sampleLegs,
    whyNotLeg,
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
