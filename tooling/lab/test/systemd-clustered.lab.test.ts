/** @module-tag long */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { startClusterd } from '../src/clusterd.js';
import { type CorosyncNode, corosyncConf, startCorosync } from '../src/corosync.js';
import { fioLoop, fioResult } from '../src/fio.js';
import { guestProgram } from '../src/guest-program.js';
import { disk, legsEqual, type Machine, Network } from '../src/index.js';
import { runDirectory } from '../src/run-directory.js';
import { type ClusterTools, ensureClusterTools } from '../src/tools.js';
import { BLOCK_BYTES, Writer } from './block-writer.js';
import { ended, SharedMirror, timed, WAIT } from './cluster-rig.js';
import { useLab } from './support.js';
import { corosyncUnit, SystemdMachine, sumOnLeg, UNITS } from './systemd-machine.js';

/**
 * clusterd and corosync as services of a real systemd, with the units and drop-ins as they are shipped and
 * Debian's own corosync.service.
 */
const lab = useLab();

/** 2: another machine has the mirror live and writes it, all the time. */
const NODES = Number(process.env['DMLOG_SYSTEMD_NODES'] ?? 1);
const REGION_SECTORS = 128;
const REGIONS = 128;
/** The file system's part of the mirror; the other machine writes behind it. */
const FILE_SYSTEM_MIB = 6;
const DROP_INS = ['corosync.service.d/dmlog.conf', 'network-online.target.d/dmlog.conf'];
const LAST_WORDS = 'system-shutdown/dmlog-corosync';

/**
 * corosync.service as Debian has it, also where the package is not installed, and with its last words on the
 * console.
 */
async function corosyncUnits({ root, libraryPath }: ClusterTools): Promise<Record<string, string>> {
  const debug = 'StandardError=append:/dev/console\n';
  if (root === '/') return { 'corosync.service.d/lab.conf': `[Service]\n${debug}` };
  return {
    'corosync.service': await corosyncUnit(),
    'corosync.service.d/lab.conf': `[Service]\n${debug}Environment=LD_LIBRARY_PATH=${libraryPath.join(':')}\nExecStart=\nExecStart=@${root}/usr/sbin/corosync @corosync -f\n`,
  };
}

describe(`under a real systemd, with corosync, on ${NODES} of ${NODES} nodes`, () => {
  it('clusterd is restarted and reloaded under writes, and both answer until the last unmount of a shutdown', async () => {
    const shared = (size: string) => disk(size, { shared: true });
    const disks = { leg0: shared('8M'), leg1: shared('8M'), log: shared('64K') };
    // The legs are equal: whatever were recovered would be recovered because of a restart.
    const shape = { regionSectors: REGION_SECTORS, regions: REGIONS, nosync: true };
    const mirror = new SharedMirror({ name: 'm', disks, ...shape });
    const tools = await ensureClusterTools();
    const libraries = tools.libraryPath.join(':');
    const env: Record<string, string> = libraries === '' ? {} : { LD_LIBRARY_PATH: libraries };
    const network = lab().network();
    const nodes: CorosyncNode[] = Array.from({ length: NODES }, (_, index) => ({
      id: index + 1,
      name: `n${index + 1}`,
      address: Network.addressOf(index + 1),
    }));
    const boot = async ({ id, name }: CorosyncNode) =>
      lab().boot({ name, disks, memoryMiB: 384, env, path: tools.path, network: await network.place(id) });
    const [machine, other] = (await Promise.all(nodes.map(boot))) as [Machine, Machine | undefined];

    const conf = corosyncConf({ nodes, tokenMs: 15_000, twoNode: NODES === 2 });
    await machine.run('mkdir -p /etc/corosync /var/lib/corosync && cat > /etc/corosync/corosync.conf', {
      input: conf,
    });
    // Nothing of what this machine waits for before it takes itself for online; as if its network were there
    // at once.
    await machine.run('rm -rf /etc/systemd/system/network-online.target.wants');
    const hooks = '/lib/systemd/system-shutdown';
    await machine.run(`mkdir -p ${hooks} && cat > ${hooks}/dmlog && chmod 755 ${hooks}/dmlog`, {
      input: readFileSync(join(UNITS, LAST_WORDS)),
    });
    const systemd = await SystemdMachine.start(machine, {
      wants: ['corosync.service', 'clusterd.service'],
      service: libraries === '' ? '' : `Environment=LD_LIBRARY_PATH=${libraries}\n`,
      more: {
        ...(await corosyncUnits(tools)),
        'bare.target': '[Unit]\nDefaultDependencies=no\nAllowIsolate=yes\n',
        ...Object.fromEntries(DROP_INS.map((name) => [name, readFileSync(join(UNITS, name), 'utf8')])),
      },
    });
    const far = async () => {
      if (other === undefined) return undefined;
      await startCorosync(other, conf, runDirectory().path);
      return startClusterd(other);
    };
    const neighbour = await far();
    await systemd.isActive('clusterd');
    await systemd.isActive('corosync');
    await systemd.doctorIsContent('clusterd');

    const all = [machine, ...(other === undefined ? [] : [other])];
    // As a unit does that makes such a mirror at boot: without quorum it is refused.
    for (const each of all) await each.run('until corosync-quorumtool -s >/dev/null; do sleep 0.1; done');
    for (const each of all) await mirror.create(each);
    for (const each of all) await each.waitInSync('m');
    const own = { first: (FILE_SYSTEM_MIB << 20) / BLOCK_BYTES, step: 1, count: 256 };
    const writer =
      other &&
      (await Writer.start(other, await guestProgram('block-writer'), {
        mirror: 'm',
        device: mirror.device,
        nodeId: 2,
        first: 1,
        share: own,
        writes: 0,
      }));

    // Verified writes to a file, direct ones, while the daemon is succeeded by another process, and is
    // stopped and started.
    await machine.run(
      `mkfs.ext4 -q -b 4096 /dev/mapper/m ${FILE_SYSTEM_MIB}M && mkdir -p /late && mount -t ext4 /dev/mapper/m /late`,
    );
    const job = { device: '/late/fio', pattern: 'randwrite', size: 1 << 20, ioBytes: 256 << 10 } as const;
    const fio = await machine.start(`sh -c '${fioLoop('m', { ...job, depth: 4, verify: true })}'`);
    const passes = () => fio.output().split('passed').length - 1;
    const passesMore = async () => {
      const goal = passes() + 1;
      await expect.poll(() => passes() >= goal || !fio.running, { timeout: 240_000 }).toBe(true);
      expect(passes(), fio.output()).toBeGreaterThanOrEqual(goal);
    };
    await passesMore();
    let main = await systemd.shown('MainPID', 'clusterd');
    for (const verb of ['restart', 'reload']) {
      await systemd.systemctl(`${verb} clusterd`);
      main = await systemd.anotherProcess('clusterd', main);
      await passesMore();
    }
    await machine.run('touch /run/tmp/enough');
    await ended(fio);
    expect(fioResult(fio.output()).error).toBe(0);
    expect(systemd.said('stopped: writes to these mirrors now wait', 'clusterd').length).toBe(1);
    expect(systemd.said('the new daemon has taken over', 'clusterd').length).toBe(1);
    expect(systemd.said('log found again as it was', 'clusterd').length).toBe(2);
    expect(await systemd.shown('NRestarts', 'clusterd')).toBe('0');
    expect(await machine.dmStatus('m')).toMatchObject({ inSyncCount: REGIONS, legHealth: 'AA' });
    // Once what the file system has under way is on both legs.
    await expect.poll(() => mirror.recovered(machine), WAIT).toBe(0);
    expect(await machine.dmesg()).not.toMatch(/Userspace log server not found|I\/O error/);

    // As a change to the rescue mode: whatever this target does not want is stopped.
    await systemd.systemctl('isolate bare.target');
    expect(await systemd.shown('MainPID', 'clusterd')).toBe(main);
    expect(await systemd.shown('ActiveState', 'corosync')).toBe('active');

    const sum = await systemd.writeUntilTheEnd();
    const before = neighbour && (await neighbour.status()).logs[0]?.cluster;
    const console = await timed('from the order to power off until it is off', systemd.powerOff());
    const unmounted = console.indexOf('EXT4-fs (dm-0): unmounting filesystem');
    // Corosync was there until then, and took leave after it.
    expect(console.indexOf('Node was shut down by a signal')).toBeGreaterThan(unmounted);
    if (other !== undefined && writer !== undefined && neighbour !== undefined) {
      await writer.more(8);
      await writer.end();
      const { logs } = await neighbour.status();
      expect(before?.members.map(({ nodeId }) => nodeId)).toEqual([1, 2]);
      expect(logs[0]?.cluster).toMatchObject({ needReload: [], staleCount: 0, quorate: true });
      expect(logs[0]?.cluster?.members.map(({ nodeId }) => nodeId)).toEqual([2]);
      expect(await mirror.recovered(other)).toBe(0);
      globalThis.console.log(`slowest write of the other node ${writer.slowestMs} ms`);
      await other.dmRemove('m');
      await other.halt();
    }
    expect(legsEqual(disks.leg0, disks.leg1)).toBe(true);
    expect(mirror.dirtyOnImage()).toEqual([]);

    const next = await lab().boot({ disks });
    expect(await sumOnLeg(next, next.device('leg0'))).toBe(sum);
    await next.halt();
  }, 1_200_000);
});
