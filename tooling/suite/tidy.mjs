#!/usr/bin/env node
/**
 * The repository checks itself. Each ban names its replacement and the bug behind it.
 *
 * Exit status 1 with one line per finding.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { brokenLinks, ruleNames, unexplainedExports, unknownRules, unsaidLines } from './references.mjs';
import { filesIn } from './workspace.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..');
const PURE = [
  'packages/protocol/src',
  'packages/bitmap/src',
  'packages/log/src',
  'packages/cluster/src',
  'packages/legs/src',
];
const LIMITS_PAGE = 'docs/concepts/guarantees.md';
const SOURCE = /\.(ts|mjs|c|h|sh)$/;

const PURE_BANS = [
  [
    /from 'node:/,
    'no Node API in a pure package: take what you need as an argument (the simulator runs this code)',
  ],
  [/\bDate\b\s*[.(]/, 'no clock in a pure package: time comes in as a tick (a replay must be exact)'],
  [/\bMath\.random\b/, 'no randomness in a pure package: pass a generator in (a replay must be exact)'],
  [/\bsetTimeout\b|\bsetInterval\b/, 'no timers in a pure package: time comes in as a tick'],
];
const PRODUCT = /^(packages|apps)\/[^/]+\/src\//;
const PRODUCT_BANS = [
  [
    /['"`\s(](docs|packaging)\/[\w.]/,
    'no file of the repository in a message: whoever reads it has the installed package; say what to do',
  ],
];
const TEST = /\/test\/|config\.ts$|^tooling\/(config|suite)\//;
const TEST_BANS = [
  [/\bretry\s*:|--retry=/, 'no test is tried again: a write that is lost once would leave the run green'],
];
const EVERYWHERE_BANS = [
  [new RegExp(`\\b${'FIX'}${'ME'}\\b|\\b${'XX'}${'X'}\\b`), 'finish it, or file it and say why it can wait'],
  [/\.only\(/, 'a test that runs alone hides the others'],
];

let findings = 0;
const report = (lines) => {
  findings += lines.length;
  for (const line of lines) console.log(line);
};

const rules = ruleNames(readFileSync(join(root, 'docs/internals/rules.md'), 'utf8'));
for (const top of ['packages', 'apps', 'tooling', 'examples']) {
  for (const path of filesIn(join(root, top), SOURCE)) {
    const name = relative(root, path);
    const source = readFileSync(path, 'utf8');
    const lines = source.split('\n');
    const bans = [
      ...(PURE.some((pure) => name.startsWith(pure)) ? PURE_BANS : []),
      ...(PRODUCT.test(name) ? PRODUCT_BANS : []),
      ...(TEST.test(name) ? TEST_BANS : []),
      ...EVERYWHERE_BANS,
    ];
    lines.forEach((line, index) => {
      const code = line.replace(/^\s*(\*|\/\/|\/\*).*/, '');
      for (const [pattern, why] of bans) {
        if (!pattern.test(code) || name.endsWith('tidy.mjs')) continue;
        findings++;
        console.log(`${name}:${index + 1}: ${why}`);
      }
    });
    if (!name.startsWith('tooling/suite/')) report(unknownRules(rules, name, source));
  }
}
for (const path of filesIn(root, /\.md$/)) {
  const [name, text] = [relative(root, path), readFileSync(path, 'utf8')];
  report(brokenLinks(root, name, text));
  if (name !== LIMITS_PAGE && /^#+ (Known )?(limits|limitations)\b/im.test(text))
    report([`${name}: limits stand in ${LIMITS_PAGE}; link to it`]);
}
const said = ['packages', 'apps']
  .flatMap((top) => [...filesIn(join(root, top), /\.ts$/)])
  .map((path) => readFileSync(path, 'utf8'))
  .join('\n');
for (const folder of ['docs/operating', 'docs/concepts'])
  for (const path of filesIn(join(root, folder), /\.md$/))
    report(unsaidLines(said, relative(root, path), readFileSync(path, 'utf8')));
for (const top of ['packages', 'apps'])
  for (const name of readdirSync(join(root, top))) {
    const read = (file) => readFileSync(join(root, top, name, file), 'utf8');
    // base is no API.
    if (name !== 'base')
      report(unexplainedExports(`${top}/${name}/README.md`, read('src/index.ts'), read('README.md')));
  }
console.log(findings === 0 ? 'tidy: nothing found' : `tidy: ${findings} findings`);
process.exit(findings === 0 ? 0 : 1);
