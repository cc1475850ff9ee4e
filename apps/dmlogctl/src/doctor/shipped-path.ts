import { createRequire } from 'node:module';
import { dirname } from 'node:path';

/** Where this package has its copy of a unit, a rule or a hook. */
export function shippedPath(path: string): string {
  const manifest = createRequire(__filename).resolve('@dmlog/dmlogctl/package.json');
  return `${dirname(manifest)}/packaging/${path}`;
}
