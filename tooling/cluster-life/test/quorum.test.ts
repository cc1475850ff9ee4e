import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describeUnless } from '@dmlog/config/describe-unless';
import {
  buildProgram,
  type Cluster,
  clusterObstacle,
  type LineClient,
  startCluster,
  waitUntil,
} from '@dmlog/corosync-lab';
import { RequestType as R } from '@dmlog/protocol';
import { afterEach, beforeAll, expect, it } from 'vitest';
import { Run } from '../src/daemon-run.js';
import type { ForgedAnswer, ForgerMethods } from '../src/forger-program.js';

/** The built clusterd on a real corosync that has no quorum, or is gone without a word. */

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const ANSWER_MS_MAX = 20_000;
const WAIT_MS_MAX = 20_000;
const MIRROR = { uuid: 'LVM-quorum', luid: 1, text: '65536 clustered-core 1024 nosync' };

describeUnless(clusterObstacle())('clusterd', () => {
  let program: Awaited<ReturnType<typeof buildProgram>>;
  const ends: (() => unknown)[] = [];

  beforeAll(async () => {
    program = await buildProgram(pathOf('../src/forger-program.ts'), pathOf('../.cache'));
    return () => program.remove();
  }, 60_000);

  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end();
  });

  /** clusterd on node 1, and what its kernel asks. */
  async function serve(cluster: Cluster) {
    const node = cluster.node(1);
    const forger: LineClient<ForgerMethods, never> = node.client<ForgerMethods, never>(program.path);
    ends.push(() => forger.kill());
    const runtime = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'dmlog-quorum-'));
    ends.push(() => rmSync(runtime, { recursive: true, force: true }));
    const run = new Run(node, runtime, 'clusterd');
    ends.push(async () => {
      run.child.kill('SIGKILL');
      await run.ended;
    });
    await run.until(/^serving dirty logs/);
    const port = (await run.until(/^answering the kernel/))['port'] as number;
    const ask = (type: R, data = '', of: Partial<typeof MIRROR> = {}): Promise<ForgedAnswer> => {
      const { uuid, luid } = { ...MIRROR, ...of };
      return forger.request('ask', { port, type, uuid, luid, data, ms: ANSWER_MS_MAX });
    };
    return { run, ask };
  }

  async function start(options: Parameters<typeof startCluster>[0]): Promise<Cluster> {
    const cluster = await startCluster(options);
    ends.push(() => cluster.destroy());
    return cluster;
  }

  it('refuses a new mirror without quorum, and says the way out, which works', async () => {
    const cluster = await start({ nodes: 2, twoNode: true });
    // The power was gone, and one node stays off.
    await Promise.all([cluster.kill(1), cluster.kill(2)]);
    await cluster.start(1);
    await cluster.membership([1]);
    const { run, ask } = await serve(cluster);
    expect(await ask(R.CTR, MIRROR.text)).toMatchObject({ errno: 111 });
    // The line comes by another way than the reply, and may come later.
    const refusal = () => run.lines.find((line) => JSON.stringify(line).includes('has no quorum'));
    await waitUntil('the refusal is logged', () => refusal() !== undefined, WAIT_MS_MAX);
    const [, command, ...args] = /(corosync-quorumtool) (-e) ([0-9]+)/.exec(JSON.stringify(refusal())) ?? [];
    expect(command).toBe('corosync-quorumtool');
    expect(await cluster.node(1).exec(command as string, args)).toMatchObject({ code: 0 });
    expect(await ask(R.CTR, MIRROR.text)).toMatchObject({ errno: 0 });
    expect(await ask(R.RESUME)).toMatchObject({ errno: 0 });
  }, 120_000);

  it('makes another table for a mirror that is there, also without quorum', async () => {
    const cluster = await start({ nodes: 3 });
    const { run, ask } = await serve(cluster);
    expect(await ask(R.CTR, MIRROR.text)).toMatchObject({ errno: 0 });
    expect(await ask(R.RESUME)).toMatchObject({ errno: 0 });
    await Promise.all([cluster.kill(2), cluster.kill(3)]);
    await waitUntil('quorum is lost', () => run.lines.some((line) => line['quorate'] === false), WAIT_MS_MAX);
    expect(await ask(R.CTR, MIRROR.text, { luid: 2 })).toMatchObject({ errno: 0 });
    expect(await ask(R.CTR, MIRROR.text, { uuid: 'LVM-another' })).toMatchObject({ errno: 111 });
  }, 120_000);

  it.each(['shm', 'socket'] as const)(
    'notices the end of a corosync that it talks to by %s, with nothing to send',
    async (ipc) => {
      const cluster = await start({ nodes: 1, ipc });
      const { run, ask } = await serve(cluster);
      expect(await ask(R.CTR, MIRROR.text)).toMatchObject({ errno: 0 });
      expect(await ask(R.RESUME)).toMatchObject({ errno: 0 });
      await cluster.kill(1);
      await run.until(/^this node is out of the log's group/);
      await cluster.restart(1);
      await waitUntil(
        'it takes part again',
        () => run.lines.filter(({ msg }) => msg === 'this node takes part in the log').length === 2,
        WAIT_MS_MAX,
      );
    },
    120_000,
  );
});
