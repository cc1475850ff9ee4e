/**
 * Mirrors in every state that a daemon stores, all on one disk. `record-release.ts` makes them with the
 * programs of a release, and the scenarios `stored-mirrors` open them with today's.
 */
import { PATIENT_TOKEN_MS } from '../src/cluster.js';
import { PACKAGE_DIRECTORY } from '../src/constants.js';
import { bootCluster, type Disk, disk, type Lab, type Machine } from '../src/index.js';

export type DaemonName = 'singled' | 'clusterd';

export const SLOT_BYTES = 1 << 20;
export const REGION_BYTES = 64 << 10;
/** Regions that were written last, while the mirror was in its state. */
export const WRITTEN = { first: 2, count: 12 };

/**
 * - `whole`: both legs are complete, and the written regions are still dirty.
 * - `degraded`: the first leg died before the writes.
 * - `returning`: that leg is back, and is being copied.
 * - `growing`: a third leg is being copied.
 * - `nolog`: the log device died before the writes.
 * - `memory`: like `degraded`, with the log in memory. A cluster has no such mirror.
 */
const STATES = ['whole', 'degraded', 'returning', 'growing', 'nolog', 'memory'] as const;
export type State = (typeof STATES)[number];
export const statesOf = (daemon: DaemonName): State[] =>
  STATES.filter((state) => daemon === 'singled' || state !== 'memory');

const PARTS = ['a', 'b', 'c', 'log'] as const;
export type Part = (typeof PARTS)[number];

export const folderOf = (release: string, daemon: DaemonName): string =>
  `${PACKAGE_DIRECTORY}/../promises/fixtures/${release}/${daemon}`;

export const offsetOf = (state: State, part: Part): number =>
  (STATES.indexOf(state) * PARTS.length + PARTS.indexOf(part)) * SLOT_BYTES;

export const sharedDisk = (): Disk => disk(STATES.length * PARTS.length * SLOT_BYTES, { shared: true });

/** What every mirror holds in the end. */
export function mirrorData(): Buffer {
  const from = WRITTEN.first * REGION_BYTES;
  return Buffer.alloc(SLOT_BYTES, 'old\n').fill('new\n', from, from + WRITTEN.count * REGION_BYTES);
}

/** A machine with `all` as its disk. For clusterd it is a cluster of one node. */
export async function bootFor(lab: Lab, daemon: DaemonName, all: Disk): Promise<Machine> {
  const options = { disks: { all }, modules: ['dm-delay'] };
  if (daemon === 'singled') return lab.boot(options);
  return (await bootCluster(lab, { ...options, machines: 1, tokenMs: PATIENT_TOKEN_MS })).node(1).machine;
}

/** The target that maps a part to its place on the disk, without its name. */
export const placeOf = (machine: Machine, state: State, part: Part): string =>
  `${machine.device('all')} ${offsetOf(state, part) / 512}`;

/** Makes `/dev/mapper/<state>-<part>` of all parts, in the order of `states`. */
export async function plug(machine: Machine, states: readonly State[]): Promise<void> {
  const devices = states.flatMap((state) =>
    PARTS.map(
      (part) =>
        `${state}-${part},${state}-${part},,,0 ${SLOT_BYTES / 512} linear ${placeOf(machine, state, part)}`,
    ),
  );
  await machine.run(`dmsetup create --concise '${devices.join(';')}'`);
}

/** Gives a part another target, such as `error`. */
export const exchange = (machine: Machine, state: State, part: Part, target: string): Promise<unknown> =>
  machine.run(
    `dmsetup load ${state}-${part} --table "0 ${SLOT_BYTES / 512} ${target}" && dmsetup resume --noflush --nolockfs ${state}-${part}`,
  );

/** Names, types and labels of the metrics that a daemon serves now: `name{label="value"} 1` as `name{label}`. */
export async function metricShapes(machine: Machine, daemon: DaemonName): Promise<string[]> {
  const answer = await machine.ask(`/run/dmlog/${daemon}.sock`, '{"id":1,"method":"metrics"}');
  return (JSON.parse(answer).result as string)
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('# HELP'))
    .map((line) => (line.startsWith('#') ? line : line.replace(/="[^"]*"/g, '').replace(/ .*/, '')));
}
