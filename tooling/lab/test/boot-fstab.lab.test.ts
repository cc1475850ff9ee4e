import { expect, it } from 'vitest';
import { declare, Server } from './server.js';
import { useLab } from './support.js';

const lab = useLab();

it('mounts the mirror and no leg for UUID= at a boot, and goes on when a leg is pulled', async () => {
  const uuid = '11111111-1111-1111-1111-111111111111';
  const server = new Server(lab(), { a: '8M', b: '8M', log: '1M' });
  await server.boot({
    before: `mkfs.ext4 -q -U ${uuid} ${server.node('a')}
      ${declare('m', [server.byId('a'), server.byId('b')], `log = "${server.byId('log')}"`)}
      echo 'UUID=${uuid} /data ext4 defaults 0 0' >/etc/fstab`,
  });
  expect(await server.output('findmnt -n -o SOURCE /data')).toBe('/dev/mapper/m');
  await server.machine.waitInSync('m');

  await server.pull('a');
  await server.run('echo written without the first leg >/data/file; sync -f /data; udevadm settle');
  expect(await server.output('findmnt -n -o SOURCE /data')).toBe('/dev/mapper/m');
  await server.powerCut();
  expect(server.disks.b.read().includes('written without the first leg')).toBe(true);
  expect(server.disks.a.read().includes('written without the first leg')).toBe(false);
});
