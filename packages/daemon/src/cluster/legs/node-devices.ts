import { holdersOf } from '@dmlog/block-device';
import { findLeg, findReadable, flushDevices, whyNotLeg } from '@dmlog/block-device/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import type { TableLock } from '@dmlog/mirrors/internal';
import { concurrentDmsetup, serialDmsetup } from '../../devices/dmsetup.js';
import type { LabelledLegs } from '../../devices/opened-store.js';
import { DAEMON_TABLE_LOCK } from '../../devices/table-lock.js';
import { permitted } from '../../devices/table-permits.js';
import type { LegSearch } from '../../failover/leg-search.js';

/** The devices of one node, as the `LegCoordinator` uses them. */
export interface NodeDevices {
  /** Runs queries. It must not wait for `act` or `actAlone`. */
  readonly ask: Dmsetup;
  /** For commands that wait for this daemon's answers to the kernel. */
  readonly act: Dmsetup;
  /** Like `act`, for a command that must not wait for those of other mirrors. */
  readonly actAlone: Dmsetup;
  /** Its `find` must not write: other nodes may be using the leg. */
  readonly search: LegSearch;
  /** Keeps dmlogctl from reloading a table meanwhile. Default: none. */
  readonly lock?: TableLock;
  /** Absent: the legs have no labels. */
  readonly labelled?: LabelledLegs;
  /** Whether no device is built on this one. */
  isFree?(deviceNumber: string): Promise<boolean>;
  /** Starts in advance what `act` needs. */
  prepare?(): void;
  close?(): void;
}

/** This machine's devices. */
export function openNodeDevices(): NodeDevices {
  return {
    ask: serialDmsetup(),
    act: serialDmsetup(),
    actAlone: concurrentDmsetup,
    search: { look: findLeg, flush: flushDevices, find: findReadable, whyNotLeg },
    lock: DAEMON_TABLE_LOCK,
    isFree: async (deviceNumber) => (await holdersOf(deviceNumber)).length === 0,
  };
}

/** Adapts a node's devices to one labelled mirror. */
export function withLabelledLegs(devices: NodeDevices, labelled: LabelledLegs): NodeDevices {
  const { look, find, whyNotLeg } = labelled;
  return {
    ...devices,
    labelled,
    act: permitted(devices.act),
    actAlone: permitted(devices.actAlone),
    search: { ...devices.search, look, find, whyNotLeg },
  };
}
