import { parentPort } from 'node:worker_threads';
import { LegWorld } from './dead-legs/world.js';
import { beginExcuses } from './excuses.js';
import { familyOf } from './families.js';
import { LabelWorld } from './labels/world.js';
import type { Order, Report } from './orders.js';
import { processorMs } from './processor-time.js';
import { installVirtualTime } from './virtual-time.js';
import { World } from './world.js';

/** A story is cut at its beginning: what matters is before the failure. */
const STORY_LINES_MAX = 200_000;

installVirtualTime();

/** If a promise fails that is not awaited, the run that is going on fails. */
let onLost: (error: unknown) => void = () => {};
process.on('unhandledRejection', (error) => onLost(error));

/** One run from beginning to end. */
export async function simulate(order: Order): Promise<Report> {
  const story: string[] = [];
  const startedMs = processorMs();
  const excuses = beginExcuses(order.seed, order.without ?? []);
  const family = familyOf(order.seed);
  const Kind = family.endsWith('labels') ? LabelWorld : family.endsWith('dead legs') ? LegWorld : World;
  const world: World | LegWorld | LabelWorld = new Kind({
    ...order,
    only: order.only === null ? null : new Set(order.only),
    story: order.trace
      ? (line) => {
          story.push(
            `${String(world.stepNumber).padStart(6)} ${world.nowMs.toFixed(0).padStart(7)} ms  ${line}`,
          );
          if (story.length > STORY_LINES_MAX) story.splice(0, STORY_LINES_MAX / 2);
        }
      : null,
  });
  onLost = (error) => world.fail(error);
  const { seed, steps, requests, coverage, failure } = await world.run();
  return {
    seed,
    variation: order.variation ?? 0,
    steps,
    stepsWithFaults: world.parameters.steps,
    requests,
    milliseconds: processorMs() - startedMs,
    coverage: coverage.counts,
    excuses: [...excuses],
    parameters: world.description,
    failure:
      failure === null
        ? null
        : {
            step: failure.step,
            invariant: failure.error.invariant,
            node: failure.error.node,
            region: failure.error.region,
            message: failure.error.message,
          },
    story,
    digest: world.digest,
  };
}

parentPort?.on('message', (order: Order) => {
  simulate(order).then(
    (report) => parentPort?.postMessage(report),
    (error: unknown) => {
      // Not a finding: the simulator itself is broken.
      throw error;
    },
  );
});
