/** A terminal that text is printed on. */
export interface Display {
  readonly columns: number;
  readonly colours: boolean;
}

const COLUMNS_DEFAULT = 80;

/** What standard output is printed on; null where it is a file or a pipe. */
export function standardDisplay({
  stdout,
  env,
}: Pick<NodeJS.Process, 'stdout' | 'env'> = process): Display | null {
  if (stdout.isTTY !== true) return null;
  // A serial console reports 0 until its size is set.
  const columns = stdout.columns > 0 ? stdout.columns : COLUMNS_DEFAULT;
  const isPlain = env['TERM'] === 'dumb' || (env['NO_COLOR'] ?? '') !== '';
  return { columns, colours: !isPlain };
}
