import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { REPOSITORY } from './packages.js';

export const MAINTAINER = 'the dmlog maintainers <dmlog@localhost>';
const PROGRAMS = ['singled', 'clusterd', 'dmlogctl'];

/** The programs' changelogs as deb-changelog(5), with an entry for each version. */
export function debianChangelog(): string {
  const path = (program: string): string => join(REPOSITORY, 'apps', program, 'CHANGELOG.md');
  const changes = new Map<string, string[]>();
  for (const program of PROGRAMS) {
    for (const section of readFileSync(path(program), 'utf8').split(/^## /m).slice(1)) {
      const [version = '', ...lines] = section.split('\n').filter((line) => /^(?!#).*\S/.test(line));
      const items = lines.map((line) => `  ${line.replace(/^- /, '* ')}`);
      changes.set(version, [...(changes.get(version) ?? []), `  [ ${program} ]`, ...items]);
    }
  }
  // The changelogs have no dates. reproducible-builds.org defines the variable.
  const epoch = process.env['SOURCE_DATE_EPOCH'];
  const time = epoch === undefined ? statSync(path('singled')).mtime : new Date(1000 * Number(epoch));
  const trailer = ` -- ${MAINTAINER}  ${time.toUTCString().replace('GMT', '+0000')}`;
  return [...changes]
    .map(
      ([version, lines]) =>
        `dmlog (${version}) unstable; urgency=medium\n\n${lines.join('\n')}\n\n${trailer}\n`,
    )
    .join('\n');
}
