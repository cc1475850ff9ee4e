import fs from 'node:fs';
import { dirname } from 'node:path';
import { type BlockDevice, type DeclaredMirror, formatDeviceList } from '@dmlog/mirrors/internal';
import { describe, expect, it } from 'vitest';
import { parseDeviceList } from '../../../packages/mirrors/src/udev/device-list.js';
import { planHiding } from '../../../packages/mirrors/src/udev/hiding-plan.js';
import { type BootFacts, gatherBootFacts } from '../src/doctor/boot-facts.js';
import { bootFindings } from '../src/doctor/boot-findings.js';
import { quorumUnitFindings } from '../src/doctor/unit.js';
import { run, scratch } from './helpers/daemon.js';

const id = (name: string): string => `/dev/disk/by-id/wwn-${name}`;
const LEGS = `legs = ["${id('a')}", "${id('b')}"]\n`;

/** A machine that consists of these files. It has no block device, and runs no program. */
function machineWith(files: Readonly<Record<string, string | Buffer>>) {
  const root = scratch();
  for (const [path, content] of Object.entries(files)) {
    fs.mkdirSync(dirname(`${root}${path}`), { recursive: true });
    fs.writeFileSync(`${root}${path}`, content);
  }
  const host = { root, run: async () => ({ isOk: false, stdout: '' }) };
  return { host, mirrorsDirectory: `${root}/etc/dmlog/mirrors.d` };
}

const disk = (name: string, wwn: string, properties = {}): BlockDevice => ({
  name,
  paths: [`/dev/${name}`, id(wwn)],
  properties,
  below: [],
});
const mirrorOn = (below: string[], properties = {}): BlockDevice => ({
  name: 'dm-0',
  paths: ['/dev/dm-0', '/dev/mapper/m'],
  properties: { DM_NAME: 'm', ...properties },
  below,
});
const declared = (...legs: string[]): DeclaredMirror[] => [
  { name: 'm', declaration: { name: 'm', legs }, devices: legs },
];

describe('units', () => {
  async function dropIns(declaration: string | Buffer, name = 'm'): Promise<Record<string, string>> {
    const machine = machineWith({ [`/etc/dmlog/mirrors.d/${name}.toml`]: declaration });
    const directory = scratch();
    expect(await run(['units', directory], machine)).toMatchObject({ code: 0, error: '' });
    const textOf = (unit: string) => fs.readFileSync(`${directory}/${unit}/50-dmlog.conf`, 'utf8');
    return Object.fromEntries(fs.readdirSync(directory).map((unit) => [unit, textOf(unit)]));
  }

  it.for(['waitSeconds = 1_800', '"waitSeconds" = 1800', 'waitSeconds = 0x708'])('reads %s', async (line) => {
    expect((await dropIns(`${LEGS}${line}`))['dev-mapper-m.device.d']).toContain('JobTimeoutSec=2100\n');
  });

  it.for([
    ['CR line ends', `# by hand\n${LEGS}atBoot = false\n`.replaceAll('\n', '\r')],
    ['UTF-16', Buffer.from(`\ufeff${LEGS}atBoot = false\n`, 'utf16le')],
  ] as const)('starts no mirror with atBoot = false in a file with %s', async ([, text]) => {
    expect(await dropIns(text)).toEqual({});
  });

  it('gives a broken declaration a unit, which will say what is wrong', async () => {
    const units = await dropIns('legs = [', 'my-data');
    expect(units['local-fs.target.d']).toContain('Wants=dmlog-mirror@my\\x2ddata.service');
  });

  it('has only a clustered mirror wait for corosync', async () => {
    const unit = 'dmlog-mirror@m.service.d';
    expect((await dropIns(`${LEGS}clustered = true`))[unit]).toContain('After=corosync.service');
    expect((await dropIns(LEGS))[unit]).not.toContain('corosync');
  });
});

describe('hiding', () => {
  it('takes the devices of a broken declaration, but none in a comment', async () => {
    const text = `legs = ["${id('a')}" "${id('b')}"] # was ${id('old')}\n`;
    const { out } = await run(['hide'], machineWith({ '/etc/dmlog/mirrors.d/m.toml': text }));
    expect(out).toBe(`m: ${id('a')} ${id('b')}\n`);
  });

  it('takes spares too', async () => {
    const text = `${LEGS}spares = ["${id('c')}"]`;
    const { out } = await run(['hide'], machineWith({ '/etc/dmlog/mirrors.d/m.toml': text }));
    expect(out).toBe(`m: ${id('a')} ${id('b')} ${id('c')}\n`);
  });

  it('goes by kernel names only until the disks were seen in the mirror', () => {
    const mirrors = declared('/dev/sda', '/dev/sdb');
    const first = planHiding(mirrors, [], []);
    expect(first).toMatchObject([{ declared: ['/dev/sda', '/dev/sdb'] }]);
    const up = planHiding(mirrors, first, [disk('sda', 'a'), disk('sdb', 'b'), mirrorOn(['sda', 'sdb'])]);
    const nextBoot = planHiding(mirrors, parseDeviceList(formatDeviceList(up)), []);
    expect(nextBoot).toMatchObject([{ declared: [], seen: [id('a'), id('b')], former: [] }]);
  });

  it("hides a leg that was replaced before a boot, and then only while it has the mirror's UUID", () => {
    const mirrors = declared(id('b'), id('c'));
    const early = planHiding(mirrors, planHiding(declared(id('a'), id('b')), [], []), []);
    expect(early[0]?.former).toEqual([{ path: id('a'), signature: null }]);
    const later = planHiding(mirrors, early, [mirrorOn([], { ID_FS_UUID: 'u' })]);
    expect(formatDeviceList(later)).toContain('SYMLINK=="disk/by-id/wwn-a", ENV{ID_FS_UUID}=="u", ');
  });

  it('writes a valid rule for a name with a quote, an alternative or a pattern in it', () => {
    const list = formatDeviceList(planHiding(declared(id('a"|*'), id('b')), [], []));
    expect(list).toContain('\nSYMLINK=="disk/by-id/wwn-a???", ');
  });
});

describe('the findings on the next boot', () => {
  const INSTALLED = {
    '/run/udev/control': '',
    '/usr/lib/udev/rules.d/63-zz-dmlog.rules': '',
    '/etc/dmlog/mirrors.d/m.toml': LEGS,
  };
  const INITRD = { '/proc/sys/kernel/osrelease': '6.1', '/boot/initrd.img-6.1': '' };

  async function said(files: Record<string, string>, devices: BlockDevice[] = []): Promise<string> {
    const { host, mirrorsDirectory } = machineWith(files);
    const facts = (await gatherBootFacts(host, mirrorsDirectory)) as BootFacts;
    return bootFindings({ ...facts, devices })
      .map((finding) => finding.join(' '))
      .join('\n');
  }

  it('name the files that an installation by npm lacks', async () => {
    const text = await said({
      '/run/udev/control': '',
      '/run/systemd/system/x': '',
      '/etc/dmlog/mirrors.d/m.toml': LEGS,
    });
    expect(text).toMatch(/^problem .* cp \S+\/udev\/63-zz-dmlog.rules \/etc\/udev\/rules.d/m);
    expect(text).toMatch(/^problem systemd lacks .*dmlog-hide.path/m);
    for (const [path] of text.matchAll(/(?<=apps\/dmlogctl\/)packaging\/\S+/g))
      expect(fs.existsSync(new URL(`../../../${path}`, import.meta.url)), path).toBe(true);
  });

  it.for([
    ['update-initramfs', /initramfs-tools\/hooks\/ && update-initramfs -u/],
    ['dracut', /install_items\+=" \S+63-zz-dmlog.rules \S+63-zz-dmlog-saved.rules ".* && dracut --force/],
  ] as const)('say what %s needs, if an initrd would assemble the content', async ([tool, advice]) => {
    const files = { ...INSTALLED, ...INITRD, [`/usr/sbin/${tool}`]: '' };
    expect(await said(files, [mirrorOn([], { ID_FS_TYPE: 'linux_raid_member' })])).toMatch(advice);
    expect(await said(files, [mirrorOn([], { ID_FS_TYPE: 'ext4' })])).not.toContain('problem');
  });

  it('ask for _netdev on a clustered mirror only', async () => {
    const clustered = { ...INSTALLED, '/etc/dmlog/mirrors.d/m.toml': `${LEGS}clustered = true` };
    const fstab = (options: string) => ({ '/etc/fstab': `/dev/mapper/m /data gfs2 ${options}` });
    expect(await said({ ...clustered, ...fstab('defaults') })).toMatch(/^problem .* add _netdev/m);
    expect(await said({ ...clustered, ...fstab('noatime,_netdev') })).not.toContain('problem');
    expect(await said({ ...INSTALLED, ...fstab('defaults') })).not.toContain('problem');
  });

  it('tell of a leg that is not hidden, and of a missing kpartx', async () => {
    const devices = [disk('sda', 'a'), mirrorOn([], { ID_PART_TABLE_TYPE: 'gpt' })];
    const text = await said(INSTALLED, devices);
    expect(text).toMatch(/^problem \/dev\/sda belongs to m, and is not hidden/m);
    expect(text).toMatch(/^problem m has a partition table.* install kpartx/m);
  });

  it('name the drop-in of a quorum device that a shutdown would stop', () => {
    const found = (shown: string) => quorumUnitFindings('corosync-qdevice.service', shown, 'problem');
    expect(found('ActiveState=active\nDefaultDependencies=yes\n')).toEqual([
      ['problem', expect.any(String), expect.stringContaining('cp -r corosync-qdevice.service.d ')],
    ]);
    expect(found('ActiveState=active\nDefaultDependencies=no\nExecStart={ argv[]=@q -f }\n')).toEqual([]);
    expect(found('ActiveState=inactive\nDefaultDependencies=yes\n')).toEqual([]);
  });
});
