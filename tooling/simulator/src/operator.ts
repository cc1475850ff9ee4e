import { DiskLog } from '@dmlog/log';
import type { Checks } from './checks.js';
import type { Device } from './device.js';
import { excuse } from './excuses.js';
import type { Stage } from './stage.js';

/**
 * The operator reloads each table that waits for it: its kernel remembers a failure, or believes in sync what
 * is not, or the group waits for it. The operator also looks at a mirror whose daemon knows nothing of it.
 * With no I/O and all in sync, its kernel has no question of its own, and would not find that out.
 */
export class Operator {
  readonly #world: Stage;

  constructor(world: Stage) {
    this.#world = world;
  }

  operate(): void {
    const world = this.#world;
    for (const { devices, checks, parameters } of world.volumes) {
      for (const device of devices) {
        const { kernel } = device;
        if (kernel.live === null || kernel.isOperated) continue;
        if (!this.#wantsReload(device, checks)) {
          if (this.#isForgotten(device, checks)) kernel.operate(kernel.status());
          else if (this.#waitsForIo(device, checks) && excuse('idle-kernel'))
            device.submit(parameters.hotRegions[0] as number, false);
          continue;
        }
        world.tell(`node ${device.nodeId}: the operator reloads the table${device.label}`);
        kernel.operate(device.reload());
        world.coverage.saw('table exchanged');
        if (parameters.clustered) break;
      }
    }
  }

  #wantsReload(device: Device, checks: Checks): boolean {
    const { kernel, nodeId, volume } = device;
    const live = kernel.live as NonNullable<typeof kernel.live>;
    if (live.logFailure || live.legFailure || live.heldCount > 0) return true;
    if (live.log.regionCount !== volume.regionCount) return true;
    if (!volume.parameters.clustered)
      return checks.logsOf(device).some((log) => {
        const { needsTable, inSyncCount, regionCount } = log.summary();
        // Status says "log failed". The kernel ignores some failed FLUSHes, but the log cannot tell which.
        if (log instanceof DiskLog && log.hasFailedFlush && inSyncCount < regionCount) return true;
        // The daemon itself exchanges a table whose log has lost its state.
        return (
          needsTable === 'lost-writes' ||
          (needsTable === 'reconnected' && this.#world.parameters.reload === 'off')
        );
      });
    return checks
      .replicasOf(device)
      .some(
        ({ state, mirror, mayHaveLostWrites }) =>
          mirror === 'live' && (mayHaveLostWrites || state?.needReload.has(nodeId) === true),
      );
  }

  /**
   * Kernels look for work when there is I/O, and there was none since the mark was given up that kept the
   * last region from being recovered.
   */
  #waitsForIo(device: Device, checks: Checks): boolean {
    if (!device.volume.parameters.clustered || device.daemon?.ready !== true || !device.isQuiet) return false;
    return checks.replicasOf(device).some(({ state, operational }) => {
      return operational && state !== null && state.needReload.size === 0 && state.work.count > 0;
    });
  }

  #isForgotten(device: Device, checks: Checks): boolean {
    if (device.daemon?.ready !== true || !device.isQuiet) return false;
    return checks.logsOf(device).every(({ state }) => state !== 'live');
  }
}
