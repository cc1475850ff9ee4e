import { parse, TomlError } from 'smol-toml';
import * as z from 'zod';
import { DeclarationError } from './errors.js';

/** How long a mirror waits for devices that are missing when it is started. */
export const WAIT_SECONDS_DEFAULT = 30;
/** One day. A longer wait is as bad as an endless wait. */
const WAIT_SECONDS_MAX = 86_400;
/** MAX_NR_MIRRORS of drivers/md/dm-raid1.c. */
const LEGS_MAX = 9;
export const DECLARATION_SUFFIX = '.toml';

const device = z
  .string()
  .regex(/^\/dev\/\S+$/, 'write the path of a device, as "/dev/disk/by-id/…" (ls -l /dev/disk/by-id)')
  .regex(
    /^(?!\/dev\/disk\/by-(uuid|label)\/)/,
    'that names a file system, which all legs have: write "/dev/disk/by-id/…" or "/dev/disk/by-partuuid/…"',
  );
const size = z.union([z.string(), z.number().int().min(1)]).transform(String);

/** Keys of a declaration. */
const Keys = z.strictObject({
  legs: z
    .array(device)
    .min(2, 'a mirror has at least two legs: write legs = ["/dev/disk/by-id/…", "/dev/disk/by-id/…"]')
    .max(LEGS_MAX, `a mirror has at most ${LEGS_MAX} legs`)
    .refine((legs) => new Set(legs).size === legs.length, 'a leg stands here twice'),
  log: device.optional(),
  uuid: z
    .string()
    .regex(/^[^\s\\]{1,128}$/, 'write 1 to 128 characters without spaces and backslashes')
    .optional(),
  size: size.optional(),
  regionSize: size.optional(),
  clustered: z.boolean().optional(),
  integratedFlush: z.boolean().optional(),
  waitSeconds: z.number().int().min(0).max(WAIT_SECONDS_MAX).optional(),
  atBoot: z.boolean().optional(),
});

const EXAMPLES = {
  legs: '["/dev/disk/by-id/…", "/dev/disk/by-id/…"]',
  log: '"/dev/disk/by-id/…"',
  uuid: '"…"',
  size: '"64G"',
  regionSize: '"512K"',
  clustered: 'true',
  integratedFlush: 'true',
  waitSeconds: '30',
  atBoot: 'false',
} satisfies Record<keyof z.infer<typeof Keys>, string>;

/** A mirror as a file of `/etc/dmlog/mirrors.d` declares it. Sizes are as they were typed. */
export interface Declaration extends z.infer<typeof Keys> {
  /** The device's name, taken from the file's name. */
  readonly name: string;
}

/**
 * The mirror that the TOML `text` of the file `source` declares.
 *
 * @throws DeclarationError with file and line. Unknown keys are refused: a misspelt one would be silently
 *   ignored.
 */
export function parseDeclaration(text: string, source: string): Declaration {
  const name = declaredName(source);
  let value: unknown;
  try {
    // Lines of an old Mac, and the hard spaces of a page that was copied from.
    value = parse(text.replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' '));
  } catch (cause) {
    const line = cause instanceof TomlError ? cause.line : null;
    const [what = ''] = (cause as Error).message.split('\n');
    throw new DeclarationError(source, line, `${what}; as in legs = ["/dev/disk/by-id/…", "…"]`, { cause });
  }
  const parsed = Keys.safeParse(value);
  if (parsed.success) return { name, ...parsed.data };
  const [issue] = parsed.error.issues;
  const unknown = issue?.code === 'unrecognized_keys' ? issue.keys[0] : undefined;
  const key = unknown ?? String(issue?.path[0] ?? '');
  const line = lineOf(text, key);
  if (unknown !== undefined) {
    const known = Object.keys(Keys.shape).join(', ');
    throw new DeclarationError(source, line, `unknown key \`${unknown}\`; known are ${known}`);
  }
  const example = `write ${key} = ${EXAMPLES[key as keyof typeof EXAMPLES] ?? '…'}`;
  if (line === null) throw new DeclarationError(source, null, `\`${key}\` is missing: ${example}`);
  const what = issue?.code === 'invalid_type' ? `${issue.message}; ${example}` : issue?.message;
  throw new DeclarationError(source, line, `\`${key}\`: ${what}`);
}

/** The mirror's name, by that of its file. @throws DeclarationError where no device can be called so. */
export function declaredName(source: string): string {
  const file = source.slice(source.lastIndexOf('/') + 1);
  const name = file.endsWith(DECLARATION_SUFFIX) ? file.slice(0, -DECLARATION_SUFFIX.length) : file;
  // What device-mapper takes as it is (libdm/libdm-common.c, _is_whitelisted_char), and a unit's name can
  // hold.
  if (/^[\w#+\-.:=@]{1,127}$/.test(name) && !/^\.+$/.test(name)) return name;
  throw new DeclarationError(
    source,
    null,
    `the file is named after the mirror, and ${JSON.stringify(name)} can be no mirror's name: letters, digits and #+-.:=@_ can`,
  );
}

/** Where a key is set; null: nowhere. */
function lineOf(text: string, key: string): number | null {
  const at = text.split('\n').findIndex((line) => {
    const [, found] = /^\s*["']?([\w-]+)["']?\s*[.=]/.exec(line) ?? [];
    return found === key;
  });
  return at < 0 ? null : at + 1;
}

/** The file of a declaration. */
export function formatDeclaration({ name, ...keys }: Declaration): string {
  const { legs, ...others } = keys;
  const lines = Object.entries(others).flatMap(([key, value]) =>
    value === undefined ? [] : [`${key} = ${JSON.stringify(value)}`],
  );
  return [
    `# /dev/mapper/${name}, which is made at each boot. After a change: dmlogctl adjust ${name}`,
    `legs = ${legsValue(legs)}`,
    ...lines,
    '',
  ].join('\n');
}

const legsValue = (legs: readonly string[]): string =>
  `[\n${legs.map((leg) => `  ${JSON.stringify(leg)},\n`).join('')}]`;

/** The same file with other legs. Everything else that the operator wrote stays. */
export function withDeclaredLegs(text: string, source: string, legs: readonly string[]): string {
  const start = /^[ \t]*["']?legs["']?[ \t]*=[ \t]*\[/m.exec(text);
  const from = start === null ? -1 : start.index + start[0].length - 1;
  const end = from < 0 ? -1 : endOfArray(text, from);
  const changed = end < 0 ? text : `${text.slice(0, from)}${legsValue(legs)}${text.slice(end)}`;
  const next = parseDeclaration(changed, source).legs;
  if (next.length === legs.length && next.every((leg, i) => leg === legs[i])) return changed;
  throw new DeclarationError(
    source,
    lineOf(text, 'legs'),
    `its legs could not be changed here: write legs = ${JSON.stringify(legs)}`,
  );
}

/** Behind the array that begins at `from`. Brackets in strings and comments are none; −1: it does not end. */
function endOfArray(text: string, from: number): number {
  const token = /"(?:\\.|[^"\\\n])*"|'[^'\n]*'|#[^\n]*|\]/g;
  token.lastIndex = from + 1;
  for (let found = token.exec(text); found !== null; found = token.exec(text))
    if (found[0] === ']') return token.lastIndex;
  return -1;
}
