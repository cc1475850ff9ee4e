import type { Logger } from '@dmlog/daemon';

/** What a daemon logs is a part of the story. Null: there is no story. `errors` collects the texts of that level. */
export function storyLogger(story: ((line: string) => void) | null, errors: Set<string>): Logger {
  const silent = (_about?: unknown, _text?: string) => {};
  const line =
    story === null
      ? silent
      : (about: unknown, text?: string) => story(`  daemon: ${text ?? String(about)}${describe(about)}`);
  return {
    trace: silent,
    debug: silent,
    info: line,
    warn: line,
    error: (about: unknown, text?: string) => {
      errors.add(text ?? String(about));
      line(about, text);
    },
    fatal: line,
  } as unknown as Logger;
}

function describe(about: unknown): string {
  const { err } = (about ?? {}) as { err?: unknown };
  return err instanceof Error ? ` (${err.message})` : '';
}
