import type { Connection } from '@dmlog/control';
import type { MirrorLine } from '@dmlog/device-mapper';
import { hasDirectReads } from '@dmlog/device-mapper/internal';
import type { DeclaredDevices } from '../checks/declared-legs.js';
import { requireCopyRoom, requireLogRoom } from '../checks/device-fit.js';
import { LEG_CHANGE_TIMEOUT_MS } from '../environment/daemon-requests.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { untilGrown } from '../tables/direct-reads.js';

interface SharedGrowth {
  readonly name: string;
  readonly mirror: MirrorLine;
  readonly found: DeclaredDevices;
  readonly sectors: number;
  readonly dryRun: boolean;
}

/** Has clusterd make a clustered mirror longer on all nodes. Each node checks its legs. Returns what changed. */
export async function growShared(
  { name, mirror: { log, lengthSectors }, found, sectors, dryRun }: SharedGrowth,
  connect: () => Connection,
  environment: MirrorEnvironment,
): Promise<string[]> {
  const regions = sectors / Number(log.args[1]);
  for (const copy of found.copies?.devices ?? []) requireCopyRoom(copy, name, regions);
  if (found.log !== null) requireLogRoom(found.log, name, regions);
  if (dryRun) {
    environment.out(`# clusterd would give ${name} ${sectors} sectors on all nodes\n`);
    return [];
  }
  await connect().request('grow', { log: log.uuid, sectors }, LEG_CHANGE_TIMEOUT_MS);
  if (hasDirectReads(log)) await untilGrown(name, sectors, environment);
  return [`it has ${sectors} sectors instead of ${lengthSectors}; copy its declaration to the other nodes`];
}
