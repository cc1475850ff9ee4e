/** Decides from samples whether a device is gone or hangs. Pure. */
import type { DeviceSample, Traffic } from '@dmlog/block-device/internal';

/** A device hangs if it has completed nothing for so long. That is less than the timeout of a SCSI command. */
export const HANG_MS = 10_000;

/** States of SCSI devices (scsi_sysfs.c), NVMe controllers (nvme/host/sysfs.c) and {@link DeviceSample}. */
const GONE = ['removed', 'offline', 'transport-offline', 'cancel', 'deleted', 'dead', 'deleting'];
/** Requests queue above a device in these states, and are not counted as in flight. */
const HOLDING = ['suspended', 'blocked', 'quiesce', 'connecting', 'resetting'];

/** A device may serve reads while its writes hang, so each direction is judged alone. */
const DIRECTIONS = ['reads', 'writes'] as const;

/** What has not advanced, by device name and direction: its latest counts, and since when it waits. */
export type Stalls = ReadonlyMap<string, { readonly traffic: Traffic; readonly sinceMs: number }>;

/** The stalls after another sample of all devices. */
export function nextStalls(before: Stalls, samples: readonly DeviceSample[], nowMs: number): Stalls {
  const withBelow = (sample: DeviceSample): DeviceSample[] => [sample, ...sample.below.flatMap(withBelow)];
  const stalls = new Map<string, { traffic: Traffic; sinceMs: number }>();
  for (const sample of samples.flatMap(withBelow))
    for (const direction of DIRECTIONS) {
      const [key, traffic] = [`${sample.name} ${direction}`, sample[direction]];
      if (traffic.inFlight === 0 && !HOLDING.includes(sample.state)) continue;
      const last = before.get(key);
      const isSame = last !== undefined && !hasCompleted(last.traffic, traffic);
      stalls.set(key, { traffic, sinceMs: isSame ? last.sinceMs : nowMs });
    }
  return stalls;
}

/** Some kernels count a request of a device-mapper device when it starts, so a higher count proves nothing. */
function hasCompleted(before: Traffic, now: Traffic): boolean {
  const [counted, added] = [now.requests - before.requests, now.inFlight - before.inFlight];
  return now.busyMs !== before.busyMs || added < 0 || (counted !== 0 && counted !== added);
}

/** Why the device can do no I/O any more, or null. */
export function whyGone(sample: DeviceSample): string | null {
  const { name, state, isMultipath, below } = sample;
  if (GONE.includes(state))
    return `${name || 'the disk'} ${state === 'removed' ? 'was removed' : `is ${state}`}`;
  if (isMultipath) return below.every((path) => whyGone(path) !== null) ? `${name} has no path` : null;
  return below.map(whyGone).find((why) => why !== null) ?? null;
}

/** Why I/O to the device waits, or null. Names the lowest device that holds it. */
export function whyHanging(sample: DeviceSample, stalls: Stalls, nowMs: number): string | null {
  const { name, state, isMultipath, below } = sample;
  const reasons = below
    .filter((device) => whyGone(device) === null)
    .map((device) => whyHanging(device, stalls, nowMs));
  const lower = isMultipath && reasons.includes(null) ? undefined : reasons.find((why) => why !== null);
  if (lower != null) return lower;
  const stuck = DIRECTIONS.find(
    (direction) => nowMs - (stalls.get(`${name} ${direction}`)?.sinceMs ?? nowMs) >= HANG_MS,
  );
  if (stuck === undefined) return null;
  return HOLDING.includes(state)
    ? `${name} is ${state}`
    : `${name} completes no ${stuck} (${sample[stuck].inFlight} in flight)`;
}
