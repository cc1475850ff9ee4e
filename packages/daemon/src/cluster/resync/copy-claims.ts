import { parseJson } from '@dmlog/base';
import type { Replica } from '@dmlog/cluster';
import { Presence, Topic } from '@dmlog/cluster/internal';
import { ClaimNote, type ClaimPeer, claimStep, NO_CLAIMS, withCopied } from '@dmlog/legs/internal';
import type { RuntimeRecord } from '../../state/runtime-record.js';

interface CopyClaimsInit {
  readonly replica: Pick<Replica, 'controls' | 'state' | 'member' | 'mirror' | 'operational'>;
  readonly kept: RuntimeRecord | null;
  /** The lost nodes that may still write. */
  readonly unfenced: () => readonly number[];
  /** This node's table was in use before any daemon that left a state. */
  readonly hasLostState: () => boolean;
}

/** Exchanges this node's claims on given-up regions with the group. `claimStep` decides. */
export class CopyClaims {
  readonly #init: CopyClaimsInit;
  #own = NO_CLAIMS;
  #heard = new Map<number, ClaimNote>();
  /** Also of the nodes whose daemons have left. Their kernels go on writing. */
  readonly #lastHeard = new Map<number, ClaimNote>();
  /** Not in the note, because an older daemon would take them for copied. */
  readonly #skipped = new Set<number>();
  #hasHeardOfLoss = false;
  #revision = -1;

  constructor(init: CopyClaimsInit) {
    this.#init = init;
    const { copied, hasLostClaims } = parseJson(ClaimNote, init.kept?.read()) ?? NO_CLAIMS;
    if (copied.length > 0 || hasLostClaims) this.#announce({ copied, hasLostClaims });
  }

  /** See `ClaimNote.hasLostClaims`. */
  get areLost(): boolean {
    return this.#own.hasLostClaims === true;
  }

  /** Whether this node's kernel may use the region. */
  isCopied(region: number): boolean {
    return this.#skipped.has(region) || this.#own.copied.includes(region);
  }

  /**
   * Asks for the region that the kernel waits for; null: none. True: this node has to copy it now. Call it after
   * each step, except during that copy.
   */
  claim(region: number | null): boolean {
    const { member, operational } = this.#init.replica;
    if (region === null) this.#setClaim(null);
    if (region === null || member === null || !operational) return false;
    const { nodeId } = member.self;
    const isHeard = this.#own.claim === region && this.#heard.get(nodeId)?.serial === this.#own.serial;
    const step = claimStep(region, nodeId, isHeard, this.#peersOf(nodeId));
    if (step === 'adopt') this.copied(region);
    else this.#setClaim(step === 'yield' ? null : region);
    return step === 'copy';
  }

  /** The stale legs were offered the claimed region. */
  copied(region: number): void {
    const { state, member } = this.#init.replica;
    const marks = state?.nodes.get(member?.self.nodeId ?? 0)?.marks;
    const copied = withCopied(this.#own.copied, region, (one) => marks?.get(one) !== false);
    this.#announce({ claim: null, copied });
    this.#init.kept?.write(this.#own);
  }

  /** The claimed region goes without its copy. Only while {@link areLost}. */
  skip(region: number): void {
    this.#skipped.add(region);
    this.#setClaim(null);
  }

  /** Call it after each step of the replica. */
  afterStep(): void {
    const { state, controls, mirror } = this.#init.replica;
    if (controls.notes.revision !== this.#revision) this.#receiveNotes();
    const hasClaims = this.#own.claim !== null || this.#own.copied.length > 0;
    const areNeeded = mirror !== 'suspended' && state?.givenUp.count !== 0;
    const areLost = this.#init.hasLostState() || (areNeeded && (this.areLost || this.#hasHeardOfLoss));
    if (!areNeeded && this.#skipped.size > 0) this.#skipped.clear();
    if (areLost === this.areLost && (areNeeded || !hasClaims)) return;
    this.#announce({ ...(!areNeeded && { claim: null, copied: [] }), hasLostClaims: areLost || undefined });
    this.#init.kept?.write(areNeeded || areLost ? this.#own : null);
  }

  #receiveNotes(): void {
    const { controls, state, operational } = this.#init.replica;
    this.#revision = controls.notes.revision;
    this.#heard = new Map();
    // A node's notes come before it takes part, so a node without a note has no claims.
    for (const { nodeId, presence } of operational ? (state?.nodes.values() ?? []) : [])
      if (presence !== Presence.ABSENT) this.#lastHeard.set(nodeId, NO_CLAIMS);
    for (const [nodeId, text] of controls.notes.received(Topic.CLAIMS)) {
      const note = parseJson(ClaimNote, text) ?? NO_CLAIMS;
      this.#heard.set(nodeId, note);
      this.#lastHeard.set(nodeId, note);
    }
    const known = [...this.#lastHeard].filter(
      ([nodeId]) => this.#heard.has(nodeId) || state?.nodes.has(nodeId),
    );
    this.#hasHeardOfLoss = known.some(([, { hasLostClaims }]) => hasLostClaims);
  }

  #peersOf(self: number): ClaimPeer[] {
    const { replica, unfenced } = this.#init;
    const running = [...(replica.state?.nodes.values() ?? [])]
      .filter(({ nodeId, presence }) => nodeId !== self && presence !== Presence.SUSPENDED)
      .map(({ nodeId, presence }) => ({
        nodeId,
        note:
          presence === Presence.ABSENT
            ? (this.#lastHeard.get(nodeId) ?? null)
            : (this.#heard.get(nodeId) ?? NO_CLAIMS),
      }));
    return [
      ...running,
      ...unfenced().map((nodeId) => ({ nodeId, note: this.#lastHeard.get(nodeId) ?? null })),
    ];
  }

  #setClaim(claim: number | null): void {
    if (claim !== this.#own.claim) this.#announce({ claim });
  }

  #announce(change: Partial<ClaimNote>): void {
    this.#own = { ...this.#own, ...change, serial: this.#own.serial + 1 };
    this.#init.replica.controls.notes.publish(Topic.CLAIMS, this.#own);
  }
}
