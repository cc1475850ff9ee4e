import { copyFileSync } from 'node:fs';
import { relative } from 'node:path';
import { GUEST_DIRECTORY } from './constants.js';
import type { Disk } from './disk.js';
import { type Engine, type Needs, processorsOf } from './engine.js';
import { LabError } from './errors.js';
import { findHostProgram } from './host-command.js';
import type { NetworkPlace } from './network.js';
import { ensureQemuKernel } from './qemu-kernel.js';
import { runDirectory } from './run-directory.js';
import { qemuCable } from './switch-port.js';
import type { GuestTools } from './tools.js';

/** Processors without wide vectors, which are slow to emulate. */
const BOARDS = {
  amd64: {
    program: 'qemu-system-x86_64',
    from: 'qemu-system-x86',
    board: 'pc',
    cpu: 'Nehalem',
    console: 'ttyS0',
  },
  arm64: {
    program: 'qemu-system-aarch64',
    from: 'qemu-system-arm',
    board: 'virt',
    cpu: 'cortex-a72',
    console: 'ttyAMA0',
  },
} as const;

/** Debian's kernel takes so much more memory for itself than User-Mode Linux. */
const KERNEL_MIB = 64;
/** Checks and defences that only cost an emulated machine time. */
const HASTE = 'mitigations=off cryptomgr.notests no_timer_check tsc=reliable init_on_alloc=0 norandmaps';

/**
 * Debian's own kernels on emulated processors, each a thread of the host: races in the kernel are real, and
 * no rights are needed.
 */
export async function openQemu(needs: Needs, tools: GuestTools): Promise<Engine> {
  const architecture = needs.system?.architecture ?? 'amd64';
  const { program, from, board, cpu, console } = BOARDS[architecture];
  const file = findHostProgram(program);
  if (file === undefined)
    throw new LabError('ERR_LAB_HOST', `this machine needs ${program}. As root: apt-get install ${from}`);
  const kernel = await ensureQemuKernel(needs, tools);
  return {
    kernel,
    diskPrefix: '/dev/vd',
    networkInterface: 'eth0',
    bootValues: { LAB_ARCHITECTURE: architecture, LAB_LINE: '/dev/hvc0', LAB_HOST: '/mnt' },
    command: ({ memoryMiB, share, disks, network, kernelArguments }) => {
      const run = runDirectory().path;
      copyFileSync(`${GUEST_DIRECTORY}/init.pl`, `${share}/init.pl`);
      const words = [
        // A quiet boot is faster. From init on the console reads as that of User-Mode Linux.
        `console=${console} loglevel=5 sysctl.kernel.printk=7 printk.time=0 panic=-1`,
        HASTE,
        `dmlog_share=/mnt/${relative(run, share)}`,
      ];
      const args = [
        ['-nodefaults', '-no-user-config', '-no-reboot', '-display', 'none', '-serial', 'stdio'],
        ['-machine', board, '-accel', 'tcg,thread=multi', '-cpu', cpu],
        ['-smp', String(processorsOf(needs)), '-m', String(memoryMiB + KERNEL_MIB)],
        [
          '-kernel',
          kernel.binary,
          '-initrd',
          kernel.initrd,
          '-append',
          [...words, ...kernelArguments].join(' '),
        ],
        [
          '-chardev',
          'socket,id=line,fd=3',
          '-device',
          'virtio-serial-pci,max_ports=2',
          '-device',
          'virtconsole,chardev=line',
        ],
        ['-virtfs', `${exported(kernel.root, 'root')},readonly=on`, '-virtfs', exported(run, 'run')],
        ...disks.map(diskOptions),
        network === undefined ? ['-nic', 'none'] : networkOptions(network),
      ];
      return { file, args: args.flat(), environment: {} };
    },
  };
}

/** A comma would end the option. */
const escaped = (path: string): string => path.replaceAll(',', ',,');

const exported = (path: string, tag: string): string =>
  `local,path=${escaped(path)},mount_tag=${tag},security_model=none,multidevs=remap`;

function diskOptions({ path, sectorBytes }: Disk, index: number): string[] {
  return [
    ...['-drive', `id=disk${index},if=none,format=raw,file=${escaped(path)},file.locking=off`],
    ...[
      '-device',
      `virtio-blk-pci,drive=disk${index},logical_block_size=${sectorBytes},physical_block_size=${sectorBytes}`,
    ],
  ];
}

function networkOptions({ switchPort, cookie, mac }: NetworkPlace): string[] {
  return [
    '-netdev',
    `${qemuCable(switchPort, cookie)},id=cable`,
    '-device',
    `virtio-net-pci,netdev=cable,mac=${mac},romfile=`,
  ];
}
