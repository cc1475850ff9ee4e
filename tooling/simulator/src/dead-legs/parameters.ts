import { playsSeries } from '../excuses.js';
import { familyOf, isHarsh, isInBand, listsNodes, meetsAllFaults, SERIES } from '../families.js';
import { REGION_SECTORS } from '../parameters.js';
import { Random } from '../random.js';
import { FOUNDER_PARAMETERS, meetsFounders } from './founder-faults.js';
import { failsLoneLegs, LONE_LEG_PARAMETERS } from './lone-leg-faults.js';
import { lostStateFaultsOf } from './lost-state-faults.js';
import { failsTargets, TARGET_PARAMETERS, TARGET_REGION_COUNT } from './target-faults.js';

const LEG_FAULTS = [
  'cutPath',
  'unplug',
  'destroy',
  'repair',
  'replace',
  'powerCut',
  'killDaemon',
  'handOver',
  'reload',
  'wait',
] as const;
const NODE_FAULTS = ['crash', 'cutOff', 'leave'] as const;
export type LegFault =
  | 'failTarget'
  | 'crashOthers'
  | 'failLoneLeg'
  | 'repairLoneLeg'
  | (typeof LEG_FAULTS | typeof NODE_FAULTS)[number]
  | 'loseState'
  | 'loseAllStates';

/** What a seed decides once of a world in which legs die. */
export interface LegParameters {
  readonly kind: 'core' | 'disk';
  readonly clustered: boolean;
  readonly nodeIds: readonly number[];
  readonly legCount: number;
  readonly regionCount: number;
  /** The mirror begins with so many, and grows. Absent: it has all. */
  readonly firstRegionCount?: number;
  /** The regions that are written. The others show whether a leg is copied whole. */
  readonly hotRegions: readonly number[];
  /** The disks have worldwide names. */
  readonly haveIdentities: boolean;
  /** The disks have volatile caches: a write outlives a power cut only after an fsync. */
  readonly haveCaches: boolean;
  /** Of the tables with which the operator starts the mirror. */
  readonly handlesErrors: boolean;
  readonly integratedFlush: boolean;
  /** A script starts the mirror by dmsetup, with its legs in any order. Else `dmlogctl up` does. */
  readonly startsByHand: boolean;
  readonly lazyClear: { readonly milliseconds: number; readonly regionsMax: number };
  readonly logWriteMsMax: number;
  /** Of the daemon's copies. */
  readonly legWriteMsMax: number;
  /** Bytes a second of background copies, so that writes meet regions before their turn. 0: no limit. */
  readonly resyncRateMax: number;
  readonly readErrorChance: number;
  readonly steps: number;
  /** Chance per step of a read, a write or an fsync. */
  readonly load: number;
  /** Chance per step of a fault. */
  readonly faultRate: number;
  /** Chance per step that the log device fails, or works again. */
  readonly logFaultRate: number;
  /** See `MirrorIo`. */
  readonly eventLagMsMax?: number | undefined;
  /** The tables have `needs_log`, so the mirror waits for its log device. */
  readonly needsLog?: true;
  /** The legs lie on another mirror of the daemon, so the kernel copies. */
  readonly hasStackedLegs: boolean;
  /** Power cuts come while writes are under way, and further faults during the resync or a change of the read path. */
  readonly meetsResyncs: boolean;
  /** Each fault as often as its weight. */
  readonly faults: readonly LegFault[];
  /** The nodes whose mirror has direct reads. */
  readonly directNodeIds: readonly number[];
  /** Those of them that have direct writes, too. */
  readonly hotNodeIds: readonly number[];
  readonly hotBytesMax: number;
  /** A command for the read path reaches the kernel up to so long after its start. */
  readonly commandMsMax: number;
  /** Chance per step that a sector goes bad. */
  readonly badSectorRate: number;
  /** Chance per step that a leg is to lose its cache at its next flush. */
  readonly cacheLossRate: number;
  /** That also happens while another leg is missing or being rebuilt. */
  readonly losesCachesDegraded?: true;
  /** See `target-faults.ts`. */
  readonly failsTargets?: true;
  readonly failsLoneLegs?: true;
  readonly meetsFounders?: true;
  /** clusterd can read corosync's nodelist. So it can wherever the log device fails. */
  readonly listsNodes: boolean;
  /** Chance per step that a node which is cut off is fenced. */
  readonly fenceChance?: number;
  /** The network is wild, requests are lost, and daemons stay away. See `LinkFaults`. */
  readonly hasLinkFaults?: true;
  /** The share of reads in all I/O, and with caches that of fsyncs in the rest. */
  readonly shares: { readonly reads: number; readonly fsyncs: number };
}

/** The daemon copies, and a log device names each leg. Otherwise only the first leg is complete during a resync. */
export const keepsAllLegs = (world: LegParameters): boolean =>
  world.kind === 'disk' &&
  world.handlesErrors &&
  world.haveIdentities &&
  !world.hasStackedLegs &&
  (world.logFaultRate === 0 || world.needsLog === true);

/** As dmlogctl does, the operator puts stale legs directly behind the first. Earlier series keep their course. */
export const ordersBareLegs = (world: LegParameters): boolean => world.haveIdentities && playsSeries(92);

/** Each table has its legs in that order. clusterd replaces one that has not. */
export const readsTargetsLast = (world: LegParameters): boolean =>
  world.clustered || (ordersBareLegs(world) && keepsAllLegs(world) && !world.startsByHand);

type ReadParameters = Pick<
  LegParameters,
  | 'directNodeIds'
  | 'hotNodeIds'
  | 'hotBytesMax'
  | 'commandMsMax'
  | 'badSectorRate'
  | 'cacheLossRate'
  | 'shares'
>;

const MIXED = { reads: 0.4, fsyncs: 0.3 };
const MANY_FSYNCS = { reads: 0.2, fsyncs: 0.8 };

const REGION_BYTES = REGION_SECTORS * 512;
/** With this limit an extent has four regions. */
export const LARGE_HOT_BYTES = 256 * REGION_BYTES;

const STREAM = -1;
/** Another number changes the worlds of the seeds that tests and planted bugs name. */
const READS_STREAM = -77_036;
const SECTORS_STREAM = -77_037;

function readParametersOf(seed: number, world: Omit<LegParameters, keyof ReadParameters>): ReadParameters {
  const random = new Random(seed, READS_STREAM);
  const { nodeIds, handlesErrors, hasStackedLegs } = world;
  if (!random.chance(1 / 3) || !handlesErrors)
    return {
      directNodeIds: [],
      hotNodeIds: [],
      hotBytesMax: 0,
      commandMsMax: 0,
      badSectorRate: 0,
      cacheLossRate: 0,
      shares: MIXED,
    };
  const count = random.chance(0.5) ? nodeIds.length : 1 + random.below(nodeIds.length);
  return {
    directNodeIds: random.shuffled(nodeIds).slice(0, count).sort(),
    hotNodeIds: [],
    hotBytesMax: 0,
    commandMsMax: random.pick([20, 200, 2000]),
    badSectorRate: hasStackedLegs ? 0 : random.pick([0, 0.002, 0.02]),
    // Without writes the mirror itself notices no dead leg, and with many fsyncs it notices by an event alone.
    shares: random.pick([MIXED, MIXED, MIXED, { reads: 1, fsyncs: 0 }, MANY_FSYNCS, MANY_FSYNCS]),
    cacheLossRate: world.haveCaches ? random.pick([0, 0.003, 0.03]) : 0,
  };
}

/** Makes a world one in which extents become hot: it has a disk log, direct writes, and many writes. */
function withHotExtents(world: LegParameters, random: Random, steps: number | null): LegParameters {
  const { nodeIds, clustered, regionCount, hasStackedLegs } = world;
  const hotNodeIds = random.chance(0.6) ? nodeIds : random.shuffled(nodeIds).slice(0, 1);
  return {
    ...world,
    kind: 'disk',
    handlesErrors: true,
    hotNodeIds,
    directNodeIds: random.chance(0.5) ? nodeIds : hotNodeIds,
    hotBytesMax: random.pick([
      ...[1, 2, regionCount].map((n) => n * REGION_BYTES),
      LARGE_HOT_BYTES,
      LARGE_HOT_BYTES,
    ]),
    resyncRateMax: random.pick([0, REGION_BYTES]),
    lazyClear: { milliseconds: random.pick([10, 100, 3000]), regionsMax: random.pick([2, 1000, 1000]) },
    steps: steps ?? (clustered ? 12_000 : 5000),
    load: random.pick([0.05, 0.1, 0.2]),
    logWriteMsMax: random.pick([1, 10, 60, 200]),
    logFaultRate: clustered && random.chance(0.2) ? 0.0003 : 0,
    commandMsMax: random.pick([20, 200, 600]),
    badSectorRate: hasStackedLegs ? 0 : random.pick([0, 0, 0.0005]),
    shares: random.pick([MIXED, { reads: 0.1, fsyncs: 0.1 }]),
  };
}

/** In these seeds of each family, a mirror of three legs also loses caches while it is degraded or reloaded. */
export const meetsDegradedLosses = (seed: number): boolean => isInBand(seed, 401_000, 420_000);

function withDegradedLosses(world: LegParameters, random: Random): LegParameters {
  return {
    ...world,
    legCount: 3,
    haveCaches: true,
    handlesErrors: true,
    haveIdentities: true,
    hasStackedLegs: false,
    directNodeIds: world.nodeIds,
    commandMsMax: random.pick([20, 200]),
    logFaultRate: 0,
    badSectorRate: 0,
    cacheLossRate: random.pick([0.001, 0.01]),
    losesCachesDegraded: true,
    faults: [
      'cutPath',
      'unplug',
      'repair',
      'repair',
      'repair',
      'replace',
      'reload',
      'killDaemon',
      'powerCut',
    ],
  };
}

/** What bare and labelled worlds with all faults have in common. Faults are rarer, so the mirror gets whole. */
export function allFaultsOf({ nodeIds, faultRate }: LegParameters, random: Random) {
  return {
    hasLinkFaults: true,
    haveCaches: true,
    directNodeIds: nodeIds,
    faultRate: faultRate * random.pick([0.3, 0.6, 1]),
    badSectorRate: random.pick([0.0005, 0.002]),
    cacheLossRate: random.pick([0.0005, 0.003]),
  } as const;
}

export const ALL_FAULTS = ['unplug', 'destroy', 'repair', 'repair', 'loseState', 'handOver'] as const;

function withAllFaults(world: LegParameters, random: Random): LegParameters {
  return {
    ...world,
    ...allFaultsOf(world, random),
    ...{ kind: 'disk', handlesErrors: true, haveIdentities: true, hasStackedLegs: false },
    commandMsMax: random.pick([20, 200]),
    ...(random.chance(0.25) ? { directNodeIds: [], badSectorRate: 0 } : {}),
    faults: [...world.faults, ...ALL_FAULTS, ...(world.clustered ? (['cutOff'] as const) : [])],
  };
}

function withDeadLocalLog(world: LegParameters, random: Random, steps: number | null): LegParameters {
  const heated = random.chance(0.2) ? withHotExtents(world, random, steps) : world;
  return {
    ...(random.chance(0.5) ? withAllFaults(heated, random) : heated),
    ...{ kind: 'disk', handlesErrors: true, haveIdentities: true, logFaultRate: 2 * world.logFaultRate },
    ...(heated === world ? {} : { directNodeIds: heated.hotNodeIds }),
    ...(random.chance(0.25) ? { needsLog: true } : {}),
  };
}

/** In these seeds of each family, a clustered or labelled mirror grows. */
export const meetsGrowth = (seed: number): boolean => isInBand(seed, 420_000, 440_000);

export const eventLagOf = (seed: number): number | undefined => (isHarsh(seed) ? 20 : undefined);

export const legParametersOf = (seed: number, steps: number | null): LegParameters =>
  withIndirectBadSectors(drawLegParameters(seed, steps), seed);

function drawLegParameters(seed: number, steps: number | null): LegParameters {
  const random = new Random(seed, STREAM);
  const clustered = familyOf(seed).endsWith('shared dead legs');
  const grows = clustered && meetsGrowth(seed);
  const regionCount = grows ? 16 : failsTargets(seed) ? TARGET_REGION_COUNT : random.pick([3, 6, 12]);
  const drawnSteps = random.pick([1500, 3000, 6000]);
  const world: Omit<LegParameters, keyof ReadParameters> = {
    kind: random.chance(0.8) || clustered ? 'disk' : 'core',
    clustered,
    nodeIds: clustered ? random.pick([meetsFounders(seed) ? [1, 2, 3] : [1, 2], [1, 2, 3]]) : [1],
    legCount: random.pick([2, 2, 3]),
    regionCount,
    ...(grows ? { firstRegionCount: 3 } : {}),
    hotRegions: [
      ...new Set(
        Array.from({ length: regionCount - 1 }, (_, i) => random.below(grows ? i + 2 : regionCount)),
      ),
    ],
    haveIdentities: random.chance(0.8) || clustered,
    haveCaches: random.chance(0.5),
    handlesErrors: random.chance(0.85) || clustered,
    integratedFlush: random.chance(0.5),
    startsByHand: random.chance(0.3),
    lazyClear: { milliseconds: random.pick([0, 100, 3000]), regionsMax: random.pick([1, 1000]) },
    steps: steps ?? drawnSteps * (clustered ? 3 : 1),
    load: random.pick([0.01, 0.03, 0.1]),
    faultRate: random.pick([0.002, 0.005, 0.01]) / (clustered ? 3 : 1),
    faults: [
      'cutPath',
      'repair',
      ...[...LEG_FAULTS, ...(clustered ? NODE_FAULTS : [])].flatMap((name) =>
        Array<LegFault>(random.pick([0, 0, 1, 2])).fill(name),
      ),
    ],
    logWriteMsMax: random.pick([1, 10, 60]),
    logFaultRate: familyOf(seed).startsWith('dead log') ? random.pick([0.0005, 0.002]) : 0,
    legWriteMsMax: [0, 30, 300][seed % 3] as number,
    resyncRateMax: seed % 11 === 1 ? 65_536 : 0,
    readErrorChance: !clustered && seed % 5 === 0 ? 0.3 : 0,
    meetsResyncs: seed % 2 === 1,
    eventLagMsMax: eventLagOf(seed),
    listsNodes: listsNodes(seed),
    hasStackedLegs: !clustered && seed % 8 === 0,
    ...(failsTargets(seed) && TARGET_PARAMETERS),
    ...(failsLoneLegs(seed) && LONE_LEG_PARAMETERS),
    ...(clustered && meetsFounders(seed) && FOUNDER_PARAMETERS),
  };
  const cold = { ...world, ...readParametersOf(seed, world) };
  const drawn = familyOf(seed).startsWith('hot extents') ? withHotExtents(cold, random, steps) : cold;
  if (meetsAllFaults(seed))
    return withAllFaults({ ...drawn, faults: [...drawn.faults, ...lostStateFaultsOf(seed)] }, random);
  if (drawn.logFaultRate > 0 && !clustered) {
    const local = withDeadLocalLog(drawn, random, steps);
    const { logFaultRate, legCount } = local;
    return meetsDegradedLosses(seed)
      ? { ...withDegradedLosses(local, random), logFaultRate, legCount }
      : local;
  }
  if (meetsDegradedLosses(seed)) return withDegradedLosses(drawn, random);
  if (drawn.logFaultRate > 0) {
    // A dead first leg would need an operator who says `sync`. Any failed leg waits for the log device.
    const spared = ['destroy', ...random.pick([[], ['cutOff'], ['cutOff', 'cutPath', 'unplug']])];
    const faults = drawn.faults.filter((name) => !spared.includes(name));
    return { ...drawn, faults };
  }
  return drawn;
}

/** Earlier series have bad sectors only with direct reads, so that their named seeds keep their course. */
function withIndirectBadSectors(world: LegParameters, seed: number): LegParameters {
  const isSuited = world.directNodeIds.length === 0 && world.handlesErrors && !world.hasStackedLegs;
  if (!isSuited || seed <= 151 * SERIES) return world;
  return { ...world, badSectorRate: new Random(seed, SECTORS_STREAM).pick([0, 0.0005, 0.002, 0.02]) };
}

export function describeLegWorld(one: LegParameters): string {
  return [
    one.clustered ? `${one.nodeIds.length} nodes` : 'one machine',
    `${one.kind} log of ${one.regionCount} regions`,
    ...(one.firstRegionCount === undefined ? [] : [`grown from ${one.firstRegionCount}`]),
    `${one.legCount} legs that die`,
    ...(one.logFaultRate > 0 ? ['a log device that fails'] : []),
    ...(one.needsLog ? ['needs_log'] : []),
    ...(one.haveIdentities ? [] : ['nameless disks']),
    ...(one.haveCaches ? ['volatile caches'] : []),
    ...(one.handlesErrors ? [] : ['no handle_errors']),
    ...(one.hasStackedLegs ? ['copied by the kernel'] : []),
    ...(one.startsByHand ? ['started by hand'] : []),
    ...(one.directNodeIds.length > 0 ? [`direct reads on node ${one.directNodeIds.join(' and ')}`] : []),
    ...(one.hotNodeIds.length > 0 ? [`direct writes on node ${one.hotNodeIds.join(' and ')}`] : []),
    ...(one.badSectorRate > 0 ? ['bad sectors'] : []),
    ...(one.cacheLossRate > 0 ? ['legs that fail one flush'] : []),
  ].join(', ');
}
