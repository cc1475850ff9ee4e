import { POLL_MS, pollFor } from '@dmlog/base';
import type { MirrorEnvironment } from '../environment/environment.js';

interface DeviceWait<Found> {
  readonly mirror: string;
  readonly seconds: number;
  readonly probe: () => Promise<Found>;
  /** Names the devices that the start still waits for. Null: none. */
  readonly awaited: (found: Found) => string | null;
}

/** Probes the devices of a mirror until none is awaited, or the time is over. Resolves with the last result. */
export async function waitForDevices<Found>(
  { mirror, seconds, probe, awaited }: DeviceWait<Found>,
  { error, signal }: MirrorEnvironment,
): Promise<Found> {
  let last: Found | undefined;
  const poll = async (): Promise<true | undefined> => {
    const isFirst = last === undefined;
    last = await probe();
    const what = awaited(last);
    if (what === null) return true;
    if (isFirst && seconds > 0 && !signal.aborted)
      error(`dmlogctl: ${mirror} is waiting up to ${seconds} s for ${what}\n`);
    return undefined;
  };
  await pollFor(poll, seconds * 1000, { pollMs: POLL_MS.progress, signal });
  return last as Found;
}
