import fs from 'node:fs';
import { describe, expect, it } from 'vitest';
import { parseDeclaration, SPARE_AFTER_SECONDS_DEFAULT, WAIT_SECONDS_DEFAULT } from '../src/index.js';
import { REGION_SIZE_DEFAULT } from '../src/operations/create.js';

const page = fs.readFileSync(new URL('../../../docs/reference/configuration.md', import.meta.url), 'utf8');
const chapter = page.slice(page.indexOf('\n## Declarations\n'));
const rows = [...chapter.matchAll(/^\| `(\w+)` \| (?:`(\S+)`|unset|required) \|/gm)];
const defaults = rows.flatMap(([, key, value]) => (value === undefined ? [] : [`${key} = ${value}`]));
const parse = (lines: string[]) =>
  parseDeclaration(['legs = ["/dev/a", "/dev/b"]', ...lines].join('\n'), 'm.toml');

describe('the reference of declarations', () => {
  it('has every key of the schema, and no other', () => {
    // The refusal of an unknown key lists the schema's keys.
    let known: string[] = [];
    try {
      parse(['unknown = 1']);
    } catch (error) {
      known = (/the keys are (.*)/.exec((error as Error).message)?.[1] ?? '').split(', ');
    }
    expect(known).toContain('legs');
    expect(rows.map(([, key]) => key).sort()).toEqual(known.sort());
  });

  it('has defaults that the schema takes, and that a start uses', () => {
    expect(parse(defaults)).toEqual({
      ...parse([]),
      regionSize: REGION_SIZE_DEFAULT,
      waitSeconds: WAIT_SECONDS_DEFAULT,
      spareAfterSeconds: SPARE_AFTER_SECONDS_DEFAULT,
      // These have no constant: their readers test for the other value.
      ...{ clustered: false, directReads: false, directWrites: false, integratedFlush: false, atBoot: true },
      ...{ needsLog: false, spares: [], spareLogs: [] },
    });
  });
});
