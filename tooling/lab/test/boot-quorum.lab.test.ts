/** @module-tag long */

import { expect, it } from 'vitest';
import { shellQuote } from '../src/channel.js';
import { corosyncConf } from '../src/corosync.js';
import { ensureQuorumPackages } from '../src/system-packages.js';
import { declare, Server } from './server.js';
import { useLab } from './support.js';
import { UNITS } from './systemd-machine.js';

const lab = useLab();

/** The second node is switched off, so the first has quorum only with the quorum device. */
const COROSYNC = corosyncConf({
  nodes: [1, 2].map((id) => ({ id, name: `n${id}`, address: `127.0.0.${id}` })),
  tokenMs: 10_000,
  twoNode: false,
}).replace(
  'provider: corosync_votequorum',
  '$&\n device {\n model: net\n votes: 1\n net {\n host: 127.0.0.1\n tls: off\n algorithm: ffsplit\n }\n }',
);

/** In a real cluster this server runs on a third machine, and no shutdown of a node ends it. */
const QNETD = `[Unit]
DefaultDependencies=no
Before=corosync-qdevice.service
[Service]
Type=notify
RuntimeDirectory=corosync-qnetd
ExecStart=@/usr/bin/corosync-qnetd @qnetd -f -l 127.0.0.1 -s off`;

it('mounts a clustered mirror at a boot, and has the vote of a quorum device until the last unmount', async () => {
  const server = new Server(lab(), { a: '8M', b: '8M', log: '1M' });
  const more = [`log = "${server.byId('log')}"`, 'clustered = true', 'waitSeconds = 200'];
  await server.boot({
    before: `cp -a --remove-destination ${shellQuote(await ensureQuorumPackages())}/. /
      echo '${COROSYNC}' >/etc/corosync/corosync.conf
      mkfs.ext4 -q ${server.node('a')}
      ${declare('m', [server.byId('a'), server.byId('b')], ...more)}
      echo '/dev/mapper/m /data ext4 _netdev' >/etc/fstab
      cd ${shellQuote(UNITS)}
      cp -r corosync.service.d corosync-qdevice.service.d network-online.target.d /etc/systemd/system/
      cd /etc/systemd/system
      rm sysinit.target.wants/singled.service; systemctl --quiet enable clusterd
      echo '${QNETD}' >qnetd.service
      echo Wants=qnetd.service corosync.service corosync-qdevice.service remote-fs.target >>lab.target`,
  });
  expect(await server.output('findmnt -n -o SOURCE /data')).toBe('/dev/mapper/m');
  await server.machine.waitInSync('m');
  expect((await server.problems()).filter((text) => /shutdown|_netdev|hidden/.test(text))).toEqual([]);

  // No unit unmounts this: it stays until all other processes have been killed.
  await server.run(`printf '[Unit]\\nDefaultDependencies=no\\n[Mount]\\nWhat=/dev/mapper/m\\nWhere=/late\\n' >/run/systemd/system/late.mount
    systemctl start late.mount`);
  await server.systemd.writeUntilTheEnd();
  await server.powerOff();
  expect(server.machine.console()).toContain('EXT4-fs (dm-0): unmounting filesystem');
  expect(server.machine.console()).not.toMatch(/ordering cycle|I\/O error/);
});
