import { copyFileSync, symlinkSync } from 'node:fs';
import {
  COMMAND_LINE_BYTES_MAX,
  GUEST_DIRECTORY,
  HOST_DIRECTORY,
  SECTOR_BYTES,
  WHOLE_REGISTERS,
} from './constants.js';
import type { Disk } from './disk.js';
import { type Engine, type MachinePlan, type Needs, processorsOf } from './engine.js';
import { LabError } from './errors.js';
import { findHostProgram, hostCommand, SYSTEM_PATH } from './host-command.js';
import { onOneCore } from './host-cores.js';
import { kernelArgument } from './switch-port.js';
import { ensureKernel, LIBRARIES_LINK } from './uml-kernel.js';

/** User-Mode Linux has one processor, one kernel and one size of sectors. */
export function fitsUml(needs: Needs, disks: readonly Disk[]): boolean {
  const isPlain = needs.realTime !== true && needs.system === undefined;
  return (
    isPlain && processorsOf(needs) === 1 && disks.every(({ sectorBytes }) => sectorBytes === SECTOR_BYTES)
  );
}

/** A kernel that is an ordinary program. Programs compute at full speed in it, and system calls are slow. */
export async function openUml(): Promise<Engine> {
  const kernel = await ensureKernel();
  const launcher = await plainAddresses();
  // Not in the environment of the launchers, which need the host's.
  const withLibraries =
    kernel.libraries === null ? [] : ['/usr/bin/env', `LD_LIBRARY_PATH=${LIBRARIES_LINK}`];
  return {
    kernel,
    diskPrefix: '/dev/ubd',
    networkInterface: 'vec0',
    bootValues: { LAB_ARCHITECTURE: 'amd64', LAB_LINE: '/dev/ttyS0' },
    command: (plan) => {
      copyFileSync(`${HOST_DIRECTORY}/${WHOLE_REGISTERS}`, `${plan.directory}/${WHOLE_REGISTERS}`);
      if (kernel.libraries !== null) symlinkSync(kernel.libraries, `${plan.directory}/${LIBRARIES_LINK}`);
      const [file, ...args] = [
        ...onOneCore(),
        ...launcher,
        ...withLibraries,
        kernel.binary,
        ...commandLine(plan),
      ];
      const environment = {
        PATH: SYSTEM_PATH.join(':'),
        // UML maps its memory from a file there, which must allow execution.
        TMPDIR: plan.directory,
        HOME: plan.directory,
        // Relative to the directory that it starts in: a space in a path would end the name.
        LD_PRELOAD: `./${WHOLE_REGISTERS}`,
      };
      return { file: file as string, args, environment };
    },
  };
}

function commandLine({
  memoryMiB,
  directory,
  share,
  disks,
  network,
  kernelArguments,
}: MachinePlan): string[] {
  const ubds = disks.map((disk, index) => {
    // d: never take the file's content for a copy-on-write header; c: shared between machines, no lock.
    const flags = disk.shared ? 'cd' : 'd';
    return `ubd${String.fromCharCode(97 + index)}${flags}=${disk.path}`;
  });
  const words = [
    `mem=${memoryMiB}M`,
    'rootfstype=hostfs',
    'rootflags=/',
    'rw',
    // The boot script mounts it in the overlay; before that, /dev is the host's, where its files may be.
    'devtmpfs.mount=0',
    'init=/usr/bin/perl',
    'con=null',
    'con0=null,fd:1',
    'ssl=null',
    'ssl0=fd:3',
    `uml_dir=${directory}`,
    'umid=uml',
    `dmlog_share=${share}`,
    ...ubds,
    ...(network === undefined ? [] : [kernelArgument(network.switchPort, network.cookie, network.mac)]),
    ...kernelArguments,
    '--',
    `${GUEST_DIRECTORY}/init.pl`,
  ];
  const bytes = words.join(' ').length;
  if (bytes >= COMMAND_LINE_BYTES_MAX) {
    throw new LabError(
      'ERR_LAB_USAGE',
      `the kernel's command line would be ${bytes} bytes, of ${COMMAND_LINE_BYTES_MAX}: use a shorter TMPDIR`,
    );
  }
  return words;
}

/**
 * A prefix that switches address randomisation off, where the host allows it: else the guest adds up to
 * 1 GiB of "memory" to bridge the gap.
 */
async function plainAddresses(): Promise<string[]> {
  const setarch = findHostProgram('setarch');
  if (setarch === undefined) return [];
  const probe = await hostCommand(setarch, ['x86_64', '-R', 'true']);
  return probe.code === 0 ? [setarch, 'x86_64', '-R'] : [];
}
