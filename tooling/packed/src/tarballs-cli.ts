/**
 * Packs everything into the folder that is named, or `tarballs`: `npm run tarballs [folder]`. `dmlog-<version>.tgz` has
 * the programs with all that they need. The others are the packages; they can be installed from that folder before any
 * registry has them, all or one of them.
 */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { completeTarball, repositoryFacts } from './complete.js';
import { makeInstallable } from './installable.js';
import { packAll, REPOSITORY, readManifest, tarballOf } from './packages.js';
import { must } from './run.js';

const target = resolve(process.argv[2] ?? 'tarballs');
mkdirSync(target, { recursive: true });
const packages = await packAll(target);
await makeInstallable(target, packages);
for (const { directory } of packages) process.stdout.write(`${tarballOf(target, readManifest(directory))}\n`);
await must('npm', ['pack', '--pack-destination', target], { cwd: REPOSITORY });
const programs = tarballOf(target, readManifest(REPOSITORY));
await completeTarball(programs, REPOSITORY, await repositoryFacts());
process.stdout.write(`${programs}\n`);
