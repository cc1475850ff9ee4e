/** Debian's Pacemaker on the machines of a cluster, with a fence device that cuts their power. */
import { rmSync } from 'node:fs';
import { shellQuote } from './channel.js';
import type { Cluster, ClusterNode } from './cluster.js';
import { GUEST_DIRECTORY, OUTPUT_POLL_MS, PACKAGE_DIRECTORY } from './constants.js';
import type { GuestProcess } from './guest-process.js';
import type { Machine } from './machine.js';
import { cached, missingLibraryPackages, unpackPackages } from './packages.js';
import { programPath } from './programs.js';
import { ensurePcsPackages } from './system-packages.js';

/** With the programs that `ocf-tester` and the agent `Filesystem` call. */
const PACKAGES = [
  'pacemaker',
  'pacemaker-cli-utils',
  'pacemaker-common',
  'resource-agents',
  'libxml2-utils',
  'psmisc',
];

const LOG = '/run/pacemaker.log';

/** Unpacked, not installed: Debian's package would start a cluster manager on the host. */
async function ensurePacemaker(): Promise<string> {
  const directory = await cached('tools/pacemaker', async (target) => {
    const libraries = await missingLibraryPackages('pacemaker', 'pacemaker-cli-utils', 'libxml2-utils');
    await unpackPackages([...PACKAGES, ...libraries], `${target}/root`);
    for (const unused of ['doc', 'locale', 'man'])
      rmSync(`${target}/root/usr/share/${unused}`, { recursive: true, force: true });
  });
  return `${directory}/root`;
}

/** Puts Pacemaker, the fence agent, dmlog's resource agent and programs where their packages would. */
export async function installPacemaker(machine: Machine): Promise<void> {
  // The bind mount: the user hacluster may be unable to enter the directories above the cache.
  await machine.run(`set -e
    own='/var/lib/pacemaker/cib /var/lib/pacemaker/cores /var/lib/pacemaker/pengine /run/crm'
    mkdir -p /run/unpacked /run/resource-agents /usr/lib/ocf/resource.d/dmlog $own
    mount --bind ${shellQuote(await ensurePacemaker())} /run/unpacked
    cp -rsf /run/unpacked/usr/* /run/unpacked/bin /usr
    cp ${shellQuote(`${GUEST_DIRECTORY}/fence_lab`)} /usr/sbin
    cp ${shellQuote(`${PACKAGE_DIRECTORY}/../../packaging/ocf/mirror`)} /usr/lib/ocf/resource.d/dmlog
    printf '#!/bin/sh\\nexec "%s" "%s" "$@"\\n' "$(command -v node)" ${shellQuote(programPath('dmlogctl'))} >/usr/bin/dmlogctl
    printf '#!/bin/sh\\nexec "%s" "%s" "$@"\\n' "$(command -v node)" ${shellQuote(programPath('clusterd'))} >/usr/bin/clusterd
    chmod +x /usr/bin/dmlogctl /usr/bin/clusterd
    echo hacluster:x:189:189::/var/lib/pacemaker:/bin/false >>/etc/passwd
    echo haclient:x:189: >>/etc/group
    chown hacluster:haclient $own
    mkfifo /run/fence`);
}

/**
 * Adds `pcs`. It checks the arguments of `fence_ipmilan` against that agent's own description. The agent's actions
 * go to the lab's power switch.
 */
export async function installPcs(machine: Machine): Promise<void> {
  const agent = '/usr/sbin/fence_ipmilan';
  await machine.run(`set -e
    cp -rsf ${shellQuote(await ensurePcsPackages())}/usr/* /usr
    ${agent} -o metadata >/run/fence_ipmilan.xml
    rm ${agent}; cp ${shellQuote(`${GUEST_DIRECTORY}/fence_ipmilan`)} ${agent}`);
}

/** Pacemaker on one boot of a node. */
interface Started {
  readonly machine: Machine;
  /** Prints a line for each call of the fence agent. */
  readonly requests: GuestProcess;
  served: number;
}

export class Pacemaker {
  /** The node's name for each time that the fence agent was called. */
  readonly fencings: string[] = [];
  readonly #cluster: Cluster;
  readonly #started = new Map<number, Started>();
  readonly #timer = setInterval(() => this.#serve(), OUTPUT_POLL_MS).unref();
  #held = Promise.resolve();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Starts it on a node whose corosync runs. `configuration` is the content of the CIB's element. */
  async start({ id, machine, corosync }: ClusterNode, configuration: string): Promise<void> {
    // A corosync that waits for the processor loses its token, and here that gets a node fenced.
    await machine.run(`renice -n -20 -p ${corosync.pid}`);
    await installPacemaker(machine);
    const file = '/var/lib/pacemaker/cib/cib.xml';
    await machine.run(`cat >${file} && chown hacluster:haclient ${file}`, {
      input: `<cib validate-with="pacemaker-3.0" admin_epoch="0" epoch="1" num_updates="0">
        <configuration>${configuration}</configuration><status/></cib>`,
    });
    const requests = await machine.start('cat 0<>/run/fence');
    const env = { PCMK_logfile: LOG, PCMK_logfacility: 'none' };
    await machine.start('pacemakerd', { env });
    this.#started.set(id, { machine, requests, served: 0 });
  }

  /** The fence device does nothing until the returned function is called. */
  holdFence(): () => void {
    let release = () => {};
    this.#held = new Promise((resolve) => {
      release = resolve;
    });
    return release;
  }

  /** What Pacemaker has said last on the machines that run. */
  async story(): Promise<string> {
    const script = `grep -E '(notice|warning|error|crit):' ${LOG} | tail -n 40`;
    const running = [...this.#started.values()].filter(({ machine }) => machine.running);
    const said = await Promise.all(running.map(({ machine }) => machine.run(script)));
    return said.map(({ stdout }) => stdout).join('\n');
  }

  close(): void {
    clearInterval(this.#timer);
  }

  #serve(): void {
    for (const started of this.#started.values()) {
      const requests = [...started.requests.output().matchAll(/^fence (\S+) (\S+)\n/gm)];
      for (const [, name, answer] of requests.slice(started.served))
        void this.#fence(name as string, started.machine, answer as string);
      started.served = requests.length;
    }
  }

  /** The machine stays off until the scenario boots it. */
  async #fence(name: string, asker: Machine, answer: string): Promise<void> {
    this.fencings.push(name);
    await this.#held;
    await this.#cluster.nodes.find((node) => node.name === name)?.kill();
    // The machine that asked may be gone, too.
    await asker.run(`echo off >${answer}`).catch(() => {});
  }
}
