import { repairsOf } from '../status/log-facts.js';
import type { DeclaredMirror, DeviceFault, LogStatus } from '../status/schema.js';
import { downTroubles, faultPlace, faultTroubles, isDown } from '../wording/faults.js';
import { copyName, copyTrouble, lostBlockTroubles } from '../wording/leg-troubles.js';

export const HEALTH_EVENTS = [
  'device-gone',
  'device-hangs',
  'device-answers',
  'mirror-down',
  'mirror-up',
  'read-failed',
  'sectors-repaired',
  'sectors-lost',
  'log-copy-missing',
  'log-copy-current',
] as const;

interface Change {
  readonly event: (typeof HEALTH_EVENTS)[number];
  readonly message: string;
}

/** What happened to the legs and the log device. `before` is null if the watch has not seen the log yet. */
export function* faultChanges(before: LogStatus | null, now: LogStatus): Iterable<Change> {
  const [old, faults] = [before?.deviceFaults ?? [], now.deviceFaults ?? []];
  const isNew = (fault: DeviceFault): boolean =>
    !old.some(({ device, kind }) => device === fault.device && kind === fault.kind);
  for (const fault of faults.filter(isNew))
    for (const { what, advice } of faultTroubles({ ...now, deviceFaults: [fault] }))
      yield { event: fault.kind === 'gone' ? 'device-gone' : 'device-hangs', message: `${what}; ${advice}` };
  // A replaced table loses its faults too, although the device has not recovered.
  if (now.state !== 'live') return;
  // A mirror's own fault also ends when a device is found to be its cause.
  const lasts = ({ role, device }: DeviceFault): boolean =>
    faults.some((other) => role === 'mirror' || other.device === device);
  for (const fault of old.filter((known) => !lasts(known)))
    yield { event: 'device-answers', message: `${faultPlace(fault)} works again` };
}

/** What happened to the devices of a log that has several. */
export function* copyChanges(before: LogStatus | null, now: LogStatus): Iterable<Change> {
  for (const copy of now.logCopies ?? []) {
    const old = before?.logCopies?.find(({ id }) => id === copy.id);
    if (copy.state === old?.state) continue;
    const { what, advice } = copyTrouble(copy, 'the mirror', now.dmName ?? '<mirror>');
    if (copy.state === 'missing') yield { event: 'log-copy-missing', message: `${what}; ${advice}` };
    else if (copy.state === 'current' && before !== null)
      yield { event: 'log-copy-current', message: `${copyName(copy)} has a current copy of the log` };
  }
}

/** What the daemon has found and done since a leg failed a read or a copy. The repairs go on from table to table. */
export function* repairChanges(before: LogStatus | null, now: LogStatus): Iterable<Change> {
  if (before === null || now.state !== 'live') return;
  const isNew = ({ sector }: { sector: number }): boolean =>
    before.lostBlocks?.some((block) => block.sector === sector) !== true;
  for (const { what, advice } of lostBlockTroubles({ ...now, lostBlocks: now.lostBlocks?.filter(isNew) }))
    yield { event: 'sectors-lost', message: `${what}; ${advice}` };
  for (const { leg, isRunning, repairedSectors, lostSectors } of repairsOf(now)) {
    const old = repairsOf(before).find((repair) => repair.leg === leg);
    if (isRunning && old?.isRunning !== true)
      yield {
        event: 'read-failed',
        message: `leg ${leg} had a read error: the daemon is scanning it for bad sectors`,
      };
    const repaired = repairedSectors - (old?.repairedSectors ?? 0);
    if (repaired > 0)
      yield { event: 'sectors-repaired', message: `${repaired} sectors of leg ${leg} were rewritten` };
    if (lostSectors > (old?.lostSectors ?? 0))
      yield {
        event: 'sectors-lost',
        message: `${lostSectors} sectors cannot be read from any leg: see dmlogctl doctor`,
      };
  }
}

/** Declared mirrors that went down, or came up after that. */
export function* declaredChanges(
  before: readonly DeclaredMirror[],
  now: readonly DeclaredMirror[],
): Iterable<Change & { readonly name: string }> {
  for (const mirror of now) {
    const { name, isUp } = mirror;
    if (!before.some((old) => old.name === name && isDown(old))) {
      for (const { what, advice } of downTroubles([mirror]))
        yield { event: 'mirror-down', name, message: `${what}; ${advice}` };
    } else if (isUp) yield { event: 'mirror-up', name, message: `${name} is up` };
  }
}
