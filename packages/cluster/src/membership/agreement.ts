import { RegionBitmap } from '@dmlog/bitmap';
import { applyEntries } from '../agreed/apply.js';
import { encodeEntries, forRuns, longestRuns, packEntries, splitRuns } from '../agreed/entries.js';
import { Presence } from '../agreed/node-state.js';
import { ReplicatedState } from '../agreed/state.js';
import type { GroupMember } from '../group/contract.js';
import type { Changes } from './changes.js';
import { type Decision, enterRing, geometryProblem } from './decide.js';
import type { MemberCore } from './member-core.js';
import type { Activation } from './member-types.js';
import { decodeHello, encodeHello, type Hello, type Message, MessageKind, sameRing } from './messages.js';

/**
 * Sends and receives hellos, and acts on the decision: a member founds the log, continues its state or
 * abandons it (rule: a ring begins with hellos).
 */
export class Agreement {
  /** The argument of {@link found}. It is used once all agree that this member founds the log. */
  #foundingInput: { readonly inSync: RegionBitmap | null } | null = null;
  /** `MemberListener.compare` was called in this turn. */
  #isComparing = false;
  readonly #core: MemberCore;
  readonly #changes: Changes;

  constructor(core: MemberCore, changes: Changes) {
    this.#core = core;
    this.#changes = changes;
  }

  /** Discards the argument of {@link found}, as another ring begins. */
  forgetFoundingInput(): void {
    this.#foundingInput = null;
  }

  startHelloRound(): void {
    this.#core.hellos.restart();
    this.#isComparing = false;
    // These messages belong to a history that began without this member.
    this.#changes.dropEarly();
    this.#core.previous.sendAgain();
    this.#sendHello();
  }

  stopWaiting(): void {
    const hellos = this.#core.hellos;
    if (!hellos.waits || hellos.hasTimedOut || hellos.othersTakePart) return;
    if (this.#core.listener.mustCompare === true && hellos.silenceBlocksComparison) return;
    hellos.hasTimedOut = true;
    this.#sendHello();
  }

  found(inSync: RegionBitmap | null): void {
    if (this.#core.phase !== 'founding') return;
    this.#foundingInput = { inSync };
    this.decide();
  }

  compared(untouched: RegionBitmap): void {
    const { hellos, phase } = this.#core;
    if (!this.#isComparing || phase !== 'introducing') return;
    const parts = hellos.allHave('takesParts') ? splitRuns(untouched) : [longestRuns(untouched)];
    for (const runs of parts.slice(0, -1)) this.#sendHello({ untouched: runs, isPartial: true });
    this.#sendHello({ untouched: parts.at(-1) ?? new Uint32Array() });
  }

  cannotCompare(): void {
    const { hellos, phase } = this.#core;
    if (!this.#isComparing || phase !== 'introducing') return;
    if (hellos.allHave('takesTurns')) this.#passTurn();
    else this.#sendHello({ untouched: new Uint32Array() });
  }

  #passTurn(): void {
    const { hellos } = this.#core;
    this.#isComparing = false;
    hellos.hasOddTurns = !hellos.hasOddTurns;
    this.#sendHello();
  }

  #sendHello(comparison: Pick<Hello, 'untouched' | 'isPartial'> = {}): void {
    const core = this.#core;
    const offered = core.phase === 'introducing' && core.state !== null ? core.history : null;
    const hello = core.hellos.hello(
      offered,
      core.agreedRing.seq,
      offered === null ? [] : this.#others(),
      core.previous.former !== null,
    );
    const canCompare = core.listener.compare !== undefined;
    const flags = { canCompare, takesWritten: true, takesTurns: true, takesParts: true };
    core.emit(MessageKind.HELLO, encodeHello({ ...hello, ...flags, ...comparison }));
  }

  /** Participants besides `nodeId`. */
  #others(nodeId: number = this.#core.self.nodeId): number[] {
    const others: number[] = [];
    for (const node of this.#core.state?.nodes.values() ?? []) {
      if (node.nodeId !== nodeId && node.presence !== Presence.ABSENT) others.push(node.nodeId);
    }
    return others;
  }

  receiveHello(sender: GroupMember, message: Message): void {
    const core = this.#core;
    const { nodeId } = sender;
    const hello = decodeHello(message.payload);
    if (hello === null) {
      core.counters.malformed++;
      return;
    }
    core.hellos.receive(sender, message.nonce, hello);
    if (nodeId !== core.self.nodeId) this.#recordWaiting(nodeId, message.nonce, hello);
    this.decide();
  }

  /** Another member needs a state. Joiners record that, too: one of them may be the next donor. */
  #recordWaiting(nodeId: number, nonce: number, hello: Hello): void {
    const core = this.#core;
    if (core.phase !== 'active' && core.phase !== 'joining') return;
    const problem = geometryProblem(hello.geometry, core.init.geometry);
    if (problem !== null) {
      if (core.isDonor()) core.transfers.refuse(nodeId, nonce, problem);
      return;
    }
    const waiting = { nodeId, nonce, bootId: hello.bootId };
    core.transfers.waiting.set(nodeId, waiting);
    if (core.isDonor()) core.offer(waiting);
  }

  decide(): void {
    const core = this.#core;
    if (!this.#isUndecided || !core.ring.isQuorate) return;
    const decision = core.hellos.decide(core.phase === 'introducing' && core.state !== null);
    if (decision === null) return;
    const problem = geometryProblem(core.init.geometry, decision.geometry);
    if (problem !== null) return core.refuse(problem);
    if (decision.kind === 'found') {
      if (decision.founder !== core.self.nodeId) {
        core.become('joining');
        this.#foundingInput = null;
      } else if (this.#foundingInput !== null) {
        this.#begin(this.#foundingInput.inSync);
      } else if (core.phase !== 'founding') {
        core.become('founding');
        core.listener.found();
      }
      return;
    }
    const comparer = core.hellos.comparer(decision);
    const untouched = comparer === null ? [] : core.hellos.untouchedOf(comparer);
    if (untouched === null) return comparer === core.self.nodeId ? this.#compare() : undefined;
    if (core.phase !== 'introducing') return;
    if (decision.chosen.has(core.self.nodeId)) this.#continue(decision, untouched);
    else this.#abandonHistory();
  }

  #compare(): void {
    const { hellos, self, phase, listener } = this.#core;
    const isPassing = hellos.received.get(self.nodeId)?.hello.hasOddTurns !== hellos.hasOddTurns;
    if (this.#isComparing || isPassing) return;
    if (phase !== 'introducing') return this.#passTurn();
    this.#isComparing = true;
    listener.compare?.();
  }

  /** This member does not know yet which state it will continue with. */
  get #isUndecided(): boolean {
    const core = this.#core;
    if (core.phase === 'introducing' || core.phase === 'founding') return true;
    return core.phase === 'joining' && core.state === null && !core.transfers.isExpecting;
  }

  /** Makes the first state. Only the founder does so: all others get a snapshot. */
  #begin(inSync: RegionBitmap | null): void {
    const core = this.#core;
    const state = new ReplicatedState(core.init.geometry.regionCount);
    if (inSync !== null) state.begin(inSync);
    state.begins([core.init.nonce]);
    state.position = 1;
    // This member may have abandoned its history for that of members which then left. Its kernel keeps its
    // cached answers, and no other member knows of them.
    for (const pack of packEntries(core.previous.entries))
      applyEntries(state, core.self, pack, encodeEntries(pack));
    core.state = state;
    core.joiners.clear();
    this.#foundingInput = null;
    const lost = core.hellos.lost;
    if (lost.length > 0) core.listener.lost?.(lost);
    core.agreedRing = core.ring.id;
    core.become('active');
    this.#expect(new Set([core.self.nodeId]));
    state.ready(state.meet(core.self.nodeId, core.init.bootId), core.self.pid);
    core.activated({ replaced: true, founded: true, resumed: false, overtaken: false, pendingClears: null });
    const presence = core.listener.presence(state);
    if (presence.length > 0) core.listener.told(core.submit(presence));
    core.offerSnapshots();
  }

  /** Continues with this member's state, which the hellos have chosen. For `untouched` see `Hello`. */
  #continue(
    { chosen, doubtful, overtaken }: Decision & { kind: 'continue' },
    untouched: readonly Uint32Array[],
  ): void {
    const core = this.#core;
    const state = core.state as ReplicatedState;
    for (const nodeId of chosen)
      if (nodeId !== core.self.nodeId) core.commitTracker.acknowledge(nodeId, state.position);
    // A corosync that shuts down reports its processes as gone, and a writer among them may still be writing.
    const hasLostDaemonFirst = [...state.nodes.values()].some(
      ({ nodeId, presence }) => presence === Presence.ABSENT && !core.ring.nodes.includes(nodeId),
    );
    const hasWriterStayed = chosen.has(state.writer) && !doubtful && !hasLostDaemonFirst;
    const mayHaveLostMarks = this.#mayHaveLostMarks(state);
    const lost = enterRing(state, core.ring.id, core.ring.nodes, core.hellos.received, chosen);
    // A joiner may have become active without this state recording it.
    for (const { nodeId } of core.joiners.all) if (!core.ring.nodes.includes(nodeId)) lost.push(nodeId);
    core.listener.lost?.(lost, hasWriterStayed);
    if (doubtful) state.doubtAll(bitmapOf(untouched, state.regionCount));
    const resumed = core.previous.former !== null || doubtful;
    const absence = overtaken ? this.#judgeAbsence() : {};
    if (overtaken) core.commitTracker.newHistory();
    core.agreedRing = core.ring.id;
    core.joiners.clear();
    core.hellos.gone.clear();
    core.become('active');
    this.#expect(chosen);
    core.activated({
      replaced: false,
      founded: false,
      resumed,
      overtaken,
      ...absence,
      mayHaveLostMarks,
      pendingClears: null,
    });
    this.#changes.applyEarly();
    core.offerSnapshots();
  }

  /** A FLUSH is answered once two members have its marks, and the writer of a disk log is one of them. */
  #mayHaveLostMarks({ writer }: ReplicatedState): boolean {
    const { hellos, joiners, init } = this.#core;
    const isGone = (nodeId: number): boolean => (hellos.received.get(nodeId)?.hello.state ?? null) === null;
    const hasWriterStayed = !isGone(writer) && hellos.received.get(writer)?.hello.wasOut === false;
    if (init.geometry.kind === 'disk' && hasWriterStayed) return false;
    const members = new Set([...this.#others(), ...joiners.all.map(({ nodeId }) => nodeId)]);
    return [...members].filter(isGone).length > 1;
  }

  /** Only this member knows which rings it has seen, so this cannot change the decision. */
  #judgeAbsence(): Pick<Activation, 'wasOnlyRestarted' | 'mayHaveBeenCutOff'> {
    const { ring, agreedRing, hellos, previous } = this.#core;
    const haveAllStates = ring.nodes.every((nodeId) => hellos.received.get(nodeId)?.hello.state != null);
    const isSameRing = sameRing(agreedRing, ring.id);
    const hasMissedRings = ring.mayHaveMissedRing || (previous.former !== null && !isSameRing);
    return {
      wasOnlyRestarted: isSameRing && haveAllStates,
      mayHaveBeenCutOff: hasMissedRings && !haveAllStates,
    };
  }

  /**
   * Another history was chosen. The group gets this member's marks and doubts, then this member takes a
   * snapshot.
   */
  #abandonHistory(): void {
    const core = this.#core;
    core.become('joining');
    if (core.state === null) return;
    const entries = core.previous.abandon(core.state, core.ring.id);
    core.state = null;
    core.commitTracker.newHistory();
    if (entries === null) return;
    core.counters.contributions++;
    for (const pack of packEntries(entries)) core.emit(MessageKind.ENTRIES, encodeEntries(pack));
  }

  /** Members that sent a hello, and whose state was not chosen, wait for a snapshot. */
  #expect(chosen: ReadonlySet<number>): void {
    const core = this.#core;
    core.transfers.waiting.clear();
    for (const [nodeId, { hello, nonce }] of core.hellos.received) {
      if (chosen.has(nodeId) || geometryProblem(hello.geometry, core.init.geometry) !== null) continue;
      core.transfers.waiting.set(nodeId, { nodeId, nonce, bootId: hello.bootId });
    }
  }
}

function bitmapOf(parts: readonly Uint32Array[], regionCount: number): RegionBitmap {
  const bitmap = new RegionBitmap(regionCount);
  for (const runs of parts) forRuns(runs, (region) => bitmap.set(region));
  return bitmap;
}
