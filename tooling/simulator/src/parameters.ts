import { type SimulationChances, TAME_NETWORK, WILD_NETWORK } from '@dmlog/cluster';
import { type DiskFaultParameters, drawDiskFaults } from './disk-parameters.js';
import { familyOf, SERIES } from './families.js';
import { drawFencing, type FenceParameters } from './fence-parameters.js';
import { PLOTS, type PlotName } from './plot-names.js';
import { Random } from './random.js';
import { drawRush, type Rush, regionsOfRush } from './rush.js';

/** What a seed decides once of a mirror. */
export interface VolumeParameters {
  readonly kind: 'core' | 'disk';
  readonly clustered: boolean;
  /** Nodes that have it. */
  readonly nodeIds: readonly number[];
  readonly uuid: string;
  readonly regionCount: number;
  /** As long as it ever gets. */
  readonly regionCountMax: number;
  /** Regions that are written, as far as it is long enough. */
  readonly hotRegions: readonly number[];
  readonly startsEqual: boolean;
  /** `major:minor` of the log device; of a core log, of none. */
  readonly logDevice: string;
  /** What a table says of its log behind its length. */
  readonly logType: string;
  /** Nodes whose table says `integrated_flush`. */
  readonly integratedFlush: readonly number[];
  readonly handlesErrors: boolean;
}

/**
 * What a seed decides once: the world that a run takes place in, its first mirror, and what may go wrong in
 * it.
 */
export interface Parameters extends VolumeParameters {
  readonly lazyClear: { readonly milliseconds: number; readonly regionsMax: number };
  /** Above 0, most writes of a device go to the region after its last one. */
  readonly markAheadBytes: number;
  readonly reload: 'dmsetup' | 'off';
  readonly chances: SimulationChances;
  readonly undeliveredMax: number;
  readonly steps: number;
  /** Chance of a write or a read per step, where there is no rush. */
  readonly load: number;
  readonly rush: Rush | null;
  /** Chance of a fault per step; the mix below. 0: none. */
  readonly faultRate: number;
  readonly weights: Readonly<Record<FaultName, number>>;
  /**
   * Nothing goes wrong but that daemons die, and each is started again at once: no region falls out of sync
   * (I5).
   */
  readonly isGentle: boolean;
  /** A machine that is off when the faults end stays so, if the others can do without it. */
  readonly keepsDead: boolean;
  /** Chance per step that a daemon hands over its place. */
  readonly handOverRate: number;
  /** Faults that come together now and then, besides those that chance brings. */
  readonly plot: PlotName | null;
  /** When the first mirror gets another length, in the order of the steps. */
  readonly resizes: readonly Resize[];
  /** Mirrors besides the first one. */
  readonly others: readonly VolumeParameters[];
  /** Null: none, or no mirror has a log on a disk. */
  readonly disks: DiskFaultParameters | null;
  /** Absent: the daemons are not configured for fencing. */
  readonly fencing?: FenceParameters;
}

/** An operator gives a mirror another length. */
export interface Resize {
  readonly step: number;
  readonly regionCount: number;
}

export const FAULTS = [
  'crash',
  'powerCut',
  'killDaemon',
  'startDaemons',
  'damageState',
  'killEngine',
  'startEngines',
  'partition',
  'heal',
  'loseToken',
  'pause',
  'unpause',
  'clockJump',
  'lossy',
  'failLogDisk',
  'failLeg',
  'reload',
  'suspend',
  'loadAndClear',
  'remove',
  'status',
  'slowLegs',
] as const;
export type FaultName = (typeof FAULTS)[number];

export const REGION_SECTORS = 8;
/** Regions that one block of the image's bitmap holds. */
export const REGIONS_PER_BLOCK = 4096;
const STREAM = -1;
/** What came later draws from streams of its own: what is drawn before stays as it was. */
const RESIZE_STREAM = -2;
const OTHERS_STREAM = -3;
const RUSH_STREAM = -4;
const GENTLE_STREAM = -5;
const AHEAD_STREAM = -7;
const GENTLE_CHANCE = 0.06;
/** A run with a rush goes on for so many times as long: what it brings about comes after the beginning. */
const RUSH_STEPS = 2;

/** Of each kind of fault a run has none, some or many. */
function drawWeights(random: Random): Record<FaultName, number> {
  return Object.fromEntries(FAULTS.map((name) => [name, random.pick([0, 0.3, 1, 1, 3])])) as Record<
    FaultName,
    number
  >;
}

export function parametersOf(seed: number, steps: number | null): Parameters {
  const drawn = drawParameters(seed, steps);
  const random = new Random(seed, GENTLE_STREAM);
  if (familyOf(seed) === 'fencing') return fenced(random, drawn);
  if (random.chance(GENTLE_CHANCE)) return gentle(random, drawn);
  return { ...drawn, disks: drawDiskFaults(seed, drawn) };
}

/** Nodes are often cut off or frozen, with data on its way. Of the other faults a run keeps some. */
function fenced(random: Random, parameters: Parameters): Parameters {
  const weights = { ...parameters.weights };
  const keptShare = random.pick([0, 0.3, 1]);
  for (const name of FAULTS) if (!random.chance(keptShare)) weights[name] = 0;
  return {
    ...parameters,
    fencing: drawFencing(random),
    faultRate: random.pick([0.001, 0.003, 0.01]),
    weights: {
      ...weights,
      partition: 2,
      pause: 2,
      heal: 2,
      unpause: 2,
      slowLegs: 1,
      startDaemons: 2,
      startEngines: 2,
    },
    resizes: [],
  };
}

function gentle(random: Random, parameters: Parameters): Parameters {
  const none = Object.fromEntries(FAULTS.map((name) => [name, 0])) as Record<FaultName, number>;
  return {
    ...parameters,
    isGentle: true,
    chances: TAME_NETWORK,
    faultRate: random.pick([0.001, 0.003, 0.01]),
    weights: { ...none, killDaemon: 3, status: 1 },
    keepsDead: false,
    plot: null,
    resizes: [],
  };
}

/** In every sixth run. */
function drawMarkAhead(seed: number): number {
  return seed % 6 === 4 ? new Random(seed, AHEAD_STREAM).pick([4, 16, 512]) * REGION_SECTORS * 512 : 0;
}

/** Only such a cluster keeps its quorum when two nodes go at once. Earlier series keep their course. */
const hasFiveNodes = (seed: number): boolean => seed > 195 * SERIES && seed % 5 === 0;

function drawParameters(seed: number, steps: number | null): Parameters {
  const random = new Random(seed, STREAM);
  const kind = random.chance(0.6) ? 'disk' : 'core';
  const isFenced = familyOf(seed) === 'fencing';
  const clustered = random.chance(0.7) || isFenced;
  const drawnNodes = clustered ? random.pick(isFenced ? [3, 3, 4] : [1, 2, 2, 3, 3, 3, 4]) : 1;
  const nodeCount = drawnNodes > 2 && hasFiveNodes(seed) ? 5 : drawnNodes;
  const nodeIds = Array.from({ length: nodeCount }, (_, i) => i + 1);
  const isLarge = kind === 'disk' && random.chance(0.1);
  const regionCount = isLarge ? REGIONS_PER_BLOCK + 1 + random.below(64) : random.pick([1, 3, 8, 24, 24, 64]);
  const hotCount = Math.min(regionCount, random.pick([1, 4, 12, 24]));
  const hotRegions = [
    ...new Set([regionCount - 1, ...Array.from({ length: hotCount }, () => random.below(regionCount))]),
  ];
  // The image says so. A log that is told "nosync" believes it again after a crash, and then nothing is
  // promised.
  const startsEqual = kind === 'disk' && (isLarge || random.chance(0.2));
  // Drawn always: what comes after must not depend on the number that was given.
  const drawnSteps = random.pick([1000, 3000, 5000, 10_000]);
  const name = `${clustered ? 'clustered-' : ''}${kind}`;
  const logDevice = '7:0';
  const device = kind === 'disk' ? ` ${logDevice}` : '';
  const drawn: Omit<Parameters, 'plot' | 'resizes' | 'regionCountMax' | 'others' | 'rush' | 'disks'> = {
    kind,
    clustered,
    nodeIds,
    uuid: random.chance(0.2) ? 'x'.repeat(128) : 'LVM-simulated',
    regionCount,
    hotRegions,
    startsEqual,
    logDevice,
    logType: `${name}${device} ${REGION_SECTORS}`,
    integratedFlush: random.chance(0.5) ? nodeIds.filter(() => random.chance(0.7)) : [],
    handlesErrors: random.chance(0.7),
    lazyClear: {
      milliseconds: random.pick([0, 100, 1000, 3000]),
      regionsMax: random.pick([1, 8, 1000]),
    },
    markAheadBytes: drawMarkAhead(seed),
    reload: random.chance(0.7) ? 'dmsetup' : 'off',
    chances: random.chance(0.4) ? TAME_NETWORK : WILD_NETWORK,
    undeliveredMax: random.pick([2, 8, 64]),
    steps: steps ?? drawnSteps,
    load: random.pick([0.01, 0.03, 0.1, 0.3]),
    faultRate: random.chance(0.1) ? 0 : random.pick([0.001, 0.003, 0.01]),
    weights: drawWeights(random),
    isGentle: false,
    keepsDead: random.chance(0.5),
    handOverRate: random.pick([0, 0, 0.001]),
  };
  // Drawn last, so that earlier draws stay as they were. Every table with this word has all of its regions
  // recovered again, which takes too long for a large log.
  const word = random.chance(0.1) && !isLarge ? ' sync' : '';
  const plot = nodeCount > 2 && drawn.faultRate > 0 && random.chance(0.3) ? random.pick(PLOTS) : null;
  const rush = drawRush(new Random(seed, RUSH_STREAM));
  const whole = {
    ...drawn,
    logType: `${drawn.logType}${word}`,
    plot,
    rush,
    steps: steps ?? (rush === null ? drawnSteps : RUSH_STEPS * drawnSteps),
    hotRegions: rush === null ? hotRegions : regionsOfRush(regionCount),
  };
  // That plot has its eyes on the first mirror.
  const isAlone = isLarge || plot === 'memory lost';
  const resized = { ...whole, ...drawResizes(new Random(seed, RESIZE_STREAM), whole, isLarge) };
  const others = isAlone ? [] : drawOthers(new Random(seed, OTHERS_STREAM), whole);
  return { ...resized, others, disks: null };
}

/**
 * One or two more mirrors: a clustered one all nodes have, a local one has one node. Some are as long as the
 * first, and of its kind: nothing but the uuid tells them apart.
 */
function drawOthers(random: Random, first: Omit<VolumeParameters, 'regionCountMax'>): VolumeParameters[] {
  if (!random.chance(0.25)) return [];
  return Array.from({ length: random.pick([1, 1, 2]) }, (_, i) => {
    const kind = random.chance(0.5) ? first.kind : random.pick(['core', 'disk'] as const);
    const clustered = first.clustered && random.chance(0.6);
    const regionCount = random.chance(0.5) ? first.regionCount : random.pick([1, 3, 8, 24]);
    const logDevice = `7:${i + 1}`;
    const hotCount = Math.min(regionCount, random.pick([1, 4, 12]));
    return {
      kind,
      clustered,
      nodeIds: clustered ? first.nodeIds : [random.pick(first.nodeIds)],
      uuid: `LVM-another-${i + 1}`,
      regionCount,
      regionCountMax: regionCount,
      hotRegions: [...new Set(Array.from({ length: hotCount }, () => random.below(regionCount)))],
      startsEqual: kind === 'disk' && random.chance(0.2),
      logDevice,
      logType: `${clustered ? 'clustered-' : ''}${kind}${kind === 'disk' ? ` ${logDevice}` : ''} ${REGION_SECTORS}`,
      integratedFlush: first.nodeIds.filter(() => random.chance(0.3)),
      handlesErrors: random.chance(0.7),
    };
  });
}

/**
 * A mirror is grown, then cut again, and so on. Large mirrors keep their length, as new regions are recovered
 * one by one. So do core logs of clusters whose nodes get out of touch: the last member that takes part knows
 * what the others missed.
 */
function drawResizes(
  random: Random,
  {
    kind,
    clustered,
    plot,
    weights,
    regionCount,
    hotRegions,
    steps,
  }: Omit<Parameters, 'resizes' | 'regionCountMax' | 'others' | 'disks'>,
  isLarge: boolean,
): Pick<Parameters, 'resizes' | 'regionCountMax' | 'hotRegions'> {
  const getOutOfTouch = weights.pause + weights.partition + weights.loseToken > 0;
  const isPlotted = plot === 'memory lost';
  if (isLarge || isPlotted || !random.chance(0.3) || (clustered && kind === 'core' && getOutOfTouch))
    return { resizes: [], regionCountMax: regionCount, hotRegions };
  const regionCountMax = regionCount + random.pick([1, 3, 8, 40]);
  const moments = Array.from({ length: random.pick([1, 1, 2, 3]) }, () => 1 + random.below(steps));
  return {
    resizes: moments
      .sort((a, b) => a - b)
      .map((step, i) => ({ step, regionCount: i % 2 === 0 ? regionCountMax : regionCount })),
    regionCountMax,
    hotRegions: [
      ...hotRegions,
      ...new Set([regionCountMax - 1, regionCount + random.below(regionCountMax - regionCount)]),
    ],
  };
}

function describeLog({ kind, regionCount, logType }: VolumeParameters): string {
  return `${kind} log of ${regionCount} regions (${logType})`;
}

export function describeWorld(parameters: Parameters): string {
  const { clustered, nodeIds, others, disks } = parameters;
  return [
    clustered ? `${nodeIds.length} nodes` : 'one machine',
    ...[parameters, ...others].map(describeLog),
    ...(disks === null ? [] : ['disks that fail']),
    ...(parameters.fencing === undefined ? [] : ['fencing']),
  ].join(', ');
}
