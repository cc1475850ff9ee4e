/** Debian's dlm_controld and gfs2 on a cluster of two machines. */

import { shellQuote } from './channel.js';
import { type Cluster, type ClusterNode, PATIENT_TOKEN_MS } from './cluster.js';
import { CLUSTER_NAME } from './corosync.js';
import { ensureGfs2Packages } from './system-packages.js';

/** For `bootCluster`. Only User-Mode Linux has these modules in the lab. dlm survives no false death. */
export const GFS2_MACHINES = {
  machines: 2,
  processors: 1,
  modules: ['gfs2'],
  tokenMs: PATIENT_TOKEN_MS,
} as const;

/** A fence agent in each machine. It succeeds once {@link killAndFence} has switched the other one off. */
export const FENCE_COMMAND = '/usr/sbin/fence_other';
const OTHER_IS_OFF = '/run/other-is-off';
const START_TIMEOUT_MS = 240_000;

/** Without startup fencing, as one node's dlm_controld may start long after the other's. */
const DLM_CONF = `protocol=tcp
enable_startup_fencing=0
fence_all ${FENCE_COMMAND}
`;

/**
 * Returns when dlm_controld has quorum on all nodes. The machines get mkfs.gfs2, fsck.gfs2 and mdadm, too.
 */
export async function startDlm(cluster: Cluster): Promise<void> {
  const packages = await ensureGfs2Packages();
  const start = async ({ machine }: ClusterNode): Promise<void> => {
    // libdlm looks for its devices in /dev/misc, where udev would link them.
    await machine.run(
      `set -e
      cp -rsf ${shellQuote(packages)}/usr/* /usr
      ln -s . /dev/misc
      mount -t configfs none /sys/kernel/config
      printf '#!/bin/sh\\nuntil [ -e ${OTHER_IS_OFF} ]; do sleep 0.2; done\\n' >${FENCE_COMMAND}
      chmod +x ${FENCE_COMMAND}
      mkdir -p /etc/dlm; cat >/etc/dlm/dlm.conf`,
      { input: DLM_CONF },
    );
    const daemon = await machine.start('dlm_controld --foreground --daemon_debug');
    await daemon.waitFor('cluster quorum 1', START_TIMEOUT_MS);
  };
  await Promise.all(cluster.nodes.map(start));
}

/**
 * A file system with a journal for each node. `name` is unique in the cluster.
 *
 * While a journal is nearly full, `gfs2_logd` loops without yielding. That freezes a machine with one processor
 * and no preemption. So a test that changes much metadata needs more than the smallest journal.
 */
export async function makeGfs2(
  cluster: Cluster,
  device: string,
  name: string,
  journalMiB = 8,
): Promise<void> {
  const options = `-p lock_dlm -t ${CLUSTER_NAME}:${name} -j ${cluster.nodes.length} -J ${journalMiB} -r 32`;
  await cluster.node(1).machine.run(`mkfs.gfs2 -q -O -K ${options} ${device}`);
}

export async function mountGfs2(cluster: Cluster, device: string, directory: string): Promise<void> {
  for (const { machine } of cluster.nodes)
    await machine.run(`mkdir -p ${directory} && mount -t gfs2 -o noatime ${device} ${directory}`);
}

/** Cuts a node's power, and only then lets {@link FENCE_COMMAND} succeed on the other one. */
export async function killAndFence(cluster: Cluster, id: number): Promise<void> {
  await cluster.node(id).kill();
  for (const { machine } of cluster.nodes.filter(({ running }) => running))
    await machine.run(`: >${OTHER_IS_OFF}`);
}
