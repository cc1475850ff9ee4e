/**
 * `node run.js quick|slow|long`: runs tests of the whole repository. Two lanes go side by side, so that neither
 * processor is idle while a cluster waits for its timers.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { createVitest, type Vitest } from 'vitest/node';
import { Story } from './story.js';
import { LONG_TAG, StoryReporter } from './story-reporter.js';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));

/** Projects whose tests run real clusters: one at a time, as corosync notices a busy machine. */
const CLUSTERS = ['corosync-cpg-napi', '@dmlog/corosync-lab', '@dmlog/cluster-life', 'clusters'];

const [chosen] = process.argv.slice(2);
if (chosen !== 'quick' && chosen !== 'slow' && chosen !== 'long') {
  console.error('usage: run.js quick|slow|long');
  process.exit(64);
}
/** Long tests stand in the files of the slow ones, and have a tag. */
const files = chosen === 'quick' ? 'quick' : 'slow';
// Read by tooling/config/vitest.mjs, in the configuration of each package.
process.env['DMLOG_TESTS'] = files;
// Each of a thousand starts of node would read these, and quick tests fetch nothing with it.
if (chosen === 'quick') delete process.env['NODE_EXTRA_CA_CERTS'];

/** A run with so many files at a time. */
interface Lane {
  readonly project: readonly string[];
  readonly maxWorkers: number;
}

const packages = packageNames().filter((name) => !CLUSTERS.includes(name));
/** The scenarios go where they leave both lanes about as long. */
const LANES: Readonly<Record<typeof files, readonly Lane[]>> = {
  quick: [
    { project: [...CLUSTERS, 'scenarios'], maxWorkers: 1 },
    { project: packages, maxWorkers: 2 },
  ],
  slow: [
    { project: CLUSTERS, maxWorkers: 1 },
    // A third would only slow the clusters, whose machines use the processor also while they wait.
    { project: [...packages, 'scenarios'], maxWorkers: 2 },
  ],
};

const story = new Story();
// One after the other: after a change of dependencies each would empty the cache that they share.
const lanes: Vitest[] = [];
for (const lane of LANES[files]) lanes.push(await open(lane));
await Promise.all(lanes.map(run));
story.end();

function open({ project, maxWorkers }: Lane): Promise<Vitest> {
  const reporters = [new StoryReporter(story)];
  return createVitest('test', {
    root: ROOT,
    watch: false,
    project: [...project],
    tagsFilter: { quick: [], slow: [`!${LONG_TAG}`], long: [LONG_TAG] }[chosen as 'quick' | 'slow' | 'long'],
    maxWorkers,
    reporters,
  });
}

async function run(vitest: Vitest): Promise<void> {
  // Its workers would go on.
  const end = () => void vitest.exit(true);
  process.once('SIGINT', end).once('SIGTERM', end);
  await vitest.start();
  await vitest.close();
}

/** Of the packages that have tests: the names of their projects. */
function packageNames(): string[] {
  const folders = ['packages', 'apps', 'tooling', 'examples'].flatMap((group) =>
    readdirSync(join(ROOT, group)).map((folder) => join(ROOT, group, folder)),
  );
  return folders
    .filter((folder) => existsSync(join(folder, 'vitest.config.ts')))
    .map(
      (folder) => (JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { name: string }).name,
    );
}
