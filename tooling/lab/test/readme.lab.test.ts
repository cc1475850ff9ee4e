import { describe, expect, it } from 'vitest';
import { commandsOf, followReadme, PROGRAMS_ON_PATH, paste, projectOf } from './pages.js';
import { useLab } from './support.js';

/** What a new user pastes: the commands of the manual as they stand, but for `npm install`. */
const lab = useLab();

describe('the commands of', () => {
  it('README.md, the page of tables and the tutorial of a log type do what they say', async () => {
    const tutorial = 'docs/start/log-type.md';
    const project = projectOf(tutorial);
    const machine = await lab().boot({ memoryMiB: 512, modules: ['loop'] });

    const shown = await paste(machine, `${commandsOf('docs/reference/tables.md', 'Example')}\nwait`);
    expect(shown.match(/^0 131072 mirror 2 7:0 7:1 /gm)).toHaveLength(3);
    expect(await machine.dmesg()).not.toMatch(/I\/O error/);
    expect((await machine.run('dmsetup ls; losetup -a')).stdout.trim()).toBe('No devices found');
    const watched = await paste(machine, `cd ${project}\n${commandsOf(tutorial, 'Run it')}`);
    expect(watched).toContain('"msg":"region 3 is dirty"');
    await followReadme(machine, PROGRAMS_ON_PATH);
    await machine.halt();
  });
});
