import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseDeclaration } from '@dmlog/mirrors';
import { parse } from 'smol-toml';
import { expect, it } from 'vitest';
import { RELEASES, recordOf } from '../src/released.js';
import { saidByDmlogctl } from './said.js';

/** Paths below `fixtures` of all recorded files that match. */
function recorded(pattern: RegExp): { release: string; file: string }[] {
  return RELEASES.flatMap((release) =>
    readdirSync(recordOf(release).folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => pattern.test(file))
      .map((file) => ({ release, file })),
  );
}

const ANSWERS = recorded(/answers\.json$/);
const DECLARATIONS = recorded(/mirrors\.d\/.*\.toml$|^every-key\.toml$/);

it('every release has recorded images, and declarations are recorded', () => {
  expect(new Set(ANSWERS.map(({ release }) => release))).toEqual(new Set(RELEASES));
  expect(DECLARATIONS.length).toBeGreaterThan(10);
});

it.each(ANSWERS)('dmlogctl says of the images what $release said: $file', async ({ release, file }) => {
  const path = join(recordOf(release).folder, file);
  const answers = Object.entries(JSON.parse(readFileSync(path, 'utf8')));
  expect(answers.length).toBeGreaterThan(0);
  for (const [line, answer] of answers) {
    const words = line.split(' ');
    const image = join(path, '..', words.pop() as string);
    expect(JSON.parse(await saidByDmlogctl(...words, image)), line).toMatchObject(answer as object);
  }
});

it.each(DECLARATIONS)('a declaration of $release keeps every value: $file', ({ release, file }) => {
  const text = readFileSync(join(recordOf(release).folder, file), 'utf8');
  expect(parseDeclaration(text, file)).toMatchObject({ ...parse(text) });
});
