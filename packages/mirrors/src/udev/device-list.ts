/**
 * The plan as udev rules, which mark devices for the rules of packaging/udev. They start no program, so the
 * other disks of a large SAN cost nothing. Pure.
 */
import { type HiddenMirror, isVolatile, type Signature } from './hiding-plan.js';
import { escapeUnitName } from './units.js';

/** Before the plan of each mirror, which the next plan starts from. */
const PLAN = '# plan: ';

export function formatDeviceList(plan: readonly HiddenMirror[]): string {
  if (plan.length === 0) return '';
  return listOf(plan.flatMap((mirror) => ['', `${PLAN}${JSON.stringify(mirror)}`, ...rulesOf(mirror)]));
}

/** A list that hides nothing, and overrides a saved one. */
export const emptyDeviceList = (): string => listOf([]);

const listOf = (rules: readonly string[]): string =>
  [
    '# Written by `dmlogctl hide` from /etc/dmlog/mirrors.d. Do not edit.',
    'SUBSYSTEM!="block", GOTO="dmlog_list_end"',
    'ENV{.DMLOG_LISTED}=="1", GOTO="dmlog_list_end"',
    'ENV{.DMLOG_LISTED}="1"',
    ...rules,
    '',
    'LABEL="dmlog_list_end"',
    '',
  ].join('\n');

function rulesOf({ name, atBoot, declared, seen, former }: HiddenMirror): string[] {
  const member = `ENV{DMLOG_MEMBER_OF}="${name}"`;
  const unit = atBoot ? `, ENV{DMLOG_UNIT}="${escapeUnitName(name)}"` : '';
  return [
    `ENV{DM_NAME}=="${name}", ENV{DMLOG_MIRROR}="${name}"`,
    ...[...declared, ...seen].flatMap(matchesOf).map((match) => `${match}, ${member}${unit}`),
    ...former.flatMap(({ path, signature }) =>
      matchesOf(path).map((match) => [match, ...signatureMatches(signature), member].join(', ')),
    ),
  ];
}

function matchesOf(path: string): string[] {
  const [, major, minor] = /^\/dev\/block\/(\d+):(\d+)$/.exec(path) ?? [];
  if (major !== undefined) return [`ENV{MAJOR}=="${major}", ENV{MINOR}=="${minor}"`];
  const link = `SYMLINK=="${patternOf(path.slice('/dev/'.length))}"`;
  return isVolatile(path) ? [`ENV{DEVNAME}=="${patternOf(path)}"`, link] : [link];
}

const signatureMatches = (signature: Signature | null): string[] =>
  Object.entries(signature ?? {}).map(([key, value]) => `ENV{${key}}=="${patternOf(value)}"`);

/** udev cannot quote all of these characters, so each matches any character. */
const patternOf = (text: string): string => text.replace(/["*[|\\\s]/g, '?');

/** The plan that a list was made from. A damaged line is left out: the declarations say most of it again. */
export function parseDeviceList(text: string): HiddenMirror[] {
  return text
    .split('\n')
    .filter((line) => line.startsWith(PLAN))
    .flatMap((line) => {
      try {
        const mirror = JSON.parse(line.slice(PLAN.length)) as HiddenMirror;
        return [mirror.declared, mirror.seen, mirror.former].every(Array.isArray) ? [mirror] : [];
      } catch {
        return [];
      }
    });
}
