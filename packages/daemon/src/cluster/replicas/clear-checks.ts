import { randomInt } from 'node:crypto';
import { parseJson } from '@dmlog/base';
import type { KeptReplica, Replica } from '@dmlog/cluster';
import { type NodeState, Presence, Topic } from '@dmlog/cluster/internal';
import { CheckNote, type CheckPeer, isConfirmed, requestsDue } from '@dmlog/legs/internal';

/** The delay after a check that device-mapper did not answer. */
const RETRY_MS = 1000;
const REQUEST_END = 2 ** 32;

/** A check after a loss reads the legs, and may hang. Other nodes must not wait for that. */
type Purpose = 'requests' | 'losses';

interface ClearChecksInit {
  readonly replica: Replica;
  /** The shared state and its ring, as an earlier process left them. */
  readonly former: KeptReplica['history'];
  /** A node with a live table has left the state, and will confirm nothing. A check follows. */
  readonly onNodeLost: () => void;
  /** Checks this node's legs, and gives a failure to the replica. `done` gets whether that was possible. */
  readonly check: (done: (isChecked: boolean) => void, isForOthers: boolean) => void;
  /** Runs a step of the replica, which sends a changed note. */
  readonly wake: () => void;
}

/**
 * Asks the other nodes to check their legs, and answers their requests. A shared leg reports a lost cache to one
 * node only, so a good flush here proves nothing by itself.
 */
export class ClearChecks {
  readonly #init: ClearChecksInit;
  #own: CheckNote = { asks: null, confirms: [] };
  readonly #received = new Map<number, CheckNote>();
  #revision = -1;
  #due: number[] = [];
  readonly #checking = new Set<Purpose>();
  /** As of the last step. A node that leaves the state keeps its last presence. */
  #nodes: readonly NodeState[];
  /** The number of the ring as of the last step with a state. */
  #ring: number | undefined;
  #wasOut = true;
  /** Losses of nodes that no check has covered yet. */
  #losses = 0;
  #waiting: { readonly request: number; readonly done: (isConfirmed: boolean) => void } | null = null;

  constructor(init: ClearChecksInit) {
    this.#init = init;
    this.#nodes = [...(init.former?.state.nodes.values() ?? [])];
    this.#ring = init.former?.agreedRing.seq;
    this.#announce({});
  }

  /**
   * Calls `done` when all other nodes have checked, however long a daemon stays away. It gets false if a
   * suspend has stopped waiting. One call at a time.
   */
  ask(done: (isConfirmed: boolean) => void): void {
    if (this.#peers?.length === 0 && this.#losses === 0) return done(true);
    const request = randomInt(1, REQUEST_END);
    this.#waiting = { request, done };
    this.#announce({ asks: request });
    this.#init.wake();
  }

  /** This node's last daemon has left no state. A check follows, as after the loss of a node. */
  coverLostState(): void {
    this.#losses++;
  }

  /** Call it after each step of the replica. */
  afterStep(): void {
    const { replica } = this.#init;
    const { state, member } = replica;
    this.#wasOut ||= member === null;
    // A failure can be marked only while the replica has a state.
    if (state !== null && member !== null) {
      this.#findMissedRing(member.ring.seq);
      const hasNewNotes = replica.controls.notes.revision !== this.#revision;
      if (hasNewNotes) this.#receiveNotes();
      if (hasNewNotes || this.#waiting !== null || state.nodes.size !== this.#nodes.length)
        this.#findLost(state.nodes);
      if (this.#due.length > 0 && !this.#checking.has('requests')) this.#answer(this.#due);
      if (this.#losses > 0 && !this.#checking.has('losses')) this.#cover(this.#losses);
    }
    if (this.#waiting === null) return;
    const { request, done } = this.#waiting;
    const peers = this.#peers;
    const isSafe = peers !== null && this.#losses === 0 && isConfirmed(request, peers);
    if (!isSafe && replica.mirror !== 'suspended') return;
    this.#waiting = null;
    // `done` runs a step, and this one has not ended.
    setImmediate(() => done(isSafe));
  }

  /** Null: this node takes no part now. Until the next ring a lost node has no note, and would pass for an older one. */
  get #peers(): CheckPeer[] | null {
    const { state, member, operational } = this.#init.replica;
    if (state === null || !operational) return null;
    return [...state.nodes.values()]
      .filter(({ nodeId, presence }) => nodeId !== member?.self.nodeId && presence !== Presence.SUSPENDED)
      .map(({ nodeId, presence }) => ({
        isAbsent: presence === Presence.ABSENT,
        note: this.#received.get(nodeId) ?? null,
      }));
  }

  #receiveNotes(): void {
    const { controls, member } = this.#init.replica;
    this.#revision = controls.notes.revision;
    this.#received.clear();
    for (const [nodeId, text] of controls.notes.received(Topic.CHECKS)) {
      const note = nodeId === member?.self.nodeId ? null : parseJson(CheckNote, text);
      if (note !== null) this.#received.set(nodeId, note);
    }
    this.#due = requestsDue(this.#own, [...this.#received.values()]);
  }

  #findLost(nodes: ReadonlyMap<number, NodeState>): void {
    const isLost = ({ nodeId, bootId, presence }: NodeState): boolean =>
      presence !== Presence.SUSPENDED && nodes.get(nodeId)?.bootId !== bootId;
    const hasLost = this.#nodes.some(isLost);
    this.#nodes = [...nodes.values()];
    if (hasLost) this.#recordLoss();
  }

  /** A node may have joined and died while this one was out of the group. No state shows that. */
  #findMissedRing(ring: number): void {
    const hasMissed = this.#wasOut && this.#ring !== undefined && this.#ring !== ring;
    this.#wasOut = false;
    this.#ring = ring;
    if (hasMissed) this.#recordLoss();
  }

  #recordLoss(): void {
    this.#losses++;
    this.#init.onNodeLost();
  }

  #answer(requests: number[]): void {
    this.#check('requests', () => {
      if (this.#init.replica.state !== null) this.#announce({ confirms: requests });
    });
  }

  #cover(losses: number): void {
    this.#check('losses', () => {
      this.#losses -= losses;
    });
  }

  #check(purpose: Purpose, onChecked: () => void): void {
    const { check, wake } = this.#init;
    const end = (): void => {
      this.#checking.delete(purpose);
      this.#revision = -1;
      wake();
    };
    this.#checking.add(purpose);
    check((isChecked) => {
      if (!isChecked) return void setTimeout(end, RETRY_MS).unref();
      onChecked();
      end();
    }, purpose === 'requests');
  }

  #announce(change: Partial<CheckNote>): void {
    this.#own = { ...this.#own, ...change };
    this.#init.replica.controls.notes.publish(Topic.CHECKS, this.#own);
  }
}
