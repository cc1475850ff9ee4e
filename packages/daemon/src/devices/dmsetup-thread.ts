import { runOnThread } from '@dmlog/base';
import type { Dmsetup } from '@dmlog/device-mapper';
import { withoutUdevWait } from '@dmlog/device-mapper/internal';

/** A suspend waits for all I/O of the device. A longer wait is a fault that needs the operator. */
const DMSETUP_MS_MAX = 60_000;

/** Runs `dmsetup` as `dmsetup` of @dmlog/device-mapper does, for the daemon that the mirrors wait for. */
export const dmsetupOnThread: Dmsetup = (args, input = '') =>
  runOnThread('dmsetup', withoutUdevWait(args), input, DMSETUP_MS_MAX);
