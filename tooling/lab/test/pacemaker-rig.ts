import { expect } from 'vitest';
import { bootCluster, type Cluster, disk, type Lab, type Machine } from '../src/index.js';
import { Pacemaker } from '../src/pacemaker.js';
import { Rig, SharedMirror, WAIT } from './cluster-rig.js';
import { configuration, mirrorResource } from './pacemaker-cib.js';

export const NODES = [1, 2, 3];
export const AGENT = '/usr/lib/ocf/resource.d/dmlog/mirror';
const REGION_SECTORS = 32;
/** Here a node that only seems lost on a busy host is switched off. */
const TOKEN_MS = 2000;
const DAEMON = { args: ['--config', '/etc/dmlog/clusterd.toml', '--lazy-clear-ms', '100'] };
const CONFIGURATION = configuration(`<clone id="m-clone">${mirrorResource('m')}</clone>`);

/**
 * Three machines with Pacemaker, fencing and clusterd. The clustered mirror `m` runs as a clone. The mirror
 * `solo` is only declared, and is not clustered. Only node 3 goes on without a dead leg.
 */
export class ManagedCluster {
  readonly rig: Rig;
  readonly pacemaker: Pacemaker;
  readonly mirror: SharedMirror;

  private constructor(rig: Rig, mirror: SharedMirror) {
    this.rig = rig;
    this.pacemaker = new Pacemaker(rig.cluster);
    this.mirror = mirror;
  }

  static async boot(lab: Lab): Promise<ManagedCluster> {
    const shared = (size: string) => disk(size, { shared: true });
    const own = { leg0: shared('1M'), leg1: shared('1M'), log: shared('64K') };
    const disks = { ...own, solo0: shared('4M'), solo1: shared('4M'), soloLog: shared('64K') };
    const mirror = new SharedMirror({ name: 'm', disks: own, regionSectors: REGION_SECTORS, regions: 64 });
    const cluster = await bootCluster(lab, { machines: 3, disks, memoryMiB: 512, tokenMs: TOKEN_MS });
    await Promise.all(cluster.nodes.map(({ machine }) => declare(machine, mirror)));
    const managed = new ManagedCluster(await Rig.start(cluster, DAEMON), mirror);
    await Promise.all(cluster.nodes.map((node) => managed.pacemaker.start(node, CONFIGURATION)));
    return managed;
  }

  get cluster(): Cluster {
    return this.rig.cluster;
  }

  /** Boots a machine that is off, with corosync and clusterd. */
  async switchOn(id: number): Promise<Machine> {
    const node = this.cluster.node(id);
    await node.heal();
    await declare(await node.boot(), this.mirror);
    await this.rig.startDaemon(id);
    return node.machine;
  }

  /** Boots the machines that are off, and waits until Pacemaker has the mirror up on all. */
  async whole(): Promise<void> {
    for (const node of this.cluster.nodes.filter(({ running }) => !running)) {
      await this.switchOn(node.id);
      await this.pacemaker.start(node, CONFIGURATION);
    }
    await this.rig.joined(NODES, this.mirror);
    await this.rig.settled([1], this.mirror);
  }

  /** Waits until Pacemaker says that the resource runs on these nodes, and on no other. */
  async runsOn(resource: string, ids: readonly number[]): Promise<void> {
    const machine = this.rig.machine(ids[0] as number);
    const places = async () => {
      const { stdout } = await machine.run(`crm_resource --wait && crm_resource -r ${resource} --locate -Q`);
      return stdout.trim().split('\n').sort();
    };
    await expect.poll(places, WAIT).toEqual(ids.map((id) => `n${id}`));
  }

  /** Calls the resource agent as Pacemaker does. Returns its code and its reason: `190 m: no quorum`. */
  async agent(id: number, action: string, parameters: Readonly<Record<string, string>>): Promise<string> {
    const env = Object.fromEntries(
      Object.entries(parameters).map(([key, value]) => [`OCF_RESKEY_${key}`, value]),
    );
    const { code, stderr } = await this.rig.machine(id).run(`${AGENT} ${action}`, { env, check: false });
    return `${code} ${stderr.replace('ocf-exit-reason:', '').trim()}`;
  }

  async close(): Promise<void> {
    this.pacemaker.close();
    await this.cluster.powerCut();
  }
}

/** The first leg of `m` lies under a `linear` device, so that {@link SharedMirror.hold} can delay writes. */
async function declare(machine: Machine, { uuid, disks }: SharedMirror): Promise<void> {
  await machine.run(`set -e
    dmsetup create m-leg0 --table '0 ${disks.leg0.sectors} linear ${machine.device('leg0')} 0'
    mkdir -p /etc/dmlog/mirrors.d
    cd /etc/dmlog
    echo 'deadLegs = "${machine.name === 'n3' ? 'leave' : 'hold'}"
      cluster.fencing = "pacemaker"' >clusterd.toml
    echo 'legs = ["/dev/mapper/m-leg0", "${machine.device('leg1')}"]
      log = "${machine.device('log')}"
      uuid = "${uuid}"
      regionSize = "${REGION_SECTORS}s"
      clustered = true' >mirrors.d/m.toml
    echo 'legs = ["${machine.device('solo0')}", "${machine.device('solo1')}"]
      log = "${machine.device('soloLog')}"
      atBoot = false' >mirrors.d/solo.toml`);
}
