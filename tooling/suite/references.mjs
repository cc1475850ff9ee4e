/**
 * What documents and comments refer to: links, files and rules. Each finding is a line
 * `file:line: what is wrong`.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const LINK = /\]\(([^()\s]+)\)/g;
const FILE_IN_CODE = /`((?:packages|apps|tooling|docs|packaging|examples)\/[\w./@-]*\w)`/g;
const RULE = /\(rule: ([^()]*)\)/g;
const NOT_IN_REPOSITORY = /\bdesign\s+rules?\b|\(facts\b|;\s+facts:/g;

/** Blanks what is between code fences, so that line numbers stay. */
function withoutFences(text) {
  return text.replace(/^```[\s\S]*?^```/gm, (block) => block.replace(/[^\n]/g, ''));
}

const lineAt = (text, index) => text.slice(0, index).split('\n').length;

/** The anchors of a page's headings, as GitHub makes them. */
export function anchors(markdown) {
  const seen = new Map();
  return new Set(
    [...withoutFences(markdown).matchAll(/^#+ +(.*?) *$/gm)].map(([, title]) => {
      const plain = title.replace(/\]\([^()]*\)/g, '').toLowerCase();
      const anchor = plain.replace(/[^\p{L}\p{N}\- _]/gu, '').replaceAll(' ', '-');
      const before = seen.get(anchor) ?? 0;
      seen.set(anchor, before + 1);
      return before === 0 ? anchor : `${anchor}-${before}`;
    }),
  );
}

/** Links to pages, headings and files that are not there, and files that are named in vain. */
export function brokenLinks(root, name, markdown) {
  const text = withoutFences(markdown);
  const findings = [];
  const report = (index, what) => findings.push(`${name}:${lineAt(text, index)}: ${what}`);
  for (const { 1: target, index } of text
    .replace(/`[^`\n]*`/g, (code) => ' '.repeat(code.length))
    .matchAll(LINK)) {
    if (/^[a-z]+:/.test(target)) continue;
    const [path, anchor] = target.split('#');
    const file = path === '' ? name : join(dirname(name), path);
    if (path !== '' && !existsSync(join(root, file))) report(index, `the link to ${target} leads nowhere`);
    else if (anchor !== undefined && file.endsWith('.md')) {
      const page = path === '' ? markdown : readFileSync(join(root, file), 'utf8');
      if (!anchors(page).has(anchor)) report(index, `${file} has no heading #${anchor}`);
    }
  }
  for (const { 1: path, index } of text.matchAll(FILE_IN_CODE))
    if (!existsSync(join(root, path)) && !/\/(dist|build|\.cache)\b/.test(path))
      report(index, `there is no ${path}`);
  return findings;
}

/** The lines that are comments, without their signs; all others are empty. */
function comments(source) {
  return source
    .split('\n')
    .map((line) => /^\s*(?:\/\*\*?|\*|\/\/)(?: (.*))?$/.exec(line)?.[1] ?? '')
    .join('\n');
}

/** Rules by names that docs/internals/rules.md does not have, and sources that are not in the repository. */
export function unknownRules(rules, name, source) {
  const text = comments(source);
  const findings = [];
  for (const { 1: cited, index } of text.matchAll(RULE)) {
    const rule = cited.replace(/\s+/g, ' ').toLowerCase();
    if (!rules.has(rule))
      findings.push(`${name}:${lineAt(text, index)}: docs/internals/rules.md has no rule "${rule}"`);
  }
  for (const { index } of text.matchAll(NOT_IN_REPOSITORY))
    findings.push(
      `${name}:${lineAt(text, index)}: cite a rule of docs/internals/rules.md by its name, or a source that readers have`,
    );
  return findings;
}

/**
 * Lines of a daemon that a page quotes, in capitals or with a gap (`…`), and that no source says. `said`: the
 * sources as one text.
 */
export function unsaidLines(said, name, markdown) {
  const text = withoutFences(markdown);
  const joined = said.replace(/['"`]\s*\+\s*['"`]/g, '');
  return [...text.matchAll(/`([^`]+)`/g)].flatMap(({ 1: quoted, index }) => {
    const isLine = /^[A-Z]+( [A-Z]+){2}/.test(quoted) || /^\S+ \S+ .*…|^… \S+ \S+ /.test(quoted);
    const parts = quoted.split('…').map((part) => part.replace(/\s+/g, ' ').trim());
    return !isLine || parts.every((part) => joined.includes(part))
      ? []
      : [`${name}:${lineAt(text, index)}: no daemon says "${quoted}"`];
  });
}

/** The names of the rules, in lower case. */
export function ruleNames(markdown) {
  return new Set([...markdown.matchAll(/^### +(.*?) *$/gm)].map(([, title]) => title.toLowerCase()));
}

/** The functions, classes and enumerations that a package's entry exports by name, and that its README lacks. */
export function unexplainedExports(name, entry, markdown) {
  const lists = [...entry.replace(/\/\*[\s\S]*?\*\//g, '').matchAll(/^export \{([^}]*)\}/gm)];
  return lists
    .flatMap(([, list]) => list.split(',').map((item) => item.trim()))
    .filter((item) => /^\w+$/.test(item) && /[a-z]/.test(item) && !new RegExp(`\\b${item}\\b`).test(markdown))
    .map((item) => `${name}:1: say what ${item} is for, or export it from internal.ts`);
}
