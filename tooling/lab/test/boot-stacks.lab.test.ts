import type { DaemonStatus } from '@dmlog/control';
import { beforeAll, describe, expect, it } from 'vitest';
import { declare, SERVER_WAIT, Server } from './server.js';
import { useLab } from './support.js';

/** One boot with mirrors whose legs all carry what some program looks for. The tests follow each other. */
const lab = useLab();

/** Mirrors on the partitions of the disks a and b, in their order. */
const ON_PARTITIONS = ['lvm', 'btrfs', 'swap', 'md', 'luks', 'later'] as const;
const WITH_DIRECT_READS = ['lvm', 'swap', 'luks', 'par-ted'];
const LUKS = '22222222-2222-2222-2222-222222222222';
const PARTITION = '33333333-3333-3333-3333-333333333333';
const partitionId = (disk: string, index: number): string =>
  `${disk.repeat(8)}-0000-0000-0000-00000000000${index}`;
const legsOf = (index: number): string[] =>
  ['a', 'b'].map((disk) => `/dev/disk/by-partuuid/${partitionId(disk, index)}`);

const FSTAB = `/dev/vg/data /srv/lvm ext4 defaults
LABEL=tree /srv/btrfs btrfs defaults
LABEL=pages none swap defaults
LABEL=array /srv/md ext4 defaults
/dev/mapper/plain /srv/luks ext4 defaults
PARTUUID=${PARTITION} /srv/parted ext4 defaults`;

let server: Server<'a' | 'b' | 'c' | 'd' | 'e' | 'f'>;

function prepare(): string {
  const table = (disk: 'a' | 'b'): string => {
    const lines = ON_PARTITIONS.map((_, index) => `size=18M,uuid=${partitionId(disk, index)}`);
    return `printf '%s\\n' label:gpt ${lines.join(' ')} | sfdisk -q ${server.node(disk)}`;
  };
  return `modprobe -a raid1 dm-delay dm-crypt xts dm-multipath dm-round-robin
    ${table('a')}; ${table('b')}
    a=${server.node('a')} b=${server.node('b')} c=${server.node('c')}
    vgcreate -q vg \${a}1; lvcreate -qy -L 8M -n data vg; mkfs.ext4 -q /dev/mapper/vg-data; vgchange -qan vg
    mkfs.btrfs -q --mixed -L tree \${a}2; btrfs device scan --forget
    mkswap -q -L pages \${a}3
    MDADM_NO_UDEV=1 mdadm -q --create /dev/md0 --run --level=1 --raid-devices=1 --force \${a}4
    mkfs.ext4 -q -L array /dev/md0; MDADM_NO_UDEV=1 mdadm -q --stop /dev/md0
    echo secret >/etc/luks.key
    cryptsetup -q luksFormat --type luks1 --pbkdf-force-iterations 1000 --uuid ${LUKS} \${a}5 /etc/luks.key
    cryptsetup open -d /etc/luks.key \${a}5 plain; mkfs.ext4 -q /dev/mapper/plain; cryptsetup close plain
    mkfs.ext4 -q -L later \${a}6
    printf '%s\\n' label:gpt uuid=${PARTITION} | sfdisk -q $c; mkfs.ext4 -q \${c}1
    for n in 1 2 3 4 5 6; do dd if=$a$n of=$b$n bs=1M count=4 conv=fsync status=none; done
    dd if=$c of=${server.node('d')} bs=1M conv=fsync status=none; blockdev --rereadpt ${server.node('d')}

    ${ON_PARTITIONS.map((name, index) => declare(name, legsOf(index))).join('\n')}
    ${declare('par-ted', [server.byId('c'), server.byId('d')])}
    ${declare('shared', ['/dev/mapper/multi', '/dev/mapper/absent'], 'clustered = true', 'atBoot = false')}
    cd /etc/dmlog/mirrors.d
    { cat later.toml; echo 'atBoot = false'; } | iconv -t UTF-16 >.new; mv .new later.toml
    echo '"waitSeconds" = 1_800' >>swap.toml
    for name in ${WITH_DIRECT_READS.join(' ')}; do echo 'directReads = true' >>$name.toml; done
    echo '${FSTAB}' >/etc/fstab
    echo 'plain UUID=${LUKS} /etc/luks.key' >/etc/crypttab
    sed -i 's/# ignore_lvm_mirrors = 1/ignore_lvm_mirrors = 0/' /etc/lvm/lvm.conf
    # A root file system is read-only when udev starts.
    mkdir -p /etc/udev/rules.d; mount --bind -o ro /etc/udev /etc/udev`;
}

/** Names of the device-mapper devices that a device lies on, its own first, without those inside a mirror. */
async function mappedBelow(device: string): Promise<string[]> {
  const listing = await server.output(`lsblk --inverse --list --noheadings --output NAME,KNAME ${device}`);
  return [...listing.matchAll(/^(\S+) +dm-\d+$/gm)].flatMap(([, name = '']) =>
    name.includes('-dmlog-') ? [] : name,
  );
}

describe('a boot with declared mirrors', { sequential: true }, () => {
  beforeAll(async () => {
    server = new Server(lab(), { a: '112M', b: '112M', c: '8M', d: '8M', e: '8M', f: '8M' });
    await server.boot({ before: prepare() });
  });

  it.for([
    ['lvm', ['vg-data', 'lvm']],
    ['btrfs', ['btrfs']],
    ['md', ['md']],
    ['luks', ['plain', 'luks']],
    ['parted', ['par-ted-part1', 'par-ted']],
  ] as const)('mounts %s from the mirror', async ([name, below]) => {
    expect(await mappedBelow(`$(findmnt -n -o SOURCE /srv/${name} || echo unmounted)`)).toEqual(below);
  });

  it('swaps to the mirror', async () => {
    expect(await mappedBelow('$(swapon --noheadings --show=NAME | grep . || echo none)')).toEqual(['swap']);
  });

  it('has no link by content to a leg or to a partition of a leg', async () => {
    const targets = await server.output(
      'realpath /dev/disk/by-uuid/* /dev/disk/by-label/* /dev/disk/by-id/lvm-*',
    );
    expect(targets).not.toContain('/dev/sd');
    const partitions = ON_PARTITIONS.flatMap((_, index) => legsOf(index));
    const disks = [server.byId('c'), server.byId('d')].flatMap((disk) => [disk, `${disk}-part1`]);
    expect(await server.hidden()).toEqual(await server.kernelNames(...partitions, ...disks));
  });

  it('reads straight from the legs where that is declared, and hides the inner devices', async () => {
    const paths = async () =>
      (JSON.parse(await server.output('dmlogctl status --json')) as DaemonStatus).logs
        .flatMap(({ dmName, reads }) => (reads?.path === 'direct' ? [dmName] : []))
        .sort();
    await expect.poll(paths, SERVER_WAIT).toEqual([...WITH_DIRECT_READS].sort());
    const inner = await server.output('udevadm info --query=property /dev/mapper/*-dmlog-*');
    expect(inner.match(/^SYSTEMD_READY=0$/gm)).toHaveLength(2 * WITH_DIRECT_READS.length);
    expect(inner).not.toMatch(/ID_FS_|ID_PART_|by-uuid|by-label/);
    expect(await server.output('blkid -c /dev/null')).not.toContain('-dmlog-');
  });

  it('reads declarations as dmlogctl does', async () => {
    expect(await server.systemd.shown('JobTimeoutUSec', 'dev-mapper-swap.device')).toBe('35min');
    expect(await server.output('ls /dev/mapper | grep -vE "dmlog-|control|plain|vg-|-part" | xargs')).toBe(
      'btrfs luks lvm md par-ted swap',
    );
  });

  it('hides a multipath leg of a clustered mirror, and maps no partitions of it', async () => {
    const disk = server.byId('e');
    await server.run(`echo , | sfdisk -q --no-tell-kernel ${disk}; udevadm settle
      dmsetup create multi --uuid mpath-multi --table "0 16384 multipath 0 0 1 1 round-robin 0 1 1 ${disk} 1"`);
    expect(await server.output('ls /dev/mapper')).not.toContain('multi-part1');
    await server.run('kpartx -as -p -part /dev/mapper/multi');
    const mapped = await server.kernelNames('/dev/mapper/multi', '/dev/mapper/multi-part1');
    expect(await server.hidden()).toEqual(expect.arrayContaining(mapped));
  });

  it('hides a leg that the table has and the declaration lacks', async () => {
    const [leg] = await server.kernelNames(server.byId('f'));
    const table = `0 8192 mirror core 2 1024 nosync 2 ${legsOf(5)[0]} 0 ${server.byId('f')} 0`;
    await server.run(`dmsetup create later --table '${table}'`);
    await expect.poll(() => server.hidden(), SERVER_WAIT).toContain(leg);
  });

  it("names the settings with which LVM's commands see no leg, and vgcreate works with them", async () => {
    const [problem = ''] = (await server.problems()).filter((text) => text.includes('physical volume'));
    const settings = problem.split('each on a line: ')[1]?.replaceAll(', ', '\\n');
    expect(settings).toContain('fw_raid_component_detection = 1');
    await server.run(`sed -i 's/^devices {/&\\n${settings}/' /etc/lvm/lvm.conf
      umount /srv/btrfs; wipefs -qa /dev/mapper/btrfs`);
    const created = await server.run(
      'vgcreate -qq second /dev/mapper/btrfs >/dev/null; pvs --noheadings -o pv_name',
    );
    expect(created.stderr).toBe('');
    expect(created.stdout.match(/\/dev\/\S+/g)).toEqual(['/dev/mapper/btrfs', '/dev/mapper/lvm']);
  });

  it('gives an installation without the rules a command that hides the legs again', async () => {
    const [leg = ''] = await server.kernelNames(server.byId('c'));
    await server.run(`rm /usr/lib/udev/rules.d/*dmlog*; umount /etc/udev
      udevadm control --reload; udevadm trigger --settle /dev/${leg}`);
    expect(await server.hidden()).not.toContain(leg);
    const problem = (await server.problems()).find((text) => text.includes('rules are not installed'));
    await server.run(problem?.split(' → ')[1] ?? 'false');
    expect(await server.hidden()).toContain(leg);
  });

  it('takes a mirror with partitions down, unless one is mounted', async () => {
    expect((await server.run('dmlogctl down par-ted', { check: false })).code).toBe(71);
    await server.run('umount /srv/parted; dmlogctl down par-ted; udevadm settle');
    expect(await server.output('ls /dev/mapper /dev/disk/by-partuuid')).not.toMatch(
      new RegExp(`par-ted|${PARTITION}`),
    );
  });
});
