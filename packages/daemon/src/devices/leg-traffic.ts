import { SYSTEM_ROOTS, writeCountOf, writesInFlightOf } from '@dmlog/block-device/internal';
import { MirrorTables } from './mirror-tables.js';
import { mapperControl } from './store.js';

/** The writes on the legs of mirrors, as the kernel counts them. Nothing here waits for a disk. */
export interface LegTraffic {
  /** `major:minor` of each leg in the live table with this log. Empty: there is no such table. */
  legsOf(uuid: string): Promise<readonly string[]>;
  writesInFlight(deviceNumber: string): Promise<number>;
  writesEnded(deviceNumber: string): Promise<number>;
}

/** Of this machine. Null: device-mapper cannot be asked. */
export function legTraffic(): LegTraffic | null {
  const control = mapperControl();
  if (control === null) return null;
  return {
    legsOf: async (uuid) => {
      const tables = new MirrorTables((device) => control.table(device), SYSTEM_ROOTS.sysfsRoot);
      return (await tables.find([uuid])).get(uuid)?.legs ?? [];
    },
    writesInFlight: writesInFlightOf,
    writesEnded: writeCountOf,
  };
}
