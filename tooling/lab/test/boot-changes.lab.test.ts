/** @module-tag long */

import { beforeAll, describe, expect, it } from 'vitest';
import { SERVER_WAIT, Server } from './server.js';
import { useLab } from './support.js';

/** The life of one declared mirror over two boots. The tests follow each other. */
const lab = useLab({ isSequence: true });
const FILE = '/etc/dmlog/mirrors.d/m.toml';
const UNIT = 'dmlog-mirror@m.service';
const HIDE = 'dmlog-hide.service';
const DISKS = { a: '8M', b: '8M', c: '8M', d: '8M', log: '1M' };
type Name = keyof typeof DISKS;

let server: Server<Name>;
const named = (...names: Name[]) => server.kernelNames(...names.map((name) => server.byId(name)));
const unitState = () => server.systemd.shown('ActiveState', UNIT);

describe('a mirror under systemd and udev', { sequential: true }, () => {
  beforeAll(async () => {
    server = new Server(lab(), DISKS);
    await server.boot({ before: `mkfs.ext4 -q -L data ${server.node('a')}` });
  });

  it('has its legs hidden when --save returns, which tells of a leg in fstab', async () => {
    const { stderr } = await server.run(`echo '${server.byId('a')} /data ext4 noauto' >/etc/fstab
      dmlogctl mirror create m --leg ${server.node('a')} ${server.node('b')} --log ${server.node('log')} --save`);
    expect(await server.hidden()).toEqual(await named('a', 'b', 'log'));
    expect(await server.kernelNames('/dev/disk/by-label/data')).toEqual(
      await server.kernelNames('/dev/mapper/m'),
    );
    expect(stderr).toMatch(/fstab names .*, a device of m.*\n.*write \/dev\/mapper\/m/);
  });

  it('is started again by a mount after down', async () => {
    await server.run(`echo 'waitSeconds = 1' >>${FILE}; echo '/dev/mapper/m /data ext4 nofail' >/etc/fstab
      dmlogctl wait m; systemctl daemon-reload; systemctl start ${UNIT}; dmlogctl down m`);
    await expect.poll(unitState, SERVER_WAIT).toBe('inactive');
    await server.run('systemctl start data.mount');
    expect(await server.output('findmnt -n -o SOURCE /data')).toBe('/dev/mapper/m');
    expect(await server.problems()).toEqual([]);
  });

  it('keeps its links while it is suspended', async () => {
    const links = await server.output(`dmsetup suspend --nolockfs m; udevadm trigger --settle /dev/mapper/m
      ls /dev/disk/by-label || true; dmsetup resume m`);
    expect(links).toBe('data');
  });

  it('has a new leg hidden, and the replaced one too, until that is wiped', async () => {
    await server.run(`dmlogctl leg replace m ${server.byId('a')} ${server.byId('c')}`);
    await server.run(`udevadm trigger --settle ${server.byId('a')}`);
    expect(await server.hidden()).toEqual(await named('a', 'b', 'c', 'log'));
    await server.run(`wipefs -qa ${server.byId('a')}`);
    await expect.poll(() => server.hidden(), SERVER_WAIT).toEqual(await named('b', 'c', 'log'));
  });

  it('follows an edit by hand, also while the service for an earlier edit is about to end', async () => {
    await server.run(`mkdir /run/systemd/system/dmlog-hide.service.d; : >/run/hold
      printf '%s\\n' '[Service]' 'ExecStartPost=/bin/sh -c "while [ -e /run/hold ]; do sleep 0.2; done"' \\
        >/run/systemd/system/dmlog-hide.service.d/hold.conf
      systemctl daemon-reload; echo '# An earlier edit.' >>${FILE}`);
    await expect.poll(() => server.systemd.shown('SubState', HIDE), SERVER_WAIT).toBe('start-post');
    await server.run(`sed -i 's|${server.byId('b')}|${server.byId('d')}|' ${FILE}; rm /run/hold`);
    await expect.poll(() => server.hidden(), SERVER_WAIT).toEqual(await named('b', 'c', 'd', 'log'));
    await server.run('dmlogctl adjust m; dmlogctl wait m');
  });

  it('is not mounted from a stale or a former leg, and starts when the good leg is plugged in', async () => {
    await server.pull('c');
    await server.run(`echo latest >/data/file; sync -f /data
      echo 'LABEL=data /data ext4 noauto' >/etc/fstab`);
    await server.powerOff();
    // clusterd serves local mirrors too, and there is no corosync here.
    const enable = 'rm -f /etc/systemd/system/*.wants/singled.service; systemctl enable clusterd';
    await server.boot({ without: ['d'], before: enable });
    expect(await unitState()).toBe('failed');
    expect(await server.hidden()).toEqual(await named('b', 'c', 'log'));
    await server.run('! test -e /dev/disk/by-label/data');

    await server.plug('d');
    await expect.poll(unitState, SERVER_WAIT).toBe('active');
    expect(await server.output('systemctl start data.mount; cat /data/file')).toBe('latest');
  });

  it('makes no ordering cycle with clusterd and a mount without _netdev', async () => {
    const verified = await server.run(`echo '/dev/mapper/m /data ext4 defaults 0 2' >/etc/fstab
      systemctl is-active clusterd; systemctl daemon-reload
      systemd-analyze verify --man=no --generators=yes multi-user.target data.mount lvm2-monitor.service 2>&1`);
    expect(verified.stdout).not.toMatch(/cycle/);
  });

  it('stays hidden with a broken declaration, and is shown again without one', async () => {
    await server.run(`echo 'legs = [' >${FILE}; dmlogctl hide; udevadm trigger --settle -s block`);
    expect(await server.hidden()).toEqual(await named('b', 'c', 'd', 'log'));
    await server.run(`rm ${FILE}; dmlogctl hide`);
    expect(await server.hidden()).toEqual(await named('b', 'c', 'd', 'log'));
    await server.run('umount /data; dmlogctl mirror remove m');
    await expect.poll(() => server.hidden(), SERVER_WAIT).toEqual([]);
    expect(await server.output('ls /etc/udev/rules.d')).not.toContain('dmlog');
  });
});
