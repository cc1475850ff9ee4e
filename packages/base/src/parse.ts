import { parse } from 'smol-toml';
import type * as z from 'zod';

/** Null if there is no text, or it is no JSON of this schema. */
export function parseJson<T>(schema: z.ZodType<T>, text: string | null | undefined): T | null {
  try {
    return schema.safeParse(JSON.parse(text ?? 'null')).data ?? null;
  } catch {
    return null;
  }
}

/**
 * Also takes the line ends of an old Mac, and the hard spaces of text that was copied from a web page.
 *
 * @throws TomlError
 */
export function parseToml(text: string): Record<string, unknown> {
  return parse(text.replace(/\r\n?/g, '\n').replaceAll('\u00a0', ' '));
}
