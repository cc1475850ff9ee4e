import { vi } from 'vitest';
import type { Machine } from '../src/index.js';
import { SLOW } from './legs-rig.js';

export const SCSI_MODULES = ['sd_mod', 'tcm_loop', 'target_core_iblock'];

const TARGET = '/sys/kernel/config/target';
const PORTAL = `${TARGET}/loopback/naa.5001405000000001/tpgt_1`;

/**
 * Shows shared disks to one machine as SCSI disks, through the kernel's own target. Each has the same WWID on all
 * machines. A pulled disk leaves the kernel, and comes back as another device.
 */
export class SharedScsi<Name extends string> {
  readonly #machine: Machine;
  readonly #names: readonly Name[];

  private constructor(machine: Machine, names: readonly Name[]) {
    this.#machine = machine;
    this.#names = names;
  }

  /** No disk is plugged yet. All machines must give the names in one order. */
  static async open<Name extends string>(
    machine: Machine,
    names: readonly Name[],
  ): Promise<SharedScsi<Name>> {
    // Without its file, the device below cannot be taken for a second path to the disk.
    const stores = names.map(
      (name, lun) => `mkdir -p ${TARGET}/core/iblock_0/${name} ${PORTAL}/lun/lun_${lun}
      cd ${TARGET}/core/iblock_0/${name}
      echo udev_path=${machine.device(name)} >control; echo 1 >enable
      echo ${lun + 1}000000000000000000000000 >wwn/vpd_unit_serial
      rm ${machine.device(name)}`,
    );
    await machine.run(`set -e
      mountpoint -q /sys/kernel/config || mount -t configfs none /sys/kernel/config
      mkdir -p ${PORTAL}; echo naa.5001405000000002 >${PORTAL}/nexus
      ${stores.join('\n')}`);
    return new SharedScsi(machine, names);
  }

  /** The disk's path, as a word for the machine's shell. */
  pathOf(name: Name): string {
    return `/dev/$(ls /sys/bus/scsi/devices/*:${this.#names.indexOf(name)}/block)`;
  }

  async plug(name: Name): Promise<void> {
    await this.#machine.run(`ln -s ${TARGET}/core/iblock_0/${name} ${this.#linkOf(name)}`);
    await vi.waitFor(() => this.#machine.run(`test -b ${this.pathOf(name)}`), SLOW);
  }

  async pull(name: Name): Promise<void> {
    await this.#machine.run(`rm ${this.#linkOf(name)}`);
  }

  #linkOf(name: Name): string {
    return `${PORTAL}/lun/lun_${this.#names.indexOf(name)}/disk`;
  }
}
