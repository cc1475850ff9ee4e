/** Fields of every line, which the operator at a terminal does not need. */
const KNOWN_FIELDS = new Set([
  'level',
  'time',
  'pid',
  'hostname',
  'name',
  'msg',
  'err',
  'exitCode',
  'uuid',
  'mirror',
]);

/**
 * Formats a log line for the operator: `12:30:01 singled: m: warning: what happened (detail 3)`. Fields that
 * are objects are for programs, and are left out. A fatal line is the sentence alone.
 */
export function sentenceOf(line: string): string {
  const fields = JSON.parse(line) as Record<string, unknown>;
  const { name, level, time, msg, mirror, uuid, err } = fields;
  if (level === 'fatal' && !hasStack(err)) return `${name}: ${msg}\n`;
  const log = mirror ?? uuid;
  const parts = [
    `${String(time).slice(11, 19)} ${name}:`,
    ...(log === undefined ? [] : [`${log}:`]),
    ...(level === 'warn' ? ['warning:'] : level === 'error' || level === 'fatal' ? ['ERROR:'] : []),
    msg,
  ];
  const details = Object.entries(fields).flatMap(([key, value]) =>
    KNOWN_FIELDS.has(key) ? [] : detail(key, value),
  );
  const stack = hasStack(err) ? `\n${err.stack}` : '';
  return `${parts.join(' ')}${details.length === 0 ? '' : ` (${details.join(', ')})`}${stack}\n`;
}

function detail(key: string, value: unknown): string[] {
  if (Array.isArray(value)) return value.length === 0 ? [] : [`${key}: ${value.map(String).join('; ')}`];
  return typeof value === 'object' ? [] : [`${key} ${value}`];
}

const hasStack = (error: unknown): error is { stack: string } =>
  typeof error === 'object' && error !== null && 'stack' in error;
