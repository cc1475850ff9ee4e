import { errorText, parseJson } from '@dmlog/base';
import { ShellPool } from '@dmlog/device-mapper/internal';
import type { Logger } from '../../base/logging.js';
import type { ClusterConfig } from '../../config/schema.js';
import { type RuntimeState, sharedRecord } from '../../state/runtime-state.js';
import type { ClusterNodes } from './absent-nodes.js';
import { FenceGate, type ReplicaHandle } from './gate.js';
import { Losses, LossList } from './losses.js';
import { askPacemaker } from './pacemaker.js';

/** Pacemaker gives a fence device 60 s by default, and may try a second one. */
const COMMAND_MS_MAX = 120_000;

/**
 * Resolves only when it is certain that the lost node cannot write any more. Otherwise it rejects, and says
 * why. `lostAtMs`: when this daemon learned of the loss, since 1970.
 */
export type ConfirmFenced = (lost: { readonly nodeId: number; readonly lostAtMs: number }) => Promise<void>;

/** A script may leave a process behind that prints later. No other program's output may get such text. */
const FENCING_SHELLS = new ShellPool();

const run = (program: string, args: readonly string[]): Promise<string> =>
  FENCING_SHELLS.run(program, args, { timeoutMs: COMMAND_MS_MAX });

/** The confirmation that the configuration names. Null: only an operator confirms. */
export function confirmationOf({ fencing, fenceCommand }: ClusterConfig): ConfirmFenced | null {
  if (fencing === 'pacemaker' || fencing === 'command') FENCING_SHELLS.prepare(1);
  if (fencing === 'pacemaker') return (lost) => askPacemaker(lost, run);
  if (fencing !== 'command' || fenceCommand === undefined) return null;
  return async ({ nodeId, lostAtMs }) => {
    await run(fenceCommand, [String(nodeId), String(Math.floor(lostAtMs / 1000))]);
  };
}

/** An unconfirmed fencing is queried again after this time. */
const ASK_AGAIN_MS = 1000;

/** The state of the queries about one lost node. */
interface Inquiry {
  lostAtMs: number;
  lastProblem: string | null;
}

/** Finds out, for all clustered logs of a daemon, when a lost node cannot write any more. */
export class Fencing {
  readonly #confirm: ConfirmFenced | null;
  readonly #nodes: ClusterNodes;
  readonly #state: RuntimeState | null;
  readonly #logger: Logger;
  readonly #gates = new Set<FenceGate>();
  /** By uuid. An open loss outlives the mirror's tables: the mirror may be made again. */
  readonly #losses = new Map<string, Losses>();
  readonly #inquiries = new Map<number, Inquiry>();

  /** `confirm` null: only an operator confirms. */
  constructor(
    confirm: ConfirmFenced | null,
    nodes: ClusterNodes,
    state: RuntimeState | null,
    logger: Logger,
  ) {
    this.#confirm = confirm;
    this.#nodes = nodes;
    this.#state = state;
    this.#logger = logger;
  }

  gateOf(host: ReplicaHandle): FenceGate {
    const { uuid } = host;
    const kept = sharedRecord(this.#state, uuid, 'fencing');
    const losses = this.#losses.get(uuid) ?? new Losses();
    this.#losses.set(uuid, losses);
    losses.merge(parseJson(LossList, kept?.read()) ?? []);
    const gate: FenceGate = new FenceGate({
      host,
      losses,
      kept,
      ...this.#nodes,
      logger: this.#logger,
      onLoss: (nodeId) => this.#inquire(nodeId),
      onClose: () => {
        this.#gates.delete(gate);
        const isUsed = [...this.#gates].some((other) => other.uuid === uuid);
        if (!isUsed && losses.open.length === 0) this.#losses.delete(uuid);
      },
    });
    this.#gates.add(gate);
    return gate;
  }

  /** An operator confirms that the node cannot write. Returns the uuids of the logs that waited for it. */
  fenced(nodeId: number): string[] {
    const waiting = this.#waitingFor(nodeId);
    for (const { gate, loss } of waiting) gate.settle(loss);
    return [...new Set(waiting.map(({ gate }) => gate.uuid))];
  }

  #waitingFor(nodeId: number) {
    return [...this.#gates].flatMap((gate) =>
      gate.open.filter((loss) => loss.nodeId === nodeId).map((loss) => ({ gate, loss })),
    );
  }

  #inquire(nodeId: number): void {
    const confirm = this.#confirm;
    if (confirm === null) return;
    const known = this.#inquiries.get(nodeId);
    if (known !== undefined) {
      known.lostAtMs = Date.now();
      return;
    }
    const inquiry: Inquiry = { lostAtMs: Date.now(), lastProblem: null };
    this.#inquiries.set(nodeId, inquiry);
    setImmediate(() => void this.#ask(confirm, nodeId, inquiry));
  }

  async #ask(confirm: ConfirmFenced, nodeId: number, inquiry: Inquiry): Promise<void> {
    // The answer covers these losses, and none that comes while the query is under way.
    const waiting = this.#waitingFor(nodeId);
    if (waiting.length === 0) return void this.#inquiries.delete(nodeId);
    try {
      if (waiting.some(({ gate }) => gate.mayAsk)) {
        await confirm({ nodeId, lostAtMs: inquiry.lostAtMs });
        for (const { gate, loss } of waiting) if (this.#gates.has(gate)) gate.settle(loss);
      }
    } catch (error) {
      const problem = errorText(error);
      this.#logger[problem === inquiry.lastProblem ? 'debug' : 'warn'](
        { nodeId },
        `the fencing of node ${nodeId} is not confirmed: ${problem}; clusterd asks again every second`,
      );
      inquiry.lastProblem = problem;
    }
    setTimeout(() => void this.#ask(confirm, nodeId, inquiry), ASK_AGAIN_MS).unref();
  }
}
