import { expect, it } from 'vitest';
import { Server } from './server.js';
import { useLab } from './support.js';

const lab = useLab();

const UUID = '44444444-4444-4444-4444-444444444444';
/** The lab keeps /etc/dmlog, which has the witness, but not the machine's id. */
const before = 'modprobe -a dm-delay dm-crypt xts; echo 0123456789abcdef0123456789abcdef >/etc/machine-id';

it('boots LUKS on LVM on a labelled mirror by UUID=, with no filter and one leg', async ({ skip }) => {
  skip(
    process.env['DMLOG_LAB_LONG'] !== '1',
    'boots systemd twice, which takes minutes: set DMLOG_LAB_LONG=1',
  );
  const server = new Server(lab(), { a: '32M', b: '32M' });
  await server.boot({ before });
  const created = await server.run(`dmlogctl create data ${server.node('a')} ${server.node('b')}`);
  expect(created.stderr).toBe('');
  const made = await server.run(`echo 'waitSeconds = 1' >>/etc/dmlog/mirrors.d/data.toml
    vgcreate -qq vg /dev/mapper/data >/dev/null; lvcreate -qqy -L 16M -n secret vg >/dev/null
    echo secret >/etc/dmlog/key
    cryptsetup -q luksFormat --type luks1 --pbkdf-force-iterations 1000 /dev/vg/secret /etc/dmlog/key
    cryptsetup open -d /etc/dmlog/key /dev/vg/secret plain
    mkfs.ext4 -q -U ${UUID} /dev/mapper/plain; mount /dev/mapper/plain /mnt; echo kept >/mnt/file; umount /mnt
    echo 'plain /dev/vg/secret /etc/dmlog/key' >/etc/crypttab; echo 'UUID=${UUID} /srv ext4 defaults' >/etc/fstab
    pvs --noheadings -o pv_name`);
  expect(made).toMatchObject({ stdout: expect.stringMatching(/^ *\/dev\/mapper\/data *\n$/), stderr: '' });
  expect(await server.problems()).toEqual([]);
  await server.powerCut();

  await server.boot({ before, without: ['a'] });
  expect(await server.output('cat /srv/file')).toBe('kept');
  await server.plug('a');
  await server.until('dmlogctl wait data');
  // The daemon has to tell the witness, from inside its unit.
  await server.pull('b');
  await server.run('echo more >>/srv/file; sync -f /srv');
  await server.plug('b');
  await server.until('dmlogctl wait data');

  // Without dmlog and its rules, nothing on the disks can be mounted, activated or overwritten unasked.
  await server.run(`umount /srv; cryptsetup close plain; vgchange -qqan vg; dmlogctl down data
    rm /usr/lib/udev/rules.d/*dmlog* /etc/udev/rules.d/*dmlog*; udevadm control --reload; udevadm trigger --settle -s block`);
  expect(
    await server.output(`lsblk -rno FSTYPE,PTTYPE ${server.node('a')} ${server.node('b')}; pvs`),
  ).toMatch(/^PMBR\s+PMBR$/);
  expect((await server.run(`pvcreate ${server.node('a')} </dev/null`, { check: false })).code).not.toBe(0);
  await server.powerCut();
}, 1_200_000);
