import { expect, it } from 'vitest';
import { commandsOf } from './pages.js';
import { Server } from './server.js';
import { useLab } from './support.js';

const lab = useLab();
const MIGRATION = 'docs/start/migration.md';

it('the commands for a server and for a migration do what their pages say', async () => {
  const server = new Server(lab(), { a: '8M', b: '32M', c: '32M', d: '8M', e: '16M', f: '16M', g: '32M' });
  await server.boot({ before: 'modprobe dm-delay; echo 0123456789abcdef0123456789abcdef >/etc/machine-id' });
  await server.run(commandsOf('docs/start/server.md', 'Create the mirror'));
  expect(await server.output('findmnt --noheadings --output SOURCE /srv')).toBe('/dev/mapper/data');

  await server.run(`dmsetup create m --table '0 16384 mirror core 2 1024 nosync 2 /dev/sda 0 /dev/sdd 0 1 handle_errors'
    mkfs.ext4 -q /dev/mapper/m; mount /dev/mapper/m /mnt; echo kept >/mnt/file`);
  const [attach = '', handOver = ''] = commandsOf(MIGRATION, "From the kernel's logs").split('\n');
  expect(await server.output(`${attach}\ndmsetup table m`)).toContain('mirror userspace');
  expect(await server.output(`${handOver}\ndmsetup table m`)).toContain('mirror core');

  await server.run(`${attach}
    ln -s sde /dev/new1; ln -s sdf /dev/new2
    ${commandsOf(MIGRATION, 'From a bare mirror to a labelled one')}`);
  expect(await server.output('umount /mnt; mount /dev/mapper/m /mnt; cat /mnt/file')).toBe('kept');
  expect(await server.output('cat /etc/dmlog/mirrors.d/m.toml')).toContain('labelled = true');

  await server.run(`vgcreate vg /dev/sdg
    lvcreate --size 12M --name leg0 vg; lvcreate --size 12M --name leg1 vg`);
  expect(await server.output(commandsOf('docs/start/server.md', 'With LVM'))).toContain(
    '/dev/mapper/logs is ready',
  );
  await server.powerCut();
});
