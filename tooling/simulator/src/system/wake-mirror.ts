/** In the place of the daemon's `device/wake-mirror.ts`. The daemon may stop waiting before the read arrives. */
import { REGION_SECTORS } from '../parameters.js';
import { caller } from './system.js';

export async function wakeMirror(_uuid: string, _legs: readonly string[], sector: number): Promise<void> {
  const process = caller();
  await process.later(() => process.system.readMirror(sector / REGION_SECTORS));
  await process.later(() => {});
}
