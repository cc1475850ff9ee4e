import { type MirrorLine, parseMirrorLine } from '@dmlog/device-mapper';
import { logArguments } from '@dmlog/device-mapper/internal';
import { type LogParameters, parseConstructor } from '@dmlog/log';
import { expect, it } from 'vitest';
import { permitted } from '../src/devices/table-permits.js';
import { refuseForeignTable } from '../src/logs/ctr-checks.js';
import type { Served } from '../src/requests/served.js';

const TABLE = '0 8192 mirror userspace 5 U disk 253:0 1024 labelled 2 8:0 8192 8:16 8192 1 handle_errors\n';

const loaded = (table: string) => permitted(async (_, input = '') => input)(['load', 'm'], table);
const ctrOf = (table: string) => parseConstructor(logArguments(parseMirrorLine(table) as MirrorLine));
const served = (parameters: LogParameters, state: string) => ({ parameters, log: { state } }) as Served;

it('a permit lets in one table, and the repeat of its CTR', async () => {
  const own = ctrOf(await loaded(TABLE));
  for (const foreign of [ctrOf(TABLE), { ...own, permit: '0123' }])
    expect(() => refuseForeignTable(foreign, null)).toThrow('only dmlog');
  refuseForeignTable(own, null);
  refuseForeignTable(own, served(own, 'constructed'));
  for (const found of [null, served(own, 'live')])
    expect(() => refuseForeignTable(own, found)).toThrow('only dmlog');
});

it('a table that is loaded again gets a new permit in the place of its own, and a bare one gets none', async () => {
  const first = await loaded(TABLE);
  const second = await loaded(first);
  expect(second).not.toBe(first);
  expect(second.replace(/=\w+/, '')).toBe(first.replace(/=\w+/, ''));
  const bare = TABLE.replace('labelled', 'nosync');
  expect(await loaded(bare)).toBe(bare);
});
