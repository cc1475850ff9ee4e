/**
 * Switches direct writes on and off under a mirror with direct reads. The device for routes begins with
 * nothing hot. The daemon alone changes that, and only while the log has the argument for it.
 */
import { isDeviceAbsent, type LiveDevice, type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import {
  hasDirectWrites,
  indirectLine,
  innerName,
  loadAndResume,
  outerLine,
  routedOuterLine,
  withDirectReads,
  withDirectWrites,
} from '@dmlog/device-mapper/internal';
import type { MirrorEnvironment } from '../environment/environment.js';
import { builderOf, createInner, deferredRemoval, waitFor } from './direct-reads.js';
import { mapperDirectoryOf } from './live-table.js';

const hasRoutes = (name: string, { sysfsRoot }: MirrorEnvironment): boolean =>
  mapperDirectoryOf(innerName(name, 'routes'), sysfsRoot) !== undefined;

/** False also for a switch that was interrupted. */
export const areWritesSwitched = (
  name: string,
  { log }: MirrorLine,
  isOn: boolean,
  environment: MirrorEnvironment,
): boolean => hasDirectWrites(log) === isOn && hasRoutes(name, environment) === isOn;

/**
 * Call it under the table lock. `device` has the log. I/O goes on after each command, and a second call
 * completes or undoes an interrupted call.
 *
 * The log gets its argument last and loses it last. So a daemon that does not know the argument never serves a
 * mirror with hot extents.
 */
export async function switchDirectWrites(
  name: string,
  { lines: [line = ''], readOnly }: LiveDevice,
  isOn: boolean,
  environment: MirrorEnvironment,
  isDryRun: boolean,
): Promise<void> {
  const { run, placeOf } = builderOf(environment, isDryRun);
  const mirror = parseMirrorLine(line) as MirrorLine;
  const sectors = Number(mirror.lengthSectors);
  const [routes, holder] = [innerName(name, 'routes'), innerName(name, 'writes')];
  const inner = { reads: await placeOf(innerName(name, 'reads')), writes: await placeOf(holder) };
  const reload = (device: string, table: string) => loadAndResume(run, { name: device, readOnly }, [table]);
  if (isOn) {
    const create = [...createInner(name, 'routes', mirror), ...(readOnly ? ['--readonly'] : [])];
    if (!hasRoutes(name, environment)) await run(create, `${indirectLine(sectors, inner.writes)}\n`);
    await reload(name, routedOuterLine(sectors, inner, await placeOf(routes)));
    await run(deferredRemoval(name, ['routes']));
  } else {
    await reload(name, outerLine(sectors, inner.reads, inner.writes));
    await run(deferredRemoval(name, ['routes'])).catch((error: unknown) => {
      if (!isDeviceAbsent(error)) throw error;
    });
    const late = `${routes} is still there, as something has it open (lsof). Close it, then: dmlogctl adjust ${name}`;
    if (!isDryRun) await waitFor(async () => !hasRoutes(name, environment), late, environment);
  }
  if (hasDirectWrites(mirror.log) !== isOn)
    await reload(holder, withDirectWrites(withDirectReads(line, true), isOn));
  // An interrupted call may have left the opposite table.
  else await run(['clear', holder]);
}
