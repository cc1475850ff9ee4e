import type { ChildProcess } from 'node:child_process';
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describeUnless } from '@dmlog/config/describe-unless';
import {
  buildProgram,
  type Cluster,
  clusterObstacle,
  type LabNode,
  type LineClient,
  startCluster,
} from '@dmlog/corosync-lab';
import { encodeRequestInto, RequestType as R } from '@dmlog/protocol';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { Run } from '../src/daemon-run.js';
import type { ForgedAnswer, ForgerMethods } from '../src/forger-program.js';

/**
 * The built clusterd as a process, on real corosync, asked over netlink: how it ends, what it says last, and
 * what others can do to it.
 */

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url));
const require = createRequire(import.meta.url);
const ANSWER_MS_MAX = 20_000;
/** An answer that must not come is waited for so long. */
const SILENCE_MS = 500;
const REGIONS = 64;
const CLUSTERED = {
  uuid: 'LVM-ends-clustered',
  luid: 1,
  text: `${REGIONS * 1024} clustered-core 1024 nosync`,
};
const LOCAL = { uuid: 'LVM-ends-local', luid: 2, text: `${REGIONS * 1024} core 1024 nosync` };

describeUnless(clusterObstacle())('clusterd as a process', () => {
  let cluster: Cluster;
  let node: LabNode;
  let forger: LineClient<ForgerMethods, never>;
  let runtime: string;
  let program: Awaited<ReturnType<typeof buildProgram>>;
  const runs: Run[] = [];
  const references: ChildProcess[] = [];

  beforeAll(async () => {
    program = await buildProgram(pathOf('../src/forger-program.ts'), pathOf('../.cache'));
    cluster = await startCluster({ nodes: 1, tokenMs: 1000 });
    node = cluster.node(1);
    forger = node.client<ForgerMethods, never>(program.path);
  }, 120_000);

  beforeEach(() => {
    runtime = mkdtempSync(join(existsSync('/dev/shm') ? '/dev/shm' : tmpdir(), 'dmlog-ends-'));
  });

  afterEach(async () => {
    for (const child of references.splice(0)) child.kill('SIGKILL');
    for (const { child, ended } of runs.splice(0)) {
      if (child.exitCode === null && child.signalCode === null) child.kill('SIGKILL');
      await ended;
    }
    if (node.pid === undefined) {
      node.start();
      await cluster.membership([1]);
    }
    rmSync(runtime, { recursive: true, force: true });
  });

  afterAll(async () => {
    await forger?.kill();
    await cluster?.destroy();
    program?.remove();
  });

  function start(name = 'clusterd', environment: NodeJS.ProcessEnv = {}): Run {
    const run = new Run(node, runtime, name, environment);
    runs.push(run);
    return run;
  }

  async function serving(environment: NodeJS.ProcessEnv = {}): Promise<Run> {
    const run = start('clusterd', environment);
    await run.until(/^serving dirty logs/);
    return run;
  }

  /** Opens the connector group as the reference daemon does, under its name. Resolves when it is open. */
  async function pretendReference(): Promise<void> {
    // A process is called by the last part of the path that it was executed by.
    const file = join(runtime, 'cmirrord');
    symlinkSync(process.execPath, file);
    const addon = join(
      dirname(require.resolve('@dmlog/connector/package.json')),
      `prebuilds/linux-${process.arch}/dmlog_connector.node`,
    );
    const script = `require(${JSON.stringify(addon)}).open(new ArrayBuffer(32768), new ArrayBuffer(480), 7, 65536, false, 0, () => {}, () => {});
      console.log('open'); setInterval(() => {}, 1e6);`;
    const child = node.spawn(file, ['-e', script], { stdio: ['ignore', 'pipe', 'inherit'] });
    references.push(child);
    await new Promise<void>((resolve, reject) => {
      child.stdout!.once('data', () => resolve());
      child.once('exit', () => reject(new Error('the reference daemon ended')));
    });
  }

  async function ask(
    run: Run,
    { uuid, luid }: { uuid: string; luid: number },
    type: R,
    data: readonly number[] | string = [],
    ms = ANSWER_MS_MAX,
  ): Promise<ForgedAnswer> {
    const port = (await run.until(/^answering the kernel/))['port'] as number;
    return forger.request('ask', { port, type, uuid, luid, data, ms });
  }

  async function open(run: Run, log: typeof LOCAL): Promise<void> {
    expect(await ask(run, log, R.CTR, log.text)).toMatchObject({ errno: 0 });
    expect(await ask(run, log, R.RESUME)).toMatchObject({ errno: 0 });
  }

  const writes = async (run: Run, log: typeof LOCAL, region: number) => {
    expect(await ask(run, log, R.MARK_REGION, [region])).toMatchObject({ errno: 0 });
    expect(await ask(run, log, R.FLUSH)).toMatchObject({ errno: 0 });
  };

  it('says which logs wait when it is stopped, also without corosync, and finds them again', async () => {
    const first = await serving();
    await open(first, LOCAL);
    await open(first, CLUSTERED);
    await writes(first, CLUSTERED, 3);
    const uuids = [CLUSTERED.uuid, LOCAL.uuid];
    const stopped = await first.end('SIGTERM');
    expect(stopped.status).toBe(0);
    expect(stopped.last?.['msg']).toMatch(
      /^stopped: writes to these mirrors now wait .* it will find their logs as they are/,
    );
    expect([stopped.last?.['waiting']].flat().sort()).toEqual(uuids);

    const second = await serving();
    await second.until(/^this node takes part in the log/);
    expect(await ask(second, CLUSTERED, R.IS_CLEAN, [3])).toMatchObject({ values: [0] });
    await node.kill();
    const out = await second.until(/^this node is out of the log's group, and writes to the mirror may wait/);
    expect(out).toMatchObject({ uuid: CLUSTERED.uuid, level: 'error' });
    // Local logs are served; a clustered one waits, without an error.
    await writes(second, LOCAL, 5);
    expect(await ask(second, CLUSTERED, R.MARK_REGION, [7], SILENCE_MS)).toBeNull();
    const without = await second.end('SIGTERM');
    expect(without.status).toBe(0);
    expect([without.last?.['waiting']].flat().sort()).toEqual(uuids);

    // Killed: it says nothing. The next one does, and goes on when corosync is back.
    const third = await serving();
    await third.until(
      /^NO CLUSTER: only logs of this machine are served until there is one.*corosync is not running/,
    );
    await third.until(/^this node is out of the log's group/);
    const lines = third.lines.length;
    expect((await third.end('SIGKILL')).status).toBe('SIGKILL');
    expect(third.lines.slice(lines).filter(({ msg }) => /stop|wait/.test(String(msg)))).toEqual([]);
    const fourth = await serving();
    for (const uuid of uuids)
      expect(fourth.lines).toContainEqual(
        expect.objectContaining({ uuid, msg: expect.stringMatching(/^log found again as it was/) }),
      );
    node.start();
    await cluster.membership([1]);
    await fourth.until(/^this node takes part in the log/);
    await writes(fourth, CLUSTERED, 9);
    expect(await ask(fourth, CLUSTERED, R.GET_SYNC_COUNT)).toMatchObject({ values: [REGIONS] });
    expect(await ask(fourth, CLUSTERED, R.IS_CLEAN, [3])).toMatchObject({ values: [0] });
  }, 180_000);

  it('is refused beside another daemon, and singled is, with a status and a line; the first notices nothing', async () => {
    const first = await serving();
    await open(first, CLUSTERED);
    for (const name of ['clusterd', 'singled']) {
      const other = start(name);
      expect([name, await other.ended]).toEqual([name, 75]);
      expect(other.lines.at(-1)).toMatchObject({
        exitCode: 75,
        msg: expect.stringMatching(
          /^cannot go on: clusterd \(process [0-9]+\) serves dirty logs on this host already/,
        ),
      });
    }
    await writes(first, CLUSTERED, 1);
  }, 120_000);

  it('is refused beside the reference daemon', async () => {
    await pretendReference();
    const refused = start();
    expect(await refused.ended).toBe(75);
    expect(refused.lines.at(-1)).toMatchObject({
      exitCode: 75,
      msg: expect.stringMatching(
        /^cannot go on: cmirrord \(process [0-9]+\) serves dirty logs on this host already/,
      ),
    });
  }, 120_000);

  it.each([
    ['libcpg', { COROSYNC_CPG_LIBRARY: '/nonexistent/libcpg.so.4' }],
    ['libquorum', { COROSYNC_QUORUM_LIBRARY: '/nonexistent/libquorum.so.5' }],
  ])(
    'without %s serves local logs, refuses clustered ones, and says what is missing',
    async (library, environment) => {
      const run = await serving(environment);
      const line = await run.until(/^NO CLUSTER/);
      expect(line['msg']).toContain(library);
      await open(run, LOCAL);
      await writes(run, LOCAL, 2);
      // ECONNREFUSED: what dmsetup says then.
      expect(await ask(run, CLUSTERED, R.CTR, CLUSTERED.text)).toMatchObject({ errno: 111 });
      const { status, last } = await run.end('SIGTERM');
      expect([status, last?.['waiting']]).toEqual([0, [LOCAL.uuid]]);
    },
    120_000,
  );

  it('ends with a status of its own, and says what waits, when it meets a bug', async () => {
    const bug = join(runtime, 'bug.cjs');
    writeFileSync(bug, "process.on('SIGUSR2', () => setImmediate(() => { throw new Error('planted'); }));");
    const run = await serving({ NODE_OPTIONS: `--require=${bug}` });
    await open(run, CLUSTERED);
    const { status, last } = await run.end('SIGUSR2');
    expect(run.said(/^a bug of this daemon: it ends/)).toMatchObject({
      level: 'fatal',
      err: { message: 'planted' },
    });
    expect([status, last?.['waiting']]).toEqual([70, [CLUSTERED.uuid]]);
  }, 120_000);

  it('ends with a status that says "try again" where it cannot reach the kernel', async () => {
    const run = start('clusterd', { NODE_OPTIONS: '--no-addons' });
    expect(await run.ended).toBe(69);
    expect(run.lines.at(-1)).toMatchObject({
      exitCode: 69,
      msg: expect.stringMatching(/^cannot go on: no addon for .*; the npm package netlink does not load/),
    });
  }, 120_000);

  it('cannot be stopped, read, misled or slowed down by a local user, nor can the corosync below it', async () => {
    const run = await serving();
    await open(run, CLUSTERED);
    await writes(run, CLUSTERED, 1);
    const port = (await run.until(/^answering the kernel/))['port'] as number;
    const before = await run.status();
    const lock = join(
      '/run/dmlog',
      readdirSync('/run/dmlog').find((name) => name.endsWith('.lock')) as string,
    );
    const frame = new Uint8Array(1024);
    const luid = { low: CLUSTERED.luid, high: 0 };
    const end = encodeRequestInto(frame, 0, {
      type: R.SET_REGION_SYNC,
      version: 3,
      seq: 1,
      luid,
      uuid: CLUSTERED.uuid,
      data: new Uint8Array(16),
    });
    const target = {
      port,
      pid: before.pid,
      directory: runtime,
      socket: run.socket,
      lock,
      frame: Buffer.from(frame.subarray(0, end)).toString('hex'),
    };
    const outcomesOf = (script: string, ...args: string[]) =>
      new Promise<Record<string, string>>((resolve, reject) => {
        const child = node.spawn(process.execPath, [script, ...args], {
          stdio: ['ignore', 'pipe', 'inherit'],
        });
        let text = '';
        child.stdout!.setEncoding('utf8').on('data', (chunk: string) => {
          text += chunk;
        });
        child.once('close', (code) => {
          if (code === 0) resolve(JSON.parse(text));
          else reject(new Error(`${script} ended with ${code}`));
        });
      });
    const attacks = Promise.all([
      outcomesOf(pathOf('../../../packages/daemon/test/attacker.mjs'), JSON.stringify(target)),
      outcomesOf(pathOf('cluster-attacker.mjs'), 'dmlog'),
    ]);
    attacks.catch(() => {}); // told below
    // Meanwhile it serves.
    for (let region = 2; region < 12; region++) await writes(run, CLUSTERED, region);
    const [outcomes, onCorosync] = await attacks;
    expect(Object.keys(outcomes).length).toBe(18);
    expect(Object.entries(outcomes).filter(([, outcome]) => !/^(EPERM|EACCES)$/.test(outcome))).toEqual([]);
    expect(onCorosync).toEqual({
      'join the group': 'ERR_CPG_ACCESS',
      'there are rings of corosync': 'true',
      'write to the rings': 'EACCES',
    });
    // Nobody else may look at what outlives it.
    const files = readdirSync(runtime, { recursive: true, encoding: 'utf8' });
    expect(files.length).toBeGreaterThan(3);
    expect(files.filter((file) => (statSync(join(runtime, file)).mode & 0o077) !== 0)).toEqual([]);
    await writes(run, CLUSTERED, 20);
    const after = await run.status();
    expect(after.pid).toBe(before.pid);
    expect(after.logs[0]).toMatchObject({ inSyncCount: REGIONS, cluster: { members: [{ nodeId: 1 }] } });
    expect(after.transport['malformed']).toBe(0);
  }, 120_000);
});
