import { parseToml } from '@dmlog/base';
import { TomlError } from 'smol-toml';
import * as z from 'zod';

/** How long a mirror waits for devices that are missing when it is started. */
export const WAIT_SECONDS_DEFAULT = 30;
/** How long a missing leg may take to come back before a spare takes its place. */
export const SPARE_AFTER_SECONDS_DEFAULT = 60;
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

/** Whether the kernel assigns this name again at each boot. */
export const isKernelName = (argument: string): boolean =>
  /^\/dev\/(sd|hd|vd|xvd|nvme|mmcblk)[^/]*$/.test(argument);

const spares = z.array(
  device.refine(
    (argument) => !isKernelName(argument),
    'a spare is overwritten without asking, and this name may belong to another disk after a reboot: write "/dev/disk/by-id/…"',
  ),
);
const size = z.union([z.string(), z.number().int().min(1)]).transform(String);

/** Keys of a declaration. */
const Keys = z.strictObject({
  legs: z
    .array(device)
    .min(2, 'a mirror has at least two legs: write legs = ["/dev/disk/by-id/…", "/dev/disk/by-id/…"]')
    .max(LEGS_MAX, `a mirror has at most ${LEGS_MAX} legs`)
    .refine((legs) => new Set(legs).size === legs.length, 'a leg is listed twice'),
  log: device.optional(),
  logs: z
    .array(device)
    .min(1, 'write logs = ["/dev/disk/by-id/…", "/dev/disk/by-id/…"]')
    .refine((logs) => new Set(logs).size === logs.length, 'a device is listed twice')
    .optional(),
  labelled: z.boolean().optional(),
  uuid: z
    .string()
    .regex(/^[^\s\\]{1,128}$/, 'write 1 to 128 characters without spaces and backslashes')
    .optional(),
  size: size.optional(),
  regionSize: size.optional(),
  clustered: z.boolean().optional(),
  integratedFlush: z.boolean().optional(),
  directReads: z.boolean().optional(),
  directWrites: z.boolean().optional(),
  needsLog: z.boolean().optional(),
  waitSeconds: z.number().int().min(0).max(WAIT_SECONDS_MAX).optional(),
  spares: spares.optional(),
  spareLogs: spares.optional(),
  spareAfterSeconds: z.number().int().min(0).max(WAIT_SECONDS_MAX).optional(),
  atBoot: z.boolean().optional(),
});

const byLabels = z
  .undefined({ error: 'a labelled mirror takes this from its labels: remove this key' })
  .optional();

/** The keys of a labelled mirror. Its legs, log and sizes come from the labels. */
const LabelledKeys = Keys.extend({
  uuid: z.string().regex(/^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/, 'write what dmlogctl examine shows'),
  ...{
    legs: byLabels,
    log: byLabels,
    logs: byLabels,
    size: byLabels,
    regionSize: byLabels,
    spareLogs: byLabels,
  },
}).transform((keys) => ({ ...keys, legs: [] }));

/** A key that the others contradict, and why. Null: there is none. */
function conflictOf(keys: Omit<Declaration, 'name'>): readonly [key: string, why: string] | null {
  const { directWrites, directReads, needsLog, log, logs, labelled, clustered } = keys;
  if (directWrites === true && directReads === false)
    return ['directWrites', 'it needs direct reads: remove the line with directReads, or this one'];
  if (needsLog === true && (labelled === true || clustered === true))
    return ['needsLog', 'it is only for bare mirrors that are not clustered: remove this line'];
  const needsDevice = (['directWrites', 'needsLog'] as const).find((key) => keys[key] === true);
  if (needsDevice !== undefined && (log ?? logs) === undefined && labelled !== true)
    return [needsDevice, 'it needs a log device: declare a log, or remove this line'];
  if (log !== undefined && logs !== undefined)
    return ['log', 'put this device into `logs`, and remove this line'];
  return null;
}

const EXAMPLES = {
  legs: '["/dev/disk/by-id/…", "/dev/disk/by-id/…"]',
  log: '"/dev/disk/by-id/…"',
  logs: '["/dev/disk/by-id/…", "/dev/disk/by-id/…"]',
  labelled: 'true',
  uuid: '"…"',
  size: '"64G"',
  regionSize: '"512K"',
  clustered: 'true',
  integratedFlush: 'true',
  directReads: 'true',
  directWrites: 'true',
  needsLog: 'true',
  waitSeconds: '30',
  spares: '["/dev/disk/by-id/…"]',
  spareLogs: '["/dev/disk/by-id/…"]',
  spareAfterSeconds: '60',
  atBoot: 'false',
} satisfies Record<keyof z.infer<typeof Keys>, string>;

/**
 * A mirror as a file of `/etc/dmlog/mirrors.d` declares it. Sizes are as they were typed. A labelled mirror
 * lists no legs.
 */
export interface Declaration extends z.infer<typeof Keys> {
  /** The device's name, taken from the file's name. */
  readonly name: string;
}

/** The declared log devices. */
export const logsOf = ({ log, logs }: Declaration): readonly string[] =>
  logs ?? (log === undefined ? [] : [log]);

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
    value = parseToml(text);
  } catch (cause) {
    const line = cause instanceof TomlError ? cause.line : null;
    const [what = ''] = (cause as Error).message.split('\n');
    throw new DeclarationError(source, line, `${what}; as in legs = ["/dev/disk/by-id/…", "…"]`, { cause });
  }
  const parsed = ((value as { labelled?: unknown }).labelled === true ? LabelledKeys : Keys).safeParse(value);
  const conflict = parsed.success ? conflictOf(parsed.data) : null;
  if (conflict !== null) {
    const [key, why] = conflict;
    throw new DeclarationError(source, lineOf(text, key), `\`${key}\`: ${why}`);
  }
  if (parsed.success) return { name, ...parsed.data };
  const [issue] = parsed.error.issues;
  const unknown = issue?.code === 'unrecognized_keys' ? issue.keys[0] : undefined;
  const key = unknown ?? String(issue?.path[0] ?? '');
  const line = lineOf(text, key);
  if (unknown !== undefined) {
    const known = Object.keys(Keys.shape).join(', ');
    throw new DeclarationError(source, line, `unknown key \`${unknown}\`; the keys are ${known}`);
  }
  const example = `write ${key} = ${EXAMPLES[key as keyof typeof EXAMPLES] ?? '…'}`;
  if (line === null) throw new DeclarationError(source, null, `\`${key}\` is missing: ${example}`);
  const what =
    issue?.code === 'invalid_type' && issue.expected !== 'undefined'
      ? `${issue.message}; ${example}`
      : issue?.message;
  throw new DeclarationError(source, line, `\`${key}\`: ${what}`);
}

/**
 * The mirror's name, taken from its file's name. @throws DeclarationError if no device can have that name.
 */
export function declaredName(source: string): string {
  const file = source.slice(source.lastIndexOf('/') + 1);
  const name = file.endsWith(DECLARATION_SUFFIX) ? file.slice(0, -DECLARATION_SUFFIX.length) : file;
  // These characters are not mangled by device-mapper (libdm/libdm-common.c, _is_whitelisted_char), and are
  // valid in a unit's name.
  if (/^[\w#+\-.:=@]{1,127}$/.test(name) && !/^(\.+$|-|control$)/.test(name)) return name;
  throw new DeclarationError(
    source,
    null,
    `the file is named after the mirror, and ${JSON.stringify(name)} is not a valid mirror name: use letters, digits and #+-.:=@_, and do not start with -`,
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
    ...(keys.labelled === true ? [] : [`legs = ${legsValue(legs)}`]),
    ...lines,
    '',
  ].join('\n');
}

const legsValue = (legs: readonly string[]): string =>
  legs.length === 0 ? '[]' : `[\n${legs.map((leg) => `  ${JSON.stringify(leg)},\n`).join('')}]`;

/** The same file with other legs. Everything else that the operator wrote stays. */
export function withDeclaredLegs(text: string, source: string, legs: readonly string[]): string {
  return withDeclared(text, source, 'legs', legs);
}

/** The same file with another value for a key that it has. */
export function withDeclared(
  text: string,
  source: string,
  key: 'legs' | 'spares' | 'spareLogs' | 'log' | 'logs',
  value: string | readonly string[],
): string {
  const start = new RegExp(`^([ \\t]*["']?${key}["']?[ \\t]*=[ \\t]*)(\\[|"[^"]+"|'[^']+')`, 'm').exec(text);
  const [, head = '', first = ''] = start ?? [];
  const from = (start?.index ?? -1) + head.length;
  const end = first === '[' ? endOfArray(text, from) : from + first.length;
  const written = typeof value === 'string' ? JSON.stringify(value) : legsValue(value);
  const changed = end < 0 ? text : `${text.slice(0, from)}${written}${text.slice(end)}`;
  if (JSON.stringify(parseDeclaration(changed, source)[key]) === JSON.stringify(value)) return changed;
  throw new DeclarationError(
    source,
    lineOf(text, key),
    `its ${key} could not be changed here: write ${key} = ${JSON.stringify(value)}`,
  );
}

/** The index after the array that begins at `from`, or −1. Brackets in strings and comments do not count. */
function endOfArray(text: string, from: number): number {
  const token = /"(?:\\.|[^"\\\n])*"|'[^'\n]*'|#[^\n]*|\]/g;
  token.lastIndex = from + 1;
  for (let found = token.exec(text); found !== null; found = token.exec(text))
    if (found[0] === ']') return token.lastIndex;
  return -1;
}

/** A declaration that cannot be used; the message says where it is wrong, and what to write. */
export class DeclarationError extends Error {
  override readonly name = 'DeclarationError';
  readonly code = 'ERR_DECLARATION';
  /** The file. */
  readonly source: string;
  /** 1-based; null: the whole file is meant. */
  readonly line: number | null;

  constructor(source: string, line: number | null, message: string, options?: ErrorOptions) {
    super(`${source}${line === null ? '' : `:${line}`}: ${message}`, options);
    this.source = source;
    this.line = line;
  }
}
