/** Each change undoes a mend. It is a planted bug, or the `given` under which an older seed keeps its course. */
import { change } from './mutate.js';

export const EARLIER_FOUNDING_READ = change(
  'cluster/src/image/image-writer.ts',
  'this.mistrust();\n    this.#isReconnect',
  'this.#isReconnect',
);

export const UNGUARDED_FIRST_WRITES = change(
  'legs/src/labels/log-copies.ts',
  'session?.hasNewRegions === true &&',
  'session !== null && false &&',
);

export const UNCONFIRMED_DROPS = change(
  'legs/src/labels/epoch-changer.ts',
  'if (leaves) await this.#known.propose(session.label);',
  '',
);

export const UNPROVEN_RETURNS = change(
  'daemon/src/cluster/replicas/judge-founder.ts',
  'isRead && needsProof &&',
  'false &&',
);

export const UNTESTED_SOURCES = change(
  'daemon/src/cluster/resync/shared-copier.ts',
  'this.#planForRead(query) ?? missed',
  'missed',
);

export const EARLY_NOT_IN_SYNC = change(
  'cluster/src/node/clustered-log.ts',
  '!isInSync && this.replica.controls.defersWork',
  'false',
);

export const READS_WITHOUT_STATE = change(
  'daemon/src/read-path/local-reads.ts',
  '&& this.#log.hasLostState',
  '&& false',
);

export const UNCLAIMED_IMAGE = change(
  'daemon/src/requests/image-owner.ts',
  "other.log.state === 'constructed' && !isUsed",
  'false',
);

export const UNNOTICED_REMOVAL = change(
  'daemon/src/resync/copier.ts',
  'legs === null && (await this.#init.isRemoved?.()) === true',
  'false',
);

export const STALE_SHARED_LEGS_LAST = change(
  'legs/src/failover/state-machine.ts',
  '({ identity }) => identity, isComplete)',
  '() => null, isComplete)',
);

export const UNREPAIRED_FIRST_LEG = change(
  'daemon/src/local-failover/table-starts.ts',
  'this.#init.onFailedRead(mirror.uuid, first);',
  ';',
);

export const UNDRAINED_LEGS = change(
  'daemon/src/cluster/resync/shared-copier.ts',
  '      endsEarlierIo,',
  'endsEarlierIo: async () => true,',
);

export const EARLY_HAND_OVER = change(
  'daemon/src/logs/served-log.ts',
  ' || this.mirrorLegs.failures.isFlushUnrecorded',
  '',
);

export const SHOWN_DURING_SWAP = change(
  'tooling/simulator/src/kernel/kernel.ts',
  ' && !this.#isSwapping',
  '',
);

export const READS_THROUGH_REBUILD = [
  change('daemon/src/read-path/local-reads.ts', '&& this.#copier?.rebuildsFromSeveral === true', '&& false'),
  change('daemon/src/read-path/local-reads.ts', '|| this.#copier?.rebuildsFromSeveral === true', ''),
  change('daemon/src/resync/on-demand-rebuild.ts', 'this.#init.isBypassed?.() === true', 'false'),
  change('daemon/src/resync/on-demand-rebuild.ts', 'if (readsLetters && (await', 'if (false && (await'),
] as const;

/** `down` does not have the daemon flush the legs. */
export const UNFLUSHED_DOWN = change(
  'mirrors/src/operations/remove.ts',
  'isLabelled && (await',
  'false && (await',
);

/** `down` does not wait for the drop of a leg that has failed that flush. */
export const UNAWAITED_DROP = change(
  'mirrors/src/environment/daemon-requests.ts',
  'log.cluster === undefined',
  'true',
);

/** DTR does not wait for a write of a labelled log. */
export const EARLY_DTR = change('daemon/src/logs/write-retry.ts', 'if (leftMs <= 0)', 'if (true)');
