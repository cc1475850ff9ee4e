import { loadAndResume, mirrorNameOf, outerLine, routedOuterLine } from '@dmlog/device-mapper/internal';
import type { Logger } from '../base/logging.js';
import type { InspectedDevice } from '../devices/mapper-control.js';
import { withDaemonLock } from '../devices/table-lock.js';
import { sectorsOf } from './plan.js';
import type { ReadDevices } from './read-devices.js';

interface InnerDevices {
  readonly reads: InspectedDevice;
  readonly writes: InspectedDevice;
  /** Null without direct writes. */
  readonly routes: InspectedDevice | null;
}

/**
 * Gives the device that users open the length and the traits of the mirror below it. A device learns at its
 * resume whether it has a write cache, and drops every flush if it has none. So a new leg with a cache needs
 * a reload of the outer device.
 *
 * The reload waits for writes that the mirror holds. False: another program has suspended the device.
 */
export async function followMirror(
  mapper: ReadDevices,
  { reads, writes, routes }: InnerDevices,
  uuid: string,
  logger: Logger,
): Promise<boolean> {
  const inner = { reads: reads.deviceNumber, writes: writes.deviceNumber };
  const lineFor = (sectors: number): string =>
    routes === null
      ? outerLine(sectors, inner.reads, inner.writes)
      : routedOuterLine(sectors, inner, routes.deviceNumber);
  const line = lineFor(sectorsOf(writes));
  const outdated = async (): Promise<InspectedDevice | null> => {
    const outer = await mapper.inspect({ name: mirrorNameOf(writes.name) });
    if (outer === null || outer.lines[0] !== lineFor(sectorsOf(outer))) return null;
    const traits = await Promise.all(
      [outer, writes].map(({ deviceNumber }) => mapper.queueTraits(deviceNumber)),
    );
    return outer.lines[0] === line && traits[0] === traits[1] ? null : outer;
  };
  if ((await outdated()) === null) return true;
  return withDaemonLock(mapper.lock, logger, uuid, async () => {
    const outer = await outdated();
    if (outer === null || outer.isSuspended) return outer === null;
    await loadAndResume(mapper.actAlone, outer, [line]);
    return true;
  });
}
