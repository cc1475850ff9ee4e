import { dirname } from 'node:path';
import { describe, expect, it } from 'vitest';
import { disk, type Machine } from '../src/index.js';
import { programPath } from '../src/programs.js';
import { commandsOf, followReadme } from './pages.js';
import { useLab } from './support.js';

/** What a new user pastes: the commands of READMEs and walkthroughs, word by word, but for `npm install`. */
const lab = useLab();

/** As a user has them after `npm install --global`; and the devices that the pages name. */
const PREPARE = `
mkdir -p /run/tmp/bin && cd /run/tmp
for program in singled dmlogctl; do
  printf '#!/bin/sh\\nexec node ${dirname(programPath('singled'))}/%s.cjs "$@"\\n' $program > bin/$program
  chmod +x bin/$program
done
export PATH=/run/tmp/bin:$PATH
`;

async function paste(machine: Machine, commands: string): Promise<string> {
  const result = await machine.run('bash -e -s', { input: `${PREPARE}${commands}`, timeoutMs: 300_000 });
  return result.stdout;
}

describe('the commands of', () => {
  it('README.md, the README of singled and the dmsetup walkthrough do what they say', async () => {
    const disks = { a: disk('16M'), b: disk('16M'), log: disk('1M') };
    const machine = await lab().boot({ disks, memoryMiB: 512, modules: ['loop'] });
    for (const name of ['a', 'b', 'log']) await machine.run(`ln -s ${machine.device(name)} /dev/${name}`);

    const usage = commandsOf('apps/singled/README.md', 'Usage').replace(/^singled( --config.*)?\n/gm, '');
    expect(usage).toContain('dmsetup create m --table');
    const singled = 'singled 2>singled.log & until dmlogctl >/dev/null 2>&1; do sleep 0.1; done\n';
    // Each of its tables is another one for the same mirror.
    const inTurn = usage.replace(
      /^dmsetup create/gm,
      'dmsetup remove --retry m 2>/dev/null || true\ndmsetup create',
    );
    const shown = await paste(machine, `${singled}${inTurn}\ndmsetup remove --retry m; kill %1; wait`);
    expect(shown).toContain('0 32768 mirror 2 ');

    const walk = commandsOf('docs/walkthroughs.md', 'dmsetup');
    expect(walk).toContain('losetup -d');
    expect(await paste(machine, `${walk}\nwait`)).toContain('0 131072 mirror 2 7:0 7:1 ');
    expect(await machine.dmesg()).not.toMatch(/I\/O error/);
    expect((await machine.run('dmsetup ls; losetup -a')).stdout.trim()).toBe('No devices found');
    await followReadme(machine, PREPARE);
    await machine.halt();
  });
});
