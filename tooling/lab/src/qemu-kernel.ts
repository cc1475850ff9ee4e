import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { GUEST_DIRECTORY } from './constants.js';
import { unpackDebian } from './debian.js';
import type { Needs } from './engine.js';
import { hostScript, SYSTEM_PATH } from './host-command.js';
import { type GuestKernel, moduleLoads } from './kernel.js';
import { cached, download } from './packages.js';
import type { GuestTools } from './tools.js';

/** A kernel as Debian ships it, and what leads it to its root. */
export interface QemuKernel extends GuestKernel {
  readonly initrd: string;
  /** The guest's root, on the host. */
  readonly root: string;
}

/** Of 4,000 modules these are kept. */
const MODULES =
  '/kernel/(drivers/(md|connector|virtio|dax)/|fs/(9p|netfs|fscache|overlayfs|ext4|jbd2|autofs)/|net/9p/|lib/|.*/(brd|loop|nbd|virtio_(blk|console|net)|(net_)?failover|mbcache|crc32c?_generic)[.])';
const INITRD_MODULES = ['virtio_pci', '9pnet_virtio', '9p', 'virtio_console', 'virtio_blk', 'virtio_net'];
const INIT = `${GUEST_DIRECTORY}/initrd.sh`;

/** The cached kernel for these needs, downloaded and unpacked on first use. */
export async function ensureQemuKernel({ realTime, system }: Needs, tools: GuestTools): Promise<QemuKernel> {
  const name = `linux-image-${realTime === true ? 'rt-' : ''}${system?.architecture ?? 'amd64'}`;
  const recipe = createHash('sha256').update(readFileSync(INIT)).update(MODULES).digest('hex').slice(0, 8);
  const directory = await cached(`${system?.suite ?? 'host'}-${name}-${recipe}`, async (target) => {
    if (system === undefined) await downloadKernel(name, target);
    else await unpackDebian(system, name, target);
    await unpackKernel(target, tools);
    await inflate(target);
    makeInitrd(target);
  });
  const kernel = { ...kernelIn(directory), initrd: `${directory}/initrd` };
  if (system === undefined) return { ...kernel, root: '/' };
  return { ...kernel, root: `${directory}/root`, guestTree: `/lib/modules/${kernel.version}` };
}

function kernelIn(directory: string): GuestKernel {
  const version = readdirSync(`${directory}/root/lib/modules`)[0] as string;
  const moduleTree = `${directory}/root/lib/modules/${version}`;
  const binary = `${directory}/${existsSync(`${directory}/vmlinux`) ? 'vmlinux' : 'vmlinuz'}`;
  return { binary, moduleTree, guestTree: moduleTree, version };
}

async function downloadKernel(name: string, directory: string): Promise<void> {
  // First, as it fetches the package lists where there are none.
  await download(['busybox-static'], directory);
  const needed = await hostScript(`find ${name}`, `apt-cache depends ${name}`, directory);
  await download([/Depends: (linux-image\S+)/.exec(needed)?.[1] ?? name], directory);
}

async function unpackKernel(directory: string, tools: GuestTools): Promise<void> {
  const script = `
    for package in *.deb; do dpkg -x "$package" all; done
    mkdir -p root/lib/modules
    mv all/boot/vmlinuz-* vmlinuz
    mv $(find all -path '*/bin/busybox') .
    mv $(find all -path '*/lib/modules')/* root/lib/modules/
    rm -r all *.deb
    find root/lib/modules -name '*.ko*' | grep -Ev "$MODULES" | xargs rm
    find root/lib/modules -name '*.ko.xz' -exec xz -d {} +
    depmod -b root $(ls root/lib/modules)`;
  await hostScript('unpack the kernel', script, directory, {
    MODULES,
    PATH: [...tools.path, ...SYSTEM_PATH].join(':'),
  });
}

/** Spares each boot the seconds in which an emulated x86 unpacks its kernel (Documentation/x86/boot.rst). */
async function inflate(directory: string): Promise<void> {
  const image = readFileSync(`${directory}/vmlinuz`);
  if (image.toString('latin1', 0x202, 0x206) !== 'HdrS') return;
  const payload = image.subarray((image.readUInt8(0x1f1) + 1) * 512 + image.readUInt32LE(0x248));
  if (payload.toString('latin1', 1, 5) !== '7zXZ') return;
  writeFileSync(`${directory}/vmlinux.xz`, payload);
  await hostScript('unpack the kernel', 'xz -d --single-stream vmlinux.xz && rm -f vmlinux.xz', directory);
}

function makeInitrd(directory: string): void {
  const modules = moduleLoads(kernelIn(directory), INITRD_MODULES);
  const files = [
    { name: 'init', path: INIT },
    { name: 'busybox', path: `${directory}/busybox` },
    // Named so that they sort in the order in which they are loaded.
    ...modules.map(({ path }, index) => ({ name: `${10 + index}.ko`, path })),
  ];
  const entries = files.map(({ name, path }) => cpioEntry(name, readFileSync(path)));
  writeFileSync(`${directory}/initrd`, Buffer.concat([...entries, cpioEntry('TRAILER!!!', Buffer.alloc(0))]));
}

/** An executable file (Documentation/driver-api/early-userspace/buffer-format.rst). */
function cpioEntry(name: string, content: Buffer): Buffer {
  const fields = [0, 0o100755, 0, 0, 1, 0, content.length, 0, 0, 0, 0, name.length + 1, 0];
  const head = Buffer.from(
    `070701${fields.map((field) => field.toString(16).padStart(8, '0')).join('')}${name}\0`,
  );
  return Buffer.concat([head, content].flatMap((part) => [part, Buffer.alloc(-part.length & 3)]));
}
