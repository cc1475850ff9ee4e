/** Random commands of an operator, beside legs that die unnoticed and come back, under verified writes. Some commands are killed, or lose their daemon. */

import { sleep } from '@dmlog/base';
import type { LegStatus } from '@dmlog/control';
import { expect, onTestFailed } from 'vitest';
import { disk } from '../src/index.js';
import { interleaved, lostWrites, type Writer } from './block-writer.js';
import { dmlogctlKilledAfter } from './direct-rig.js';
import { DMLOGCTL, type Rig, SLOW } from './legs-rig.js';
import { between, seededRandom } from './seeded.js';

const SEED = Number(process.env['DMLOG_COMMANDS_SEED'] ?? 1);
const ROUNDS = Number(process.env['DMLOG_COMMANDS'] ?? 3);
export const TIMEOUT_MS = ROUNDS * 600_000;
const STEPS = 14;
const BLOCKS = 1024;

const LEGS = ['a', 'b', 'c', 'd'] as const;
type Leg = (typeof LEGS)[number];
export const PLUGGED = [...LEGS, 'log'] as const;
const DECLARATION = '/etc/dmlog/mirrors.d/m.toml';
/** Done, a finding, a refusal, a failing device, or not done in time. */
const CODES = [0, 1, 64, 71, 75];

const path = (name: string): string => `/dev/mapper/${name}`;

export function newDisks(shared: boolean) {
  const of = (size: string) => disk(size, { shared });
  return { a: of('16M'), b: of('16M'), c: of('16M'), d: of('16M'), copy: of('4M'), log: of('1M') };
}

type Kind = 'labelled' | 'disk' | 'core';

export class CommandRounds {
  readonly #nodes: readonly [Rig, ...Rig[]];
  readonly #random = seededRandom(SEED);
  readonly #story: string[] = [];
  readonly #writers: Writer[] = [];
  readonly #dead = new Set<Leg>();
  #running: Writer[] = [];

  constructor(nodes: readonly [Rig, ...Rig[]]) {
    this.#nodes = nodes;
    onTestFailed(() => console.log(`seed ${SEED}:\n${this.#story.slice(-3 * STEPS).join('\n')}`));
  }

  async play(kind: Kind): Promise<void> {
    await this.#create(kind);
    for (let round = 0; round < ROUNDS; round++) {
      for (let step = 0; step < STEPS; step++) await this.#step(this.#pick(this.#nodes));
      await this.#repair();
      await this.#restartMirror();
    }
  }

  async #restartMirror(): Promise<void> {
    await this.#stopWrites();
    this.#story.push('down and up');
    for (const node of this.#nodes) await node.ctl('down m');
    for (const node of this.#nodes) await node.ctl('up m --wait 1');
    for (const node of this.#nodes) expect(lostWrites(await node.readBack(), this.#writers)).toEqual([]);
  }

  async #create(kind: Kind): Promise<void> {
    const [first, ...others] = this.#nodes;
    const isClustered = others.length > 0;
    await first.machine.run('mkdir -p /etc/dmlog/mirrors.d; echo one >/etc/machine-id');
    if (kind === 'labelled') {
      const cluster = isClustered ? `--clustered --witness ${path('log')}` : '';
      await first.ctl(`create m ${path('a')} ${path('b')} --size 4M ${cluster}`);
      for (const node of others) await node.ctl('import m');
      return;
    }
    const log = kind === 'disk' ? `log = "${path('log')}"\n` : '';
    for (const node of this.#nodes) {
      await node.declare(
        `legs = ["${path('a')}", "${path('b')}"]\n${log}size = "4M"\nclustered = ${isClustered}\n`,
      );
      await node.ctl('up m');
    }
  }

  #pick<Item>(all: readonly Item[]): Item {
    return all[between(this.#random, 0, all.length)] as Item;
  }

  async #step(node: Rig): Promise<void> {
    const legs = await legsOf(node);
    const isMember = (leg: Leg): boolean => legs.some(({ name }) => name === leg);
    const member = this.#pick(LEGS.filter(isMember));
    const other = this.#pick(LEGS.filter((leg) => leg !== member));
    const wait = this.#pick(['--no-wait', '--timeout 60', '--timeout 60']);
    await this.#pick([
      () => this.#kill(member, legs),
      () => this.#kill(member, legs),
      () => this.#heal(this.#pick(LEGS)),
      () => (this.#running.length > 0 ? this.#stopWrites() : this.#startWrites()),
      () => this.#change(node, `add m ${path(other)} --force ${wait}`, { added: other }),
      () => this.#change(node, `remove m ${path(member)}`, { removed: member }),
      () =>
        this.#change(node, `replace m ${path(member)} ${path(other)} --force ${wait}`, {
          added: other,
          removed: member,
        }),
      () =>
        this.#run(
          node,
          this.#pick(['refresh m', 'recover m --timeout 60', 'scrub m', `scrub m --repair ${path(member)}`]),
        ),
    ])();
  }

  /** Another complete leg stays alive. */
  async #kill(leg: Leg, legs: readonly LegStatus[]): Promise<void> {
    const isSound = ({ name, state }: LegStatus) =>
      state === 'complete' && name !== leg && !this.#dead.has(name as Leg);
    if (!legs.some(isSound)) return;
    const fault = this.#pick(['fail', 'failWrites'] as const);
    this.#story.push(`${fault} ${leg}`);
    this.#dead.add(leg);
    await Promise.all(this.#nodes.map((node) => node[fault](leg)));
  }

  async #heal(leg: Leg): Promise<void> {
    if (!this.#dead.delete(leg)) return;
    this.#story.push(`heal ${leg}`);
    await Promise.all(this.#nodes.map((node) => node.heal(leg)));
  }

  async #startWrites(): Promise<void> {
    this.#story.push('writes begin');
    for (const [at, node] of this.#nodes.entries())
      this.#running.push(
        await node.writeShare(this.#writers, interleaved(BLOCKS, this.#nodes.length, at + 1), at + 1),
      );
  }

  async #stopWrites(): Promise<void> {
    this.#story.push('writes end');
    await Promise.all(this.#running.map((writer) => writer.end()));
    this.#running = [];
  }

  /** Half of the commands have a first attempt, which ends early. */
  #interrupt(node: Rig, command: string): Promise<void> | undefined {
    return this.#pick([
      () => undefined,
      () => undefined,
      () => this.#killCommand(node, command),
      () => this.#killDaemon(node, command),
    ])();
  }

  async #killCommand({ machine }: Rig, command: string): Promise<void> {
    const count = between(this.#random, 1, 4);
    const options = { check: false, timeoutMs: SLOW.timeout };
    const { code } = await machine.run(`${dmlogctlKilledAfter(count)} ${command} || exit`, options);
    this.#story.push(`${machine.name}: killed after ${count} changes: ${command}: ${code}`);
    if (code !== 137 || this.#dead.size > 0 || this.#pick([true, false])) return;
    if (this.#running.length === 0) await this.#startWrites();
    await Promise.all(this.#running.map((writer) => writer.more(50)));
    await this.#restartMirror();
  }

  async #killDaemon(node: Rig, command: string): Promise<void> {
    const [victim, afterMs] = [this.#pick(this.#nodes), between(this.#random, 300, 2500)];
    const losesState = this.#pick([true, false, false]);
    const ended = node.machine.run(`${DMLOGCTL} ${command}`, { check: false, timeoutMs: SLOW.timeout });
    await sleep(afterMs);
    await victim.restartDaemon({ losesState });
    const { code, stdout, stderr } = await ended;
    const fault = `${victim.machine.name} loses its daemon${losesState ? ' and state' : ''} after ${afterMs} ms`;
    this.#story.push(`${node.machine.name}: ${fault}: ${command}: ${code} ${stdout}${stderr}`.trim());
    expect([...CODES, 69]).toContain(code);
    await legsOf(victim);
  }

  /** True: the command has succeeded. It must end, and not for lack of time. */
  async #run(node: Rig, command: string): Promise<boolean> {
    await this.#interrupt(node, command);
    const { machine } = node;
    const options = { check: false, timeoutMs: SLOW.timeout };
    const { code, stdout, stderr } = await machine.run(`${DMLOGCTL} ${command}`, options);
    this.#story.push(`${machine.name}: ${command}: ${code} ${stdout}${stderr}`.trim());
    expect(CODES).toContain(code);
    expect(stderr).not.toMatch(/after 60 s/);
    return code === 0;
  }

  async #change(
    node: Rig,
    command: string,
    { added, removed }: { added?: Leg; removed?: Leg },
  ): Promise<void> {
    const before = (await legsOf(node)).map(({ name }) => name);
    const isDone = await this.#run(node, `leg ${command}`);
    const after = await legsOf(node);
    expect(after.filter(({ name }) => name !== added && !before.includes(name))).toEqual([]);
    if (isDone)
      expect(after.filter(({ name, state }) => name === removed && state !== 'missing')).toEqual([]);
    const { stdout: input } = await node.machine.run(`cat ${DECLARATION}`);
    for (const { machine } of this.#nodes) await machine.run(`cat >${DECLARATION}`, { input });
  }

  /** All disks work again, and the legs become equal. A leg that has failed often returns only on demand. */
  async #repair(): Promise<void> {
    const [first] = this.#nodes;
    for (const leg of LEGS) await this.#heal(leg);
    if (this.#running.length === 0) await this.#startWrites();
    await this.#stopWrites();
    for (const { name, state } of await legsOf(first))
      if (state === 'missing')
        await this.#change(first, `add m ${path(name)} --force`, { added: name as Leg });
    await first.ctl('wait m --timeout 60');
    await first.ctl('scrub m --restart --rate max');
  }
}

/** Waits for the end of a reload. */
async function legsOf({ singled }: Rig): Promise<readonly LegStatus[]> {
  let legs: readonly LegStatus[] = [];
  const count = async (): Promise<number> => {
    const [log, ...others] = (await singled.status()).logs;
    legs = log?.state === 'live' && others.length === 0 ? ((log.legs ?? []) as readonly LegStatus[]) : [];
    return legs.length;
  };
  await expect.poll(count, { ...SLOW, interval: 200 }).toBeGreaterThan(0);
  return legs;
}
