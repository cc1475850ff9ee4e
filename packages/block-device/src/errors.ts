/**
 * Failures of log devices and legs. Match on `code`: two copies of the package may be loaded, and messages
 * may change.
 */

import { systemCode } from '@dmlog/base';

/**
 * Every way a log device or a leg can fail, with the Linux error number (positive, asm-generic/errno*.h) that
 * goes to the kernel.
 */
export const DEVICE_ERRNO = {
  /** ENOENT: no such file, no such device number, or a device without a medium. */
  ERR_LOG_DEVICE_MISSING: 2,
  /** EIO: it could not be opened for another reason: `cause` has it. */
  ERR_LOG_DEVICE_OPEN: 5,
  /** EIO */
  ERR_LOG_DEVICE_READ: 5,
  /** EIO */
  ERR_LOG_DEVICE_WRITE: 5,
  /** ENOTBLK */
  ERR_LOG_DEVICE_NOT_BLOCK: 15,
  /** EBUSY: mounted, or held by something that is not device-mapper. */
  ERR_LOG_DEVICE_IN_USE: 16,
  /** EINVAL */
  ERR_LOG_DEVICE_TOO_SMALL: 22,
  /** EROFS */
  ERR_LOG_DEVICE_READ_ONLY: 30,
  /** ENODEV: no mirror holds this log device, so the legs are unknown. Hold the clears back. */
  ERR_LEGS_UNKNOWN: 19,
  /**
   * EIO: a leg could not be asked to flush its cache: it cannot be opened, or memory is short. Nothing is
   * lost by that. Hold the clears back.
   */
  ERR_LEG_FLUSH: 5,
  /**
   * EIO: a leg failed its flush, and may have lost earlier writes. A later good flush proves nothing about
   * them. No dirty region may become clean before another table has copied it.
   */
  ERR_LEG_LOST_WRITES: 5,
} as const;
/** Why a device cannot be used. */
export type DeviceErrorCode = keyof typeof DEVICE_ERRNO;

/** An error whose message names what was wrong, where, and what to do about it. */
export class DeviceError extends Error {
  override readonly name = 'DeviceError';
  /** Stable: renaming one is a breaking change. */
  readonly code: DeviceErrorCode;
  /** Positive Linux error number; the kernel gets it negated. */
  readonly errno: number;
  /** The path or `major:minor` that was given. */
  readonly device: string;

  constructor(code: DeviceErrorCode, device: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.errno = DEVICE_ERRNO[code];
    this.device = device;
  }
}

/** Legs have failed their flush. */
export class LostWritesError extends DeviceError {
  /** `major:minor` of each. */
  readonly legs: readonly string[];

  constructor(legs: readonly string[], { device, message, cause }: DeviceError) {
    super('ERR_LEG_LOST_WRITES', device, message, { cause });
    this.legs = legs;
  }
}

/**
 * Whether a leg flush that ended in `error` may have lost writes. True unless the error is known to be
 * harmless.
 */
export function mayHaveLostWrites(error: unknown): boolean {
  const code = systemCode(error);
  return code !== 'ERR_LEGS_UNKNOWN' && code !== 'ERR_LEG_FLUSH';
}
