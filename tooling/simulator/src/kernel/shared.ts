import { RequestProxy, type Send } from './proxy.js';
import type { KernelWide } from './user-log.js';

/**
 * What the mirrors of one kernel share: the numbers of their requests, and what is static in their sources.
 */
export interface KernelShared {
  readonly proxy: RequestProxy;
  readonly wide: KernelWide;
  /** The pointer that the next table's log gets. */
  nextLuid: number;
}

export function bootKernel(init: { send: Send; firstLuid: number; firstSeq?: number }): KernelShared {
  return {
    proxy: new RequestProxy(init.send, init.firstSeq),
    wide: { nowMs: 0, remoteLimitMs: -1, onReconnect: () => {}, reconnecting: 0, lostThreads: 0 },
    nextLuid: init.firstLuid,
  };
}
