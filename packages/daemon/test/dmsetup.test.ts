import { mirrorsOf, reloadTable } from '@dmlog/device-mapper/internal';
import { describe, expect, it } from 'vitest';

const legs = '2 8:0 0 8:16 0 1 handle_errors';

describe('a table that is loaded again', () => {
  it.each([
    ['5 U disk 8:32 1024 nosync', '4 U disk 8:32 1024'],
    ['6 U integrated_flush disk 8:32 1024 sync', '5 U integrated_flush disk 8:32 1024'],
    ['4 U core 1024 nosync', '3 U core 1024'],
    ['4 U clustered-disk 8:32 1024', '4 U clustered-disk 8:32 1024'],
    ['4 nosync disk 8:32 1024', '4 nosync disk 8:32 1024'],
  ])('says nothing of how a new log begins: %s', (log, without) => {
    const uuid = log.split(' ')[1] as string;
    const tables = `other: 0 8 linear 8:0 0\nm: 0 32768 mirror userspace ${log} ${legs}\n`;
    expect(mirrorsOf(uuid, tables)).toEqual([
      { name: 'm', table: `0 32768 mirror userspace ${without} ${legs}` },
    ]);
  });

  it('is not taken for the one that waits with "nosync", as another hand may have loaded it', async () => {
    const table = `0 32768 mirror userspace 4 U disk 8:32 1024 ${legs}`;
    const calls: string[] = [];
    const run = async (args: readonly string[]) => {
      calls.push(args.join(' '));
      return args[0] === 'info'
        ? 'LI-w\n'
        : `${table.replace('4 U disk 8:32 1024', '5 U disk 8:32 1024 nosync')}\n`;
    };
    expect(await reloadTable(run, { name: 'm', table })).toBe(false);
    expect(calls).not.toContain('resume --noflush m');
  });
});
