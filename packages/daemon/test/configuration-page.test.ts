import fs from 'node:fs';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { FileSchema, FlagSchema, LEG_GRACE_SECONDS_DEFAULT } from '../src/config/schema.js';
import { flagName, loadConfig } from '../src/index.js';

const page = fs.readFileSync(new URL('../../../docs/reference/configuration.md', import.meta.url), 'utf8');
const chapter = page.slice(page.indexOf('\n## Daemons\n'), page.indexOf('\n## Declarations\n'));
const rows = [...chapter.matchAll(/^\| `([\w.]+)` \|(?: `(\S+)`)? \| (?:`(\S+)`|unset) \|/gm)].map(
  ([, key, flag, value]) => ({ key: key as string, flag, value: value && JSON.parse(value) }),
);

/** The keys of a schema, with a dot between a section and its keys. */
function keysOf({ shape }: z.ZodObject): string[] {
  return Object.entries(shape).flatMap(([key, optional]) => {
    const inner = (optional as z.ZodOptional).unwrap();
    return inner instanceof z.ZodObject ? keysOf(inner).map((below) => `${key}.${below}`) : [key];
  });
}

describe("the reference of the daemons' configuration", () => {
  it('has every key of the schema, and no other', () => {
    expect(rows.map(({ key }) => key).sort()).toEqual(keysOf(FileSchema).sort());
  });

  it('has every flag, and no other', () => {
    const flags = [...rows.flatMap(({ flag }) => flag ?? []), '--unsafe-accept-user-requests'];
    expect(flags.sort()).toEqual(keysOf(FlagSchema).map(flagName).sort());
  });

  it.each(rows)('has the default of $key', ({ key, value }) => {
    const config = loadConfig();
    // The loader leaves these two out while they have their defaults.
    const cluster = { fencing: 'off', legGraceSeconds: LEG_GRACE_SECONDS_DEFAULT, ...config.cluster };
    const found = key.split('.').reduce<object>((at, part) => Reflect.get(at, part), { ...config, cluster });
    expect(value).toBe(found);
  });
});
