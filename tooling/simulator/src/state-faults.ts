import type { Machine } from './machine.js';
import { memoryFiles } from './memory-fs.js';
import type { Stage } from './stage.js';

/** The files that a dead daemon left are cut, changed or gone. The files of a plot's `keeper` are spared. */
export function damageState(world: Stage, machine: Machine, keeper: Machine | null): void {
  const { random, coverage } = world;
  const paths = machine.statePaths().filter((path) => path.endsWith('.log'));
  if (machine.daemon !== null || paths.length === 0 || machine === keeper) return;
  const path = random.pick(paths);
  machine.knowledgeLost = true;
  if (random.chance(0.3)) return loseState(world, machine, path);
  coverage.saw('daemon state damaged');
  world.tell(`*** node ${machine.nodeId}: its daemon's state is damaged`);
  const bytes = memoryFiles.bytes(path);
  if (random.chance(0.5)) return memoryFiles.truncate(path, random.below(bytes.length));
  const at = random.below(bytes.length);
  bytes[at] = (bytes[at] as number) ^ (1 << random.below(8));
}

export function loseState(world: Stage, machine: Machine, path: string): void {
  world.coverage.saw('daemon state lost');
  world.tell(`*** node ${machine.nodeId}: its daemon's state is lost`);
  memoryFiles.remove(path);
}
