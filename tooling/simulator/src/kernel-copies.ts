import { change, type Mutation, UNKEPT_REFUSAL } from './mutate.js';

/** As `given`: a lone node writes the image of a bare mirror before the fencing. */
export const UNHELD_IMAGE = change(
  'daemon/src/cluster/fencing/gate.ts',
  'image?.hold(controls.holdsMarks)',
  'image?.hold(isHeld && this.#isLabelled)',
);

/** As `given`: the kernels of a cluster copy, and the faults spare the first leg of a rebuild. */
export const KERNEL_COPIES: readonly Mutation[] = [
  change('cluster/src/node/recovery.ts', 'if (this.#waiters.length > 0) this.#answer(', 'this.#answer('),
  UNKEPT_REFUSAL,
  change('daemon/src/cluster/resync/shared-copier.ts', 'suitsCopier(parameters);', 'false;'),
  change('cluster/src/node/clustered-log.ts', 'this.replica.controls.readsAnyLeg || ', ''),
  change('tooling/simulator/src/dead-legs/harm.ts', 'isTarget && !this.readsTargetsLast', 'isTarget'),
  change('tooling/simulator/src/dead-legs/sound-legs.ts', 'if (readsTargetsLast) return false;', ''),
  change(
    'tooling/simulator/src/dead-legs/harm.ts',
    'this.#mayRebuild = true;',
    'this.#mayRebuild = true; this.#isFirstAlone ||= this.readsTargetsLast;',
  ),
  change(
    'tooling/simulator/src/dead-legs/faults.ts',
    'logFaultRate === 0 && ',
    'logFaultRate === 0 && record?.devices.every((leg, at) => at >= record.inTable || leg.staleSince === null) === true && ',
  ),
  change(
    'tooling/simulator/src/dead-legs/parameters.ts',
    'legWriteMsMax: [',
    'legWriteMsMax: clustered ? 0 : [',
  ),
  change('tooling/simulator/src/dead-legs/parameters.ts', 'seed % 11 === 1', '!clustered && seed % 11 === 1'),
  change('tooling/simulator/src/labels/parameters.ts', '([0, 30, 300][seed % 3] as number)', '0'),
];
