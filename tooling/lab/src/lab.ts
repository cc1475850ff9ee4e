import { copyFileSync, mkdirSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { BOOT_TIMEOUT_MS, DISKS_MAX, MEMORY_MIB_DEFAULT } from './constants.js';
import type { Disk } from './disk.js';
import type { Engine, Needs } from './engine.js';
import { LabError } from './errors.js';
import { SYSTEM_PATH } from './host-command.js';
import { MIRROR_MODULES, moduleLoads } from './kernel.js';
import { Machine } from './machine.js';
import { MachineProcess } from './machine-process.js';
import { Network, type NetworkPlace } from './network.js';
import { cacheDirectory } from './packages.js';
import { compilePrograms } from './programs.js';
import { openQemu } from './qemu.js';
import { ensureChosenRelease } from './released.js';
import { keepsFiles, leaveRunDirectory, runDirectory } from './run-directory.js';
import { withSecondAttempt } from './second-attempt.js';
import { ensureGuestTools, type GuestTools } from './tools.js';
import { fitsUml, openUml } from './uml.js';

export interface BootOptions extends Needs {
  /** The guest's host name, and part of its log's name. Letters, digits, `-`. Default `m<number>`. */
  readonly name?: string;
  /** Default 256. The host pays for what the guest touches: 110 to 150 MiB when idle. */
  readonly memoryMiB?: number;
  /**
   * At most 8; `machine.device(key)` is the node. The same disks may be booted again after the machine has
   * ended.
   */
  readonly disks?: Readonly<Record<string, Disk>>;
  /**
   * Modules beyond those of the mirror, as for modprobe: `'brd rd_nr=2 rd_size=8192'`, `'dm-flakey'`.
   * Dependencies follow by themselves.
   */
  readonly modules?: readonly string[];
  /** Environment of every command. */
  readonly env?: Readonly<Record<string, string>>;
  /** Where the machine is plugged in: then its interface is up, with the place's address. */
  readonly network?: NetworkPlace;
  /** Directories for the front of the PATH of every command. */
  readonly path?: readonly string[];
  /** More words for the kernel's command line. */
  readonly kernelArguments?: readonly string[];
  readonly bootTimeoutMs?: number;
}

const openLabs = new Set<Lab>();
let machineCount = 0;

/**
 * Makes sure that kernel and tools are there (downloads on first use) and opens a lab. One per test file; end
 * it with `close`.
 */
export async function openLab(): Promise<Lab> {
  const [uml, tools] = await Promise.all([
    openUml(),
    ensureGuestTools(),
    compilePrograms(),
    ensureChosenRelease(),
  ]);
  const lab = new Lab(uml, tools);
  openLabs.add(lab);
  return lab;
}

export class Lab {
  /** Of machines that need nothing special. */
  readonly kernelVersion: string;
  readonly tools: GuestTools;
  readonly #uml: Engine;
  readonly #machines: { machine: Machine; consolePath: string; disks: readonly Disk[] }[] = [];
  readonly #networks: Network[] = [];
  #failed = false;

  constructor(uml: Engine, tools: GuestTools) {
    this.#uml = uml;
    this.kernelVersion = uml.kernel.version;
    this.tools = tools;
  }

  /**
   * Boots a machine and returns when its agent answers. A boot that fails is repeated once.
   * @throws LabError ERR_LAB_BOOT with the end of its console.
   */
  boot(options: BootOptions = {}): Promise<Machine> {
    return withSecondAttempt('ERR_LAB_BOOT', () => this.#boot(options));
  }

  async #boot(options: BootOptions): Promise<Machine> {
    const serial = machineCount++;
    const name = options.name ?? `m${serial}`;
    const disks = options.disks ?? {};
    const memoryMiB = options.memoryMiB ?? MEMORY_MIB_DEFAULT;
    this.#check(name, disks, memoryMiB);
    const directory = `${runDirectory().path}/${name}-${serial}`;
    const share = `${directory}/share`;
    mkdirSync(share, { recursive: true });
    const all = Object.values(disks);
    const engine = fitsUml(options, all) ? this.#uml : await openQemu(options, this.tools);
    writeFileSync(`${share}/boot.env`, bootEnvironment(engine, this.tools, name, options));
    const { network, kernelArguments = [] } = options;
    const command = engine.command({ memoryMiB, directory, share, disks: all, network, kernelArguments });
    const consolePath = `${directory}/console.log`;
    const process = new MachineProcess({ ...command, directory, consolePath });
    const machine = new Machine({ name, process, share, disks, engine });
    this.#machines.push({ machine, consolePath, disks: all });
    await machine.booted(options.bootTimeoutMs ?? BOOT_TIMEOUT_MS);
    if (network !== undefined) await machine.run(interfaceUp(engine.networkInterface, network));
    return machine;
  }

  /** A new switch without machines; `close` ends it. */
  network(): Network {
    const network = new Network();
    this.#networks.push(network);
    return network;
  }

  /**
   * The scenario failed: `close` keeps the consoles, and what background programs have said, in the cache's
   * `failures/` and says where.
   */
  noteFailure(): void {
    this.#failed = true;
  }

  /** Ends every machine, and removes what the lab has put on the host unless DMLOG_LAB_KEEP=1. */
  async close(): Promise<void> {
    await Promise.all(this.#machines.map(({ machine }) => machine.powerCut()));
    await Promise.all(this.#networks.splice(0).map((network) => network.close()));
    if (this.#failed || keepsFiles()) this.#reportConsoles();
    openLabs.delete(this);
    for (const { consolePath } of this.#machines) {
      if (!keepsFiles()) rmSync(dirname(consolePath), { recursive: true, force: true });
    }
    this.#machines.length = 0;
    if (openLabs.size === 0) leaveRunDirectory();
  }

  #reportConsoles(): void {
    const logs = this.#machines.flatMap(({ machine, consolePath }) => [
      { of: machine.name, path: consolePath },
      ...machine.outputs().map(({ program, path }) => ({ of: `${machine.name}-${program}`, path })),
    ]);
    const kept = keepsFiles() ? logs.map(({ path }) => path) : keepCopies(logs);
    console.error(`lab: consoles and outputs of the machines\n  ${kept.join('\n  ')}`);
  }

  #check(name: string, disks: Readonly<Record<string, Disk>>, memoryMiB: number): void {
    if (!/^[a-zA-Z0-9-]{1,32}$/.test(name)) {
      throw new LabError(
        'ERR_LAB_USAGE',
        `"${name}" is not a machine name: 1 to 32 letters, digits or dashes`,
      );
    }
    const entries = Object.entries(disks);
    if (entries.length > DISKS_MAX) {
      throw new LabError(
        'ERR_LAB_USAGE',
        `${entries.length} disks: a machine has at most ${DISKS_MAX}; use brd or loop for more`,
      );
    }
    for (const [key, disk] of entries) {
      const user = this.#machines.find(({ machine, disks: used }) => machine.running && used.includes(disk));
      if (user !== undefined && !disk.shared) {
        throw new LabError(
          'ERR_LAB_USAGE',
          `disk ${key} is in use by the running machine ${user.machine.name} and not shared`,
        );
      }
    }
    const { bavail, bsize } = statfsSync(runDirectory().path);
    if (bavail * bsize < memoryMiB << 20) {
      throw new LabError(
        'ERR_LAB_HOST',
        `${runDirectory().path} has less than ${memoryMiB} MiB free, which the machine's memory needs`,
      );
    }
  }
}

/**
 * Copies logs into the cache's `failures/`; returns their paths there, or why there is none. Two logs of one
 * name are numbered.
 */
function keepCopies(logs: readonly { of: string; path: string }[]): string[] {
  const folder = `${cacheDirectory()}/failures`;
  const prefix = `${folder}/${new Date().toISOString().replaceAll(':', '')}-${process.pid}`;
  const seen = new Map<string, number>();
  return logs.map(({ of, path }) => {
    const count = (seen.get(of) ?? 0) + 1;
    seen.set(of, count);
    const copy = `${prefix}-${of}${count === 1 ? '' : `-${count}`}.log`;
    try {
      mkdirSync(folder, { recursive: true });
      copyFileSync(path, copy);
      return copy;
    } catch (error) {
      return `(could not keep the log of ${of}: ${String(error)})`;
    }
  });
}

/** arp_notify: the machine speaks first, which tells the switch where it is. */
function interfaceUp(name: string, { address }: NetworkPlace): string {
  return `ip addr add ${address}/24 dev ${name} && echo 1 >/proc/sys/net/ipv4/conf/${name}/arp_notify && ip link set ${name} up`;
}

/** What guest/init.pl reads. */
function bootEnvironment(
  { kernel, bootValues }: Engine,
  tools: GuestTools,
  name: string,
  options: BootOptions,
): string {
  const loads = (wanted: readonly string[]) =>
    moduleLoads(kernel, wanted)
      .map(({ path, parameters }) => `${path} ${parameters}`.trim())
      .join('\n');
  const nodeDirectory = dirname(process.execPath);
  const values = {
    ...bootValues,
    LAB_NAME: name,
    LAB_MODULE_TREE: kernel.guestTree,
    LAB_BOOT_MODULES: loads(['overlay']),
    LAB_MODULES: loads([...MIRROR_MODULES, ...(options.modules ?? [])]),
    LAB_PATH: [...new Set([...(options.path ?? []), ...tools.path, nodeDirectory, ...SYSTEM_PATH])].join(':'),
  };
  return Object.entries({ ...values, ...options.env })
    .map(([key, value]) => `${key}=${value}\0`)
    .join('');
}
