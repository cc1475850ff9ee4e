/**
 * Describes block devices as the record on a log device does, so that a leg is found again under a new name.
 */

import { createHash } from 'node:crypto';
import { readBootId } from '@dmlog/base';
import { STAND_IN_UUID } from '@dmlog/device-mapper/internal';
import type { FoundLeg } from '@dmlog/log';
import { BOOT_BYTES, LEG_IDENTITY_BYTES } from '@dmlog/log/internal';
import { diskFactsOf, identityOf, SYSTEM_ROOTS, type SystemRoots } from './sysfs.js';

export interface NamedLeg extends FoundLeg {
  /** The device-mapper name, else the kernel's name. */
  readonly name: string;
  /** It is no leg, and only keeps the place of one. */
  readonly isStandIn: boolean;
}

/**
 * What `orderLegs` of @dmlog/log has to know of a device. `deviceNumber`: `major:minor`. Rejects where there
 * is none.
 */
export async function findLeg(deviceNumber: string, roots: SystemRoots = SYSTEM_ROOTS): Promise<NamedLeg> {
  const identity = await identityOf(deviceNumber, roots);
  return {
    identity: identity && digestOf(identity, LEG_IDENTITY_BYTES),
    deviceNumber,
    ...(await diskFactsOf(deviceNumber, roots)),
    isStandIn: identity?.startsWith(`dm ${STAND_IN_UUID}`) ?? false,
  };
}

/** Whether a device number still leads to the disk `found`. Without a sequence number its identity alone decides. */
export const isSameDisk = (found: Pick<FoundLeg, 'identity' | 'sequence'>, now: FoundLeg | null): boolean =>
  now?.identity === found.identity && (found.sequence === null || now.sequence === found.sequence);

let boot: string | undefined;

/** This boot, as records name it. */
export function currentBoot(): string {
  boot ??= digestOf(readBootId(), BOOT_BYTES);
  return boot;
}

function digestOf(text: string, bytes: number): string {
  return createHash('sha256')
    .update(text)
    .digest('hex')
    .slice(0, 2 * bytes);
}
