import type { LogStatus } from '@dmlog/control';
import type { Dmsetup } from '@dmlog/device-mapper';
import { describe, expect, it } from 'vitest';
import { run } from './helpers/daemon.js';
import { CLUSTER, logStatus, serveStatus } from './helpers/status.js';

const REPLACE = 'dmlogctl leg replace m <old> <new>';
const WITHOUT_SDB: LogStatus['legs'] = [
  { name: 'sda', deviceNumber: '8:0', state: 'complete', staleSince: null },
  { name: 'sdb', deviceNumber: '8:16', state: 'missing', staleSince: '2026-01-31T12:00:00.000Z' },
];

/** All that a command prints of the mirror `m`, with this log and these letters of the kernel. */
async function printed(
  command: string,
  log: Partial<LogStatus>,
  letters: string,
  columns?: number,
): Promise<string> {
  const socket = await serveStatus(() => [logStatus('U', { dmName: 'm', ...log })]);
  const dmsetup: Dmsetup = async ([verb]) =>
    verb === 'table'
      ? 'm: 0 16384 mirror userspace 3 U core 1024 2 8:0 0 8:16 0\n'
      : `m: 0 16384 mirror 2 8:0 8:16 16/16 1 ${letters} 1 core\n`;
  const display = columns === undefined ? null : { columns, colours: false };
  const { out, error } = await run(['--control-socket', socket, command], { dmsetup, display });
  return out + error;
}

describe('a missing leg', () => {
  it.each(['status', 'doctor', 'recover'])(
    'is named by %s, with the command that replaces it',
    async (command) => {
      const text = await printed(command, { legs: WITHOUT_SDB }, 'AA');
      expect(text).toContain('m (U) has been running without sdb since 2026-01-31 12:00 UTC');
      expect(text).toContain(REPLACE);
    },
  );

  it("fits a terminal, and has the kernel's name of the mirror where the daemon knows none", async () => {
    const text = await printed('status', { legs: WITHOUT_SDB, dmName: null }, 'AA', 80);
    expect(text.split('\n').filter(({ length }) => length > 80)).toEqual([]);
    expect(text.replaceAll(/\s+/g, ' ')).toContain(REPLACE);
  });
});

describe.each(['status', 'doctor'])('a failed leg in %s', (command) => {
  it('can be replaced, and holds no writes without handle_errors', async () => {
    const text = await printed(command, {}, 'AD');
    expect(text).toContain('a write failed; writes continue without it');
    expect(text).toContain(REPLACE);
  });

  it('gets no command that a clustered mirror refuses', async () => {
    const text = await printed(command, { type: 'clustered-core', cluster: CLUSTER }, 'AD');
    expect(text).toContain('take the mirror down on all nodes');
    expect(text).not.toContain('leg replace');
  });
});
