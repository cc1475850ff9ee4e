/** What an operator has to add so that a boot does the right thing with declared mirrors. Pure. */
import {
  type BlockDevice,
  contentOf,
  type DeclaredMirror,
  devicesToHide,
  formatDeviceList,
  isHidden,
  mirrorDevice,
  partitionsOf,
  SAVED_LIST,
  UDEV_RULES,
} from '@dmlog/mirrors/internal';
import { type BootFacts, DRACUT_FILE, GENERATOR } from './boot-facts.js';
import type { CheckResult } from './facts.js';
import { shippedPath } from './unit.js';

/** A declared mirror among the machine's devices. */
interface Stack extends DeclaredMirror {
  /** The mirror and its partitions; empty while it is down. */
  readonly own: readonly BlockDevice[];
  /** Legs, log device, former legs, and their partitions. */
  readonly members: readonly BlockDevice[];
  /** Types that blkid finds on the mirror or its partitions; on its legs while it is down. */
  readonly contents: readonly string[];
}

const LVM = 'LVM2_member';
/** An initrd assembles these from whatever disks it finds. */
const ASSEMBLED = [LVM, 'linux_raid_member', 'btrfs'];
/** systemd's DefaultDeviceTimeoutSec=, less the time that a start takes. */
const DEVICE_WAIT_SECONDS = 60;

/** @param only the mirror to check; default: all. */
export function bootFindings(facts: BootFacts, only?: string): CheckResult[] {
  if (!facts.hasUdev)
    return [['note', 'udev does not run, so no leg is hidden', 'mount mirrors by /dev/mapper/<name>']];
  const stacks = facts.mirrors
    .filter(({ name }) => only === undefined || name === only)
    .map((mirror) => stackOf(mirror, facts));
  // A labelled leg shows nothing of what is on its mirror. LVM does not treat the outer device of direct
  // reads as a mirror.
  const bare = stacks.filter(({ declaration }) => declaration?.labelled !== true);
  const plain = stacks.filter(
    (stack) =>
      bare.includes(stack) || (stack.declaration?.directReads ?? stack.declaration?.directWrites) !== true,
  );
  const found = [
    ...installationFindings(facts),
    ...stacks.flatMap((stack) => [
      ...(bare.includes(stack) ? hidingFindings(stack, facts) : []),
      ...tableFindings(stack, facts),
      ...partitionFindings(stack, facts),
    ]),
    ...lvmFindings(plain, facts),
    ...initrdFindings(bare, facts),
  ];
  if (found.some(([level]) => level === 'problem')) return found;
  return [['ok', 'the legs of declared mirrors are hidden from fstab, LVM, md and btrfs', ''], ...found];
}

function stackOf(mirror: DeclaredMirror, { plan, devices }: BootFacts): Stack {
  const live = mirrorDevice(devices, mirror.name);
  const own = live === undefined ? [] : [live, ...partitionsOf(devices, live)];
  const members = plan.flatMap((hidden) =>
    hidden.name === mirror.name ? devicesToHide(hidden, devices) : [],
  );
  const contents = (live === undefined ? members : own).map(contentOf).filter((type) => type !== '');
  return { ...mirror, own, members, contents };
}

function installationFindings({ rules, missingUnits, plan, saved }: BootFacts): CheckResult[] {
  const found: CheckResult[] = [];
  if (rules === null)
    found.push([
      'problem',
      "dmlog's udev rules are not installed: a boot may mount a bare leg in place of its mirror",
      `cp ${shippedPath('udev')}/${UDEV_RULES} /etc/udev/rules.d/ && dmlogctl hide`,
    ]);
  if (missingUnits.length > 0) {
    const copies = missingUnits.map((unit) =>
      unit === GENERATOR ? `install -D ${unit} /etc/systemd/${unit}` : `cp ${unit} /etc/systemd/system/`,
    );
    found.push([
      'problem',
      `systemd lacks ${missingUnits.join(', ')}: a boot needs them for declared mirrors`,
      `cd ${shippedPath('systemd')} && ${copies.join(' && ')} && systemctl daemon-reload && systemctl start dmlog-hide.path`,
    ]);
  }
  if (saved !== formatDeviceList(plan))
    found.push([
      'note',
      `${SAVED_LIST} does not match the declarations`,
      'dmlogctl hide, while /etc is writable',
    ]);
  return found;
}

function hidingFindings({ name, members }: Stack, { rules, inUse }: BootFacts): CheckResult[] {
  return members.flatMap((device): CheckResult[] => {
    const [node] = device.paths;
    if (inUse.includes(device))
      return [
        [
          'problem',
          `${node} belongs to ${name}, and is mounted or used as swap directly, bypassing the mirror`,
          `free it (umount, swapoff), run dmlogctl hide, and use /dev/mapper/${name}`,
        ],
      ];
    if (isHidden(device) || rules === null) return [];
    return [
      [
        'problem',
        `${node} belongs to ${name}, and is not hidden: it may be mistaken for the mirror`,
        'dmlogctl hide',
      ],
    ];
  });
}

function tableFindings(stack: Stack, { lines, devices, mountScans }: BootFacts): CheckResult[] {
  const { name, declaration, own, members } = stack;
  const mapper = `/dev/mapper/${name}`;
  const leadsTo = (some: readonly BlockDevice[], path: string): boolean =>
    some.some(({ paths }) => paths.includes(path));
  // While the mirror is down, its legs show which links it will have.
  const byContent = [...own, ...members].flatMap(({ properties }) => [
    `/dev/disk/by-uuid/${properties['ID_FS_UUID_ENC']}`,
    `/dev/disk/by-label/${properties['ID_FS_LABEL_ENC']}`,
  ]);
  const above = devicesAbove(own, devices);
  return lines.flatMap(({ file, source, path, options }) => {
    const found: CheckResult[] = [];
    const isMirror = path === mapper || byContent.includes(path) || leadsTo(own, path);
    if (!isMirror && leadsTo(members, path))
      found.push([
        'problem',
        `${file} names ${source}, a device of ${name}: the next boot will time out waiting for it`,
        `write ${mapper} there, or the UUID= of what lies on the mirror`,
      ]);
    const isEarly = !options.includes('_netdev') && !options.includes('noauto');
    if (declaration?.clustered === true && isEarly && (isMirror || leadsTo(above, path)))
      found.push([
        'problem',
        `${file} has ${source} without _netdev: the clustered mirror ${name} needs corosync, which starts after the local file systems`,
        'add _netdev to its options',
      ]);
    const seconds = declaration?.waitSeconds ?? 0;
    const hasTimeout = options.some((option) => option.startsWith('x-systemd.device-timeout='));
    if (seconds > DEVICE_WAIT_SECONDS && !hasTimeout && path !== mapper && (isMirror || leadsTo(above, path)))
      found.push([
        'note',
        `a boot waits 90 s for ${source} of ${file}, and ${name} waits ${seconds} s for a missing leg`,
        `add x-systemd.device-timeout=${seconds + DEVICE_WAIT_SECONDS} to its options`,
      ]);
    if (isMirror && mountScans && declaration?.labelled !== true && path !== source)
      found.push([
        'note',
        `${file} names ${name} by ${source}: while the mirror is down, mount or swapon by hand would search the disks and find a leg`,
        'echo EVALUATE=udev >>/etc/blkid.conf',
      ]);
    return found;
  });
}

/** Volumes, arrays and encrypted devices that lie on some devices. */
function devicesAbove(base: readonly BlockDevice[], devices: readonly BlockDevice[]): BlockDevice[] {
  const found = new Set(base);
  for (const lower of found)
    for (const device of devices) if (device.below.includes(lower.name)) found.add(device);
  return [...found];
}

function partitionFindings({ name, own: [mirror] }: Stack, { hasKpartx }: BootFacts): CheckResult[] {
  const { ID_PART_TABLE_TYPE, DMLOG_NO_PARTITIONS } = mirror?.properties ?? {};
  if (hasKpartx || ID_PART_TABLE_TYPE === undefined || DMLOG_NO_PARTITIONS === '1') return [];
  return [
    [
      'problem',
      `${name} has a partition table, and its partitions get no devices without kpartx`,
      `install kpartx, then: udevadm trigger /dev/mapper/${name}`,
    ],
  ];
}

/** LVM's commands search all disks themselves, whatever udev says. */
function lvmFindings(stacks: readonly Stack[], { lvm }: BootFacts): CheckResult[] {
  if (lvm === null) return [];
  const byUdev = { external_device_info_source: '"udev"', fw_raid_component_detection: '1' };
  const wanted = { ignore_lvm_mirrors: '0', ...(lvm['use_devicesfile'] === '1' ? {} : byUdev) };
  const lacking = Object.entries(wanted).filter(([key, value]) => lvm[key] !== value);
  if (lacking.length === 0) return [];
  const settings = lacking.map(([key, value]) => `${key} = ${value}`).join(', ');
  const advice = `in the section devices of /etc/lvm/lvm.conf, each on a line: ${settings}`;
  const hasFilter = [lvm['filter'], lvm['global_filter']].some((filter) => filter?.includes('"r'));
  const isFiltered = hasFilter && lvm['ignore_lvm_mirrors'] === '0';
  return stacks.flatMap(({ name, own, contents }): CheckResult[] => {
    if (contents.includes(LVM) && isFiltered)
      return [
        ['note', `${name} is a physical volume: LVM's filter must reject each leg, new ones too`, advice],
      ];
    if (contents.includes(LVM))
      return [
        ['problem', `${name} is a physical volume, and LVM's commands may mistake a leg for it`, advice],
      ];
    if (own.length === 0 || contents.length > 0 || isFiltered) return [];
    return [['note', `${name} is empty; before you make it a physical volume, LVM needs settings`, advice]];
  });
}

function initrdFindings(stacks: readonly Stack[], { initrd, rules }: BootFacts): CheckResult[] {
  const exposed = stacks.filter(({ contents }) => contents.some((type) => ASSEMBLED.includes(type)));
  if (initrd === null || exposed.length === 0 || (initrd.getsRules && !initrd.isOutdated)) return [];
  const files = `${rules ?? `/etc/udev/rules.d/${UDEV_RULES}`} ${SAVED_LIST}`;
  const [setUp, update] = {
    dracut: [`echo 'install_items+=" ${files} "' >${DRACUT_FILE}`, 'dracut --force'],
    'initramfs-tools': [
      `install ${shippedPath('initramfs-tools/dmlog')} /etc/initramfs-tools/hooks/`,
      'update-initramfs -u -k all',
    ],
    none: ['', `make the initrd again, with ${files} in it`],
  }[initrd.tool ?? 'none'];
  return [
    [
      'problem',
      `${initrd.path} does not hide the legs of ${exposed.map(({ name }) => name).join(', ')}: its LVM, md or btrfs may mistake a leg for the mirror`,
      initrd.getsRules ? `${update}` : `${setUp} && ${update}`,
    ],
  ];
}
