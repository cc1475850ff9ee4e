import { describe, expect, it } from 'vitest';
import { commandsOf, followReadme, PROGRAMS_ON_PATH, paste } from './pages.js';
import { useLab } from './support.js';

/** What a new user pastes: the commands of the manual as they stand, but for `npm install`. */
const lab = useLab();

describe('the commands of', () => {
  it('README.md and the page of tables do what they say', async () => {
    const machine = await lab().boot({ memoryMiB: 512, modules: ['loop'] });

    const shown = await paste(machine, `${commandsOf('docs/reference/tables.md', 'Example')}\nwait`);
    expect(shown.match(/^0 131072 mirror 2 7:0 7:1 /gm)).toHaveLength(3);
    expect(await machine.dmesg()).not.toMatch(/I\/O error/);
    expect((await machine.run('dmsetup ls; losetup -a')).stdout.trim()).toBe('No devices found');
    await followReadme(machine, PROGRAMS_ON_PATH);
    await machine.halt();
  });
});
