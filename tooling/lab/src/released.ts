import { PACKAGE_DIRECTORY } from './constants.js';
import { LabError } from './errors.js';
import { hostCommand } from './host-command.js';
import type { Machine } from './machine.js';
import { cached } from './packages.js';
import { CHOSEN_RELEASE, programPath } from './programs.js';

/**
 * `fixtures` has the programs of each release, each in one file, with their addons: made by `tooling/programs/bundle.mjs` from
 * a checkout of that commit, in which the dependencies were installed.
 */
export const RELEASES = ['2477009', '7f19426'] as const;
export type Release = (typeof RELEASES)[number];

/** The releases that go on without a dead leg, and declare mirrors. */
export const RELEASES_WITH_LEGS: readonly Release[] = RELEASES.slice(1);

export type ReleasedProgram = 'singled' | 'clusterd' | 'dmlogctl';

/** A program of the release as a machine has it installed. */
export interface Installed {
  /** Its path in the machine. */
  readonly path: string;
  /** Puts today's program in its place: whoever is started from that path now is another version. */
  upgrade(): Promise<void>;
}

/** The folder on the host that has `<program>.cjs` of a release. */
export async function releasedPrograms(release: Release): Promise<string> {
  const folder = await cached(`programs-${release}`, async (directory) => {
    const archive = `${PACKAGE_DIRECTORY}/fixtures/programs-${release}.tar.xz`;
    const { code, output } = await hostCommand('tar', ['-xJf', archive, '-C', directory]);
    if (code !== 0) throw new LabError('ERR_LAB_HOST', `cannot unpack ${archive}: ${output}`);
  });
  return `${folder}/dist`;
}

/** Unpacks the release that `DMLOG_LAB_RELEASE` names, if it names one. */
export async function ensureChosenRelease(): Promise<void> {
  if (CHOSEN_RELEASE === undefined) return;
  const release = RELEASES.find((known) => known === CHOSEN_RELEASE);
  if (release === undefined)
    throw new LabError(
      'ERR_LAB_USAGE',
      `DMLOG_LAB_RELEASE is ${RELEASES.join(' or ')}, not "${CHOSEN_RELEASE}"`,
    );
  await releasedPrograms(release);
}

/** Installs a program of the release in a machine. */
export async function installReleased(
  machine: Machine,
  name: ReleasedProgram,
  release: Release,
): Promise<Installed> {
  const path = `/run/tmp/installed/${name}.cjs`;
  const link = (target: string) =>
    machine.run(`mkdir -p /run/tmp/installed && ln -sfn ${target} ${path}`).then(() => {});
  await link(`${await releasedPrograms(release)}/${name}.cjs`);
  return { path, upgrade: () => link(programPath(name)) };
}
