import { PACKAGE_DIRECTORY } from './constants.js';
import { LabError } from './errors.js';
import { hostCommand } from './host-command.js';
import type { Machine } from './machine.js';
import { cached } from './packages.js';
import { programPath } from './programs.js';

/**
 * The programs of a release, each in one file, with their addons: made by `tooling/programs/bundle.mjs` from
 * a checkout of that commit, in which the dependencies were installed.
 */
const RELEASE = 'programs-2477009';

export type ReleasedProgram = 'singled' | 'clusterd' | 'dmlogctl';

/** A program of the release as a machine has it installed. */
export interface Installed {
  /** Its path in the machine. */
  readonly path: string;
  /** Puts today's program in its place: whoever is started from that path now is another version. */
  upgrade(): Promise<void>;
}

/** Installs a program of the release in a machine. */
export async function installReleased(machine: Machine, name: ReleasedProgram): Promise<Installed> {
  const folder = await cached(RELEASE, async (directory) => {
    const archive = `${PACKAGE_DIRECTORY}/fixtures/${RELEASE}.tar.xz`;
    const { code, output } = await hostCommand('tar', ['-xJf', archive, '-C', directory]);
    if (code !== 0) throw new LabError('ERR_LAB_HOST', `cannot unpack ${archive}: ${output}`);
  });
  const path = `/run/tmp/installed/${name}.cjs`;
  const link = (target: string) =>
    machine.run(`mkdir -p /run/tmp/installed && ln -sfn ${target} ${path}`).then(() => {});
  await link(`${folder}/dist/${name}.cjs`);
  return { path, upgrade: () => link(programPath(name)) };
}
