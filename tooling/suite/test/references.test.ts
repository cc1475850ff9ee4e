import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
// @ts-expect-error: plain JavaScript, which runs before anything is built
import { brokenLinks, ruleNames, unexplainedExports, unknownRules, unsaidLines } from '../references.mjs';

describe('links of a page', () => {
  let root: string;
  beforeAll(() => {
    root = mkdtempSync(join(tmpdir(), 'dmlog-references-'));
    mkdirSync(join(root, 'docs'));
    writeFileSync(
      join(root, 'docs/a.md'),
      '# A page\n\n## What happens when `x` dies?\n\n## Twice\n\n## Twice\n',
    );
  });
  afterAll(() => rmSync(root, { recursive: true }));

  it('lead to files and headings, from where the page is', () => {
    const text =
      '[a](a.md#what-happens-when-x-dies) [b](#here) [c](https://example.org/x) `docs/a.md`\n\n# Here\n';
    expect(brokenLinks(root, 'docs/b.md', `${text}[d](a.md#twice-1) [e](../docs)`)).toEqual([]);
  });

  it('are reported with their line where they lead nowhere', () => {
    const text = '```\n[not a link](x.md)\n```\n[a](b.md)\n[b](a.md#thrice)\n`docs/none.ts`';
    expect(brokenLinks(root, 'docs/c.md', text)).toEqual([
      'docs/c.md:4: the link to b.md leads nowhere',
      'docs/c.md:5: docs/a.md has no heading #thrice',
      'docs/c.md:6: there is no docs/none.ts',
    ]);
  });
});

describe('rules that comments cite', () => {
  const rules = ruleNames('### Flush means durable\n\n### Doubt wins\n');

  it('are known by name, also where the comment is wrapped', () => {
    expect(unknownRules(rules, 'a.ts', '/**\n * Waits (rule: flush\n * means durable).\n */')).toEqual([]);
  });

  it('are refused where nobody can look them up', () => {
    const source =
      '// Waits (rule: hope).\nconst design = 1; // (rule: in code)\n// So it is (design\n// rule 4).';
    expect(unknownRules(rules, 'a.ts', source)).toEqual([
      'a.ts:1: docs/internals/rules.md has no rule "hope"',
      'a.ts:3: cite a rule of docs/internals/rules.md by its name, or a source that readers have',
    ]);
  });
});

it('lines that the manual quotes are said by a daemon', () => {
  const said =
    "logger.error('THE LOG IS GONE: ' +\n  'nothing is copied'); logger.info(`cannot open ` + path + `: try again`)";
  const page = '`THE LOG IS GONE`, `cannot open …: try again`, `dmsetup resume m`\n`THE LOG IS BACK`';
  expect(unsaidLines(said, 'a.md', page)).toEqual(['a.md:2: no daemon says "THE LOG IS BACK"']);
});

it('a README names the functions and classes of its entry, but need not name types, constants and aliases', () => {
  const entry = "export { open, Store, type Options, BYTES_MAX, open as begin } from './store.js';";
  expect(unexplainedExports('README.md', entry, '`open` returns a `Store`.')).toEqual([]);
  expect(unexplainedExports('README.md', entry, 'It opens a `Store`.')).toEqual([
    expect.stringContaining('say what open is for'),
  ]);
});
