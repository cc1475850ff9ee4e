import type * as z from 'zod';

/** Null if there is no text, or it is no JSON of this schema. */
export function parseJson<T>(schema: z.ZodType<T>, text: string | null | undefined): T | null {
  try {
    return schema.safeParse(JSON.parse(text ?? 'null')).data ?? null;
  } catch {
    return null;
  }
}
