/** What a trouble means for the operator, and what to do. */

import type { ClusterStatus } from '../status/schema.js';

export type LogOutage = NonNullable<ClusterStatus['logOutage']>;

/** What an outage means, as a clause that follows the mirror's name, and what to do. */
export function outageText({ state, why }: LogOutage): { what: string; advice: string } {
  switch (state) {
    case 'agreeing':
      return {
        what: 'has lost its log device: writes wait while the nodes agree to continue without it',
        advice: 'check again in a few seconds',
      };
    case 'memory':
      return {
        what: `is running without its log device: ${LOG_IN_MEMORY}. If a leg fails now, writes wait`,
        advice:
          "clusterd takes the device back when it works on the writer's node; if it is dead, take the mirror down on all nodes, and bring it up with a new log device",
      };
    case 'held':
      return {
        what: `cannot continue without its failed log device, so writes wait: ${why}`,
        advice: 'fix that, or repair the log device; if writes still wait: dmlogctl refresh',
      };
    case 'noted':
      return {
        what: 'ran without its log device for a while, so a power cut would still cause a full resync',
        advice: 'that ends when all nodes of the cluster have the mirror up at the same time',
      };
  }
}

/** What a log in memory means for the operator. */
export const LOG_IN_MEMORY =
  'its log is in memory. After a power cut or a reboot no acknowledged write is lost, but all regions are copied';

export const logAdvice = (mirror: string): string =>
  `to give it a log device again: dmlogctl mirror log ${mirror} <device>`;

/** The operator fills in the old disk: by now its kernel name may belong to another device. */
export const deadDiskAdvice = (mirror: string): string =>
  `if the disk is dead: dmlogctl leg replace ${mirror} <old> <new>`;

export const missingAdvice = (mirror: string): string =>
  `when the leg works again and still has its data, the daemon takes it back and resyncs it; ${deadDiskAdvice(mirror)}`;

/** A problem with a leg or a log device, and what to do about it. */
export interface DeviceTrouble {
  /** Its kind: `leg-missing`, `log-missing`, `rebuild`, … */
  readonly code: string;
  /** False: the trouble passes by itself. */
  readonly isBad: boolean;
  readonly what: string;
  readonly advice: string;
}
