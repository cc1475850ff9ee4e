import type { Layout } from '@dmlog/legs/internal';
import { FOUNDER_PARAMETERS, meetsFounders } from '../dead-legs/founder-faults.js';
import { failsLoneLegs, LONE_LEG_PARAMETERS } from '../dead-legs/lone-leg-faults.js';
import { losesAllStates, lostStateFaultsOf } from '../dead-legs/lost-state-faults.js';
import {
  ALL_FAULTS,
  allFaultsOf,
  eventLagOf,
  LARGE_HOT_BYTES,
  type LegParameters,
  meetsDegradedLosses,
  meetsGrowth,
} from '../dead-legs/parameters.js';
import { failsTargets, TARGET_PARAMETERS, TARGET_REGION_COUNT } from '../dead-legs/target-faults.js';
import { familyOf, isInBand, isInRange, isLaterSeries, listsNodes, meetsAllFaults } from '../families.js';
import { REGION_SECTORS } from '../parameters.js';
import { Random } from '../random.js';
import { BRIEF_FAILURE_REGION_COUNT, briefFailuresOf, failsBriefly } from './brief-failures.js';
import { failsSourcesLate, LATE_FAILURE_PARAMETERS } from './late-failures.js';
import { LOST_CLAIM_PARAMETERS, losesClaims } from './lost-claims.js';
import { forgetsKernels, unknownKernelsOf } from './unknown-kernels.js';

const FAULTS = [
  'cutPath',
  'unplug',
  'destroy',
  'repair',
  'replace',
  'failWitness',
  'powerCut',
  'killDaemon',
  'loseState',
  'killCommand',
  'handOver',
  'reload',
  'down',
] as const;

/**
 * - `loseSources`: the complete legs of a rebuild fail, mostly with the witness and the runtime state.
 * - `stopPeers`: a leg fails while only one node has a daemon.
 * - `loseDropper`: the node that drops a leg is cut off, and the other nodes reach only that leg.
 */
export type StaleLegFault = 'loseSources' | 'stopPeers' | 'loseDropper';

export type LabelFault =
  | (typeof FAULTS)[number]
  | StaleLegFault
  | 'move'
  | 'loseAllStates'
  | 'crash'
  | 'cutOff'
  | 'failTarget'
  | 'failFirst'
  | 'failSources'
  | 'failUnderRead'
  | 'loseStateUnderWrite'
  | 'stopDaemon'
  | 'stopResumer'
  | 'stopJoiner'
  | 'loseStates'
  | 'downServed'
  | 'crashServed'
  | 'startPeers'
  | 'crashOthers'
  | 'failLoneLeg'
  | 'repairLoneLeg';

/** What a seed decides once of a world with a labelled mirror. */
export interface LabelParameters extends LegParameters {
  readonly layout: Layout;
  /** `none`: there is no device, and the root file system cannot be written. */
  readonly witness: 'device' | 'file' | 'none';
  /** Chance that a disk held other data. */
  readonly oldDataChance: number;
  /** Each fault as often as its weight. */
  readonly labelFaults: readonly LabelFault[];
  /** Chance per step of a fault while a label or a copy of the log is being written. */
  readonly aimedFaultRate: number;
  /** Chance per step that a disk fails or returns, while a table ends or begins. */
  readonly reloadFaultRate: number;
  /** Chance per step that the state is lost while a table has a leg that does not work. */
  readonly dropFaultRate: number;
  /** Chance per step of a fault while all legs work and one is being rebuilt. */
  readonly rebuildFaultRate: number;
  /** Chance per step that a node is cut off while the log is being written, and of a fault before its fencing. */
  readonly partitionFaultRate: number;
  /** Chance per step that a node which is cut off is fenced. */
  readonly fenceChance: number;
  /** Programs write much, and most faults wait until an extent is hot. */
  readonly waitsForHeat: boolean;
  /** Only the daemon of a whole mirror loses its state, and no fault follows until the mirror is whole again. */
  readonly losesStateAlone: boolean;
  /** The fault that begins a story of `drawStaleLegFault`. Absent: there are none. */
  readonly staleLegCause?: 'cutPath' | 'stopPeers';
  /** See `drawAbsentNodeFault`. */
  readonly rebuildsWithoutNodes?: boolean;
  /** The absent node loses its daemon at the end of a halt. */
  readonly stopsResumers?: boolean;
  /** See `UnknownKernelFaults`. */
  readonly forgetsKernels?: boolean;
  /** See `drawLateFailure`. */
  readonly failsSourcesLate?: boolean;
  /** See `drawLostClaimFault`. */
  readonly losesClaims?: boolean;
  /** See `drawBriefFailure`. */
  readonly failsBriefly?: boolean;
  readonly endsBeforeDrops?: boolean;
  readonly restartsBeforeDrops?: boolean;
}

const STREAM = -1;
const REGION_BYTES = REGION_SECTORS * 512;
/** 2 MiB, the least that the format allows. */
const DATA_OFFSET_SECTORS = 4096;

/** These seeds change tables often, and aim their faults at that. */
const meetsReloads = (seed: number): boolean => isInRange(seed, 7_700_000, 7_800_000);

/** In these seeds daemons lose their state often, and at any moment. */
const losesStates = (seed: number): boolean =>
  isInRange(seed, 7_600_300, 7_650_000) || isInRange(seed, 8_600_000, 8_650_000);

/** These seeds have three legs, and lose the state while a leg is being dropped. */
const meetsDrops = (seed: number): boolean => isInRange(seed, 7_650_000, 7_660_000);

/** These seeds have three legs and slow rebuilds, and aim their faults at those. */
const meetsRebuilds = (seed: number): boolean => isInRange(seed, 8_650_000, 8_660_000);

/** In these seeds nodes are cut off, and go on until they are fenced. */
const meetsPartitions = (seed: number): boolean => isInRange(seed, 8_660_100, 8_680_000);

/** In these seeds sectors go bad, and legs lose their cache and fail one flush. */
const meetsMediaFaults = (seed: number): boolean =>
  isInRange(seed, 7_690_000, 7_700_000) || isInRange(seed, 8_690_000, 8_700_000);

/** These seeds have three legs and a witness that fails often, so that the log fails during drops. */
const failsWitnesses = (seed: number): boolean => isInBand(seed, 550_000, 570_000);

/** In these seeds daemons reach only stale legs. In a cluster the second half drops legs while daemons are down. */
const exposesStaleLegs = (seed: number): boolean => isInBand(seed, 570_000, 580_000);
const stopsPeers = (seed: number): boolean => isInBand(seed, 575_000, 580_000);

const stopsResumers = (seed: number): boolean => isLaterSeries(seed) && isInBand(seed, 590_000, 595_000);
const rebuildsWithoutNodes = (seed: number): boolean =>
  stopsResumers(seed) || isInBand(seed, 580_000, 585_000);

/** The length of a run that is not cut short. */
export const fullStepsOf = (clustered: boolean): number => (clustered ? 9000 : 5000);

export function labelParametersOf(seed: number, steps: number | null): LabelParameters {
  const random = new Random(seed, STREAM);
  const clustered = familyOf(seed).endsWith('shared labels');
  const nodeIds = clustered ? [1, 2, 3].slice(0, meetsFounders(seed) ? 3 : random.pick([2, 2, 3])) : [1];
  const regionCount = meetsGrowth(seed)
    ? 16
    : failsTargets(seed) ||
        failsLoneLegs(seed) ||
        losesAllStates(seed) ||
        rebuildsWithoutNodes(seed) ||
        failsSourcesLate(seed) ||
        losesClaims(seed)
      ? TARGET_REGION_COUNT
      : failsBriefly(seed)
        ? BRIEF_FAILURE_REGION_COUNT
        : random.pick([3, 6, 12]);
  // `create` makes both. A declaration can switch them off, but local reads only if the kernel lacks dm-delay.
  const hotNodeIds = random.chance(0.85) ? nodeIds : [];
  const directNodeIds = !clustered && isLaterSeries(seed) ? nodeIds : hotNodeIds;
  const waitsForHeat = hotNodeIds.length > 0 && random.chance(0.35) && !meetsRebuilds(seed);
  const weighted = (name: LabelFault): LabelFault[] => Array(random.pick([0, 0, 1, 2])).fill(name);
  const world: LabelParameters = {
    ...{ kind: 'disk', clustered, nodeIds, regionCount, handlesErrors: true },
    ...{ haveIdentities: false, startsByHand: false, hasStackedLegs: false, meetsResyncs: false },
    ...{ logFaultRate: 0, badSectorRate: 0, cacheLossRate: 0, readErrorChance: 0, faults: [] },
    layout: {
      dataOffsetSectors: DATA_OFFSET_SECTORS,
      lengthSectors: regionCount * REGION_SECTORS,
      regionSectors: REGION_SECTORS,
    },
    ...(meetsGrowth(seed) ? { firstRegionCount: 3 } : {}),
    legCount: random.pick(
      meetsDrops(seed) || meetsRebuilds(seed) || failsWitnesses(seed) ? [3, 3, 3] : [2, 2, 3],
    ),
    hotRegions: [
      ...new Set(
        Array.from({ length: regionCount }, (_, i) => random.below(meetsGrowth(seed) ? i + 1 : regionCount)),
      ),
    ],
    witness: random.pick(clustered ? ['device', 'none'] : ['device', 'device', 'file', 'file', 'none']),
    oldDataChance: random.pick([0, 0, 0.5, 1]),
    haveCaches: random.chance(0.5),
    // Only an edited declaration switches it off.
    integratedFlush: random.chance(0.5) || losesAllStates(seed) || isLaterSeries(seed),
    lazyClear: {
      milliseconds: random.pick([waitsForHeat ? 10 : 0, 10, 100, 3000]),
      regionsMax: random.pick([2, 1000]),
    },
    logWriteMsMax: random.pick([1, 10, 60]),
    legWriteMsMax: clustered ? ([0, 30, 300][seed % 3] as number) : random.pick([0, 30, 300]),
    resyncRateMax: random.pick([0, meetsRebuilds(seed) ? REGION_BYTES : 0, REGION_BYTES]),
    steps: steps ?? fullStepsOf(clustered),
    load: waitsForHeat ? 0.2 : random.pick([0.02, 0.05, 0.15]),
    waitsForHeat,
    eventLagMsMax: eventLagOf(seed),
    listsNodes: listsNodes(seed),
    losesStateAlone: !losesStates(seed) && !meetsDrops(seed) && !losesAllStates(seed),
    shares: random.pick([
      { reads: 0.4, fsyncs: 0.3 },
      { reads: 0.1, fsyncs: 0.1 },
    ]),
    faultRate: random.pick([0.001, 0.002, 0.005]) / (clustered ? 3 : 1),
    aimedFaultRate: random.pick(meetsRebuilds(seed) ? [0, 0, 0] : [0, 0.005, 0.02]),
    reloadFaultRate: meetsReloads(seed) ? 0.03 : 0,
    dropFaultRate: meetsDrops(seed) ? 0.01 : 0,
    rebuildFaultRate: meetsRebuilds(seed) ? 0.005 : 0,
    partitionFaultRate: meetsPartitions(seed) ? 0.004 : 0,
    fenceChance: seed % 2 === 0 ? 0.005 : 0.001,
    labelFaults: [
      ...(meetsReloads(seed) ? (['replace', 'replace', 'reload', 'reload'] as const) : []),
      ...(losesStates(seed) ? (['loseState', 'loseState'] as const) : []),
      ...(failsWitnesses(seed)
        ? (['failWitness', 'failWitness', 'failWitness', 'cutPath', 'unplug'] as const)
        : []),
      ...lostStateFaultsOf(seed),
      ...(['cutPath', 'repair', 'powerCut'] as const),
      ...[...FAULTS, clustered ? ('crash' as const) : ('move' as const)].flatMap(weighted),
    ],
    directNodeIds,
    hotNodeIds,
    hotBytesMax: random.pick([REGION_BYTES, regionCount * REGION_BYTES, LARGE_HOT_BYTES]),
    commandMsMax: random.pick([20, 200, 600]),
    ...(failsTargets(seed) && TARGET_PARAMETERS),
    ...(exposesStaleLegs(seed) && {
      ...{ losesStateAlone: false, integratedFlush: true, resyncRateMax: 8192, load: 0.15 },
      staleLegCause: clustered && stopsPeers(seed) ? 'stopPeers' : 'cutPath',
    }),
    ...(clustered &&
      rebuildsWithoutNodes(seed) && {
        ...{ legCount: 3, resyncRateMax: 8192, load: 0.1, rebuildsWithoutNodes: true },
        ...{ faultRate: 0.0001, aimedFaultRate: 0, stopsResumers: stopsResumers(seed) },
        // Direct reads ask no daemon.
        ...(seed % 3 > 0 && { directNodeIds: [], hotNodeIds: [], waitsForHeat: false }),
      }),
    ...(clustered && forgetsKernels(seed) && unknownKernelsOf(nodeIds)),
    ...(clustered && failsSourcesLate(seed) && LATE_FAILURE_PARAMETERS),
    ...(losesClaims(seed) && LOST_CLAIM_PARAMETERS),
    ...(losesClaims(seed) && !clustered && { directNodeIds: nodeIds }),
    ...(failsBriefly(seed) && briefFailuresOf(seed)),
    ...(failsLoneLegs(seed) && LONE_LEG_PARAMETERS),
    ...(clustered && meetsFounders(seed) && FOUNDER_PARAMETERS),
  };
  if (meetsAllFaults(seed)) {
    const labelFaults = [...world.labelFaults, ...ALL_FAULTS, ...(clustered ? (['cutOff'] as const) : [])];
    return {
      ...world,
      ...allFaultsOf(world, random),
      hotNodeIds: nodeIds,
      losesStateAlone: false,
      labelFaults,
    };
  }
  if (meetsDegradedLosses(seed) && directNodeIds.length > 0) {
    const cacheLossRate = random.pick([0.001, 0.01]);
    return { ...world, legCount: 3, haveCaches: true, cacheLossRate, losesCachesDegraded: true };
  }
  if (!meetsMediaFaults(seed) || directNodeIds.length === 0) return world;
  const cacheLossRate = world.haveCaches ? random.pick([0, 0.003, 0.03]) : 0;
  return { ...world, cacheLossRate, badSectorRate: random.pick([0.0005, 0.002, 0.02]) };
}

export function describeLabelWorld(one: LabelParameters): string {
  return [
    one.clustered ? `${one.nodeIds.length} nodes` : 'one machine',
    `${one.legCount} labelled legs of ${one.regionCount} regions`,
    ...(one.firstRegionCount === undefined ? [] : [`grown from ${one.firstRegionCount}`]),
    one.witness === 'none' ? 'no witness' : `a ${one.witness} as witness`,
    ...(one.oldDataChance > 0 ? ['old data'] : []),
    ...(one.haveCaches ? ['volatile caches'] : []),
    ...(one.directNodeIds.length > 0
      ? [`direct reads${one.hotNodeIds.length > 0 ? ' and writes' : ''}`]
      : []),
    ...(one.badSectorRate > 0 ? ['bad sectors'] : []),
    ...(one.cacheLossRate > 0 ? ['legs that fail one flush'] : []),
  ].join(', ');
}
