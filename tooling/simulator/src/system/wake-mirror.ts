/** In the place of the daemon's `device/wake-mirror.ts`. The daemon may stop waiting before the read arrives. */
import { REGION_SECTORS } from '../parameters.js';
import { caller } from './system.js';

export async function wakeMirror(_uuid: string, legs: readonly string[], sector: number): Promise<void> {
  const process = caller();
  await process.later(() => legs.length > 0 && process.system.readMirror(sector / REGION_SECTORS));
  await process.later(() => {});
}
