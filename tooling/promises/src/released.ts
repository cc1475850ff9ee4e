import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const REPOSITORY = fileURLToPath(new URL('../../..', import.meta.url));
const HERE = join(REPOSITORY, 'tooling', 'promises');
export const COMPILER = join(HERE, 'node_modules', '.bin', 'tsc');
const FIXTURES = join(HERE, 'fixtures');
/** The commits that were released. Each has a folder. */
export const RELEASES: readonly string[] = readdirSync(FIXTURES);
/** For the compiler's files of one run: below this package, so that they find what it depends on. */
export const SCRATCH = join(HERE, '.cache');

/** Where the record of a release lies. */
export interface ReleaseRecord {
  readonly folder: string;
  /** What it declared to programs: a file for each package. */
  readonly types: string;
  /** Commands of the programs, each with its options. */
  readonly commands: string;
  /** Configuration files that name every key. */
  readonly configurations: string;
}

export function recordOf(release: string): ReleaseRecord {
  const folder = join(FIXTURES, release);
  return {
    folder,
    types: join(folder, 'types'),
    commands: join(folder, 'commands.json'),
    configurations: join(folder, 'configurations'),
  };
}

export interface Published {
  /** As programs import it. */
  readonly name: string;
  /** Relative to a checkout. */
  readonly folder: string;
}

/** The published packages of a checkout. */
export function publishedIn(checkout: string): Published[] {
  return ['packages', 'apps']
    .flatMap((top) => readdirSync(join(checkout, top)).map((name) => join(top, name)))
    .map((folder) => {
      const { name } = JSON.parse(readFileSync(join(checkout, folder, 'package.json'), 'utf8'));
      return { name, folder };
    });
}

/** Name of a package's file among the recorded ones, without its ending. */
export const recordedName = ({ folder }: Published): string => basename(folder);
