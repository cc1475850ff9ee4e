import { currentBoot, staleReason } from '@dmlog/daemon';
import { orderLegs } from '@dmlog/log';
import { CommandFailure, ExitCode } from './exit-codes.js';
import type { MirrorDevices } from './mirror-checks.js';
import type { TypedDevice } from './typed-device.js';

/**
 * Orders the legs so that the first has all data. The kernel copies from the first leg, and a leg that was
 * away may be stale.
 *
 * @throws CommandFailure if no leg is known to have all data.
 */
export function completeLegFirst({ legs, log }: MirrorDevices): readonly TypedDevice[] {
  const record = typeof log?.content === 'object' ? (log.content.record ?? null) : null;
  const known = legs.flatMap(({ leg }) => (leg === undefined ? [] : [leg]));
  if (record === null || known.length < legs.length) return legs;
  const found = orderLegs(record, known, currentBoot());
  if (found.order !== null) return found.order.map((i) => legs[i] as TypedDevice);
  throw new CommandFailure(
    ExitCode.NO_INPUT,
    `${staleReason(known, found)}. Nothing was made. Bring that disk back; or, to begin with what the first --leg has and lose the rest for good, add --sync sync`,
  );
}
