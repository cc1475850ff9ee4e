import type { GroupMember } from '../group/contract.js';
import { decodeTarget, encodeTarget } from './messages.js';

/** What a note is about. A member ignores topics that it does not know. */
export const Topic = {
  FENCING: 1,
  LEGS: 2,
  LOG: 3,
  LOG_COPIES: 4,
  CHECKS: 5,
  LATE_WRITE: 6,
  CLAIMS: 7,
  KERNELS: 8,
  /** Empty. The sender can apply the entry DEPARTED. */
  DEPARTURES: 9,
} as const;
export type Topic = (typeof Topic)[keyof typeof Topic];

/** No node has this id, so daemons that know no notes take them for refusals of another member. */
const NO_NODE = 0;

/**
 * Messages between members that are outside the replicated state. A member has one note per topic, and the
 * latest counts. It repeats its notes for each ring and each joining member, before its hello and before any
 * snapshot. So a member that takes part has received the notes of the member that gave it the state.
 *
 * On the wire a note is a REFUSAL for node 0, with the topic in place of the nonce, and ASCII text.
 */
export class Notes {
  /** Grows with each change of the received notes. */
  revision = 0;
  readonly #own = new Map<Topic, string>();
  readonly #unsent = new Set<Topic>();
  readonly #received = new Map<number, { readonly pid: number; readonly texts: Map<number, string> }>();

  get hasUnsent(): boolean {
    return this.#unsent.size > 0;
  }

  /** Sets this member's note. `replacer`: as for `JSON.stringify`. */
  publish(topic: Topic, value: object, replacer?: (key: string, value: unknown) => unknown): void {
    const text = JSON.stringify(value, replacer).replace(/[^ -~]/g, asEscape);
    if (this.#own.get(topic) === text) return;
    this.#own.set(topic, text);
    this.#unsent.add(topic);
  }

  /** The notes of this ring by node, this member's own included once it was delivered. They are JSON. */
  received(topic: Topic): Map<number, string> {
    const notes = new Map<number, string>();
    for (const [nodeId, { texts }] of this.#received) {
      const text = texts.get(topic);
      if (text !== undefined) notes.set(nodeId, text);
    }
    return notes;
  }

  /** Whether {@link received} has a note of this node. */
  has(topic: Topic, nodeId: number): boolean {
    return this.#received.get(nodeId)?.texts.has(topic) === true;
  }

  /** Payloads to send: of all notes, or of those that have changed. */
  take(all: boolean): Uint8Array[] {
    const notes = [...this.#own].filter(([topic]) => all || this.#unsent.has(topic));
    this.#unsent.clear();
    return notes.map(([topic, text]) =>
      encodeTarget(
        { nodeId: NO_NODE, nonce: topic, attempt: 0 },
        Uint8Array.from(text, (character) => character.charCodeAt(0)),
      ),
    );
  }

  /** Takes the payload of a REFUSAL, if it is a note. */
  receive({ nodeId, pid }: GroupMember, payload: Uint8Array): void {
    const note = decodeTarget(payload);
    if (note?.target.nodeId !== NO_NODE || !TOPICS.includes(note.target.nonce)) return;
    const texts = this.#received.get(nodeId)?.texts ?? new Map<number, string>();
    texts.set(note.target.nonce, Array.from(note.rest, (byte) => String.fromCharCode(byte)).join(''));
    this.#received.set(nodeId, { pid, texts });
    this.revision++;
  }

  left({ nodeId, pid }: GroupMember): void {
    if (this.#received.get(nodeId)?.pid === pid) this.#received.delete(nodeId);
    this.revision++;
  }

  /** Another ring begins. */
  forget(): void {
    this.#received.clear();
    this.revision++;
  }

  /** @deprecated Use {@link publish}. */
  say(...args: Parameters<Notes['publish']>): ReturnType<Notes['publish']> {
    return this.publish(...args);
  }

  /** @deprecated Use {@link received}. */
  heard(...args: Parameters<Notes['received']>): ReturnType<Notes['received']> {
    return this.received(...args);
  }

  /** @deprecated Use {@link receive}. */
  hear(...args: Parameters<Notes['receive']>): ReturnType<Notes['receive']> {
    return this.receive(...args);
  }
}

const TOPICS: readonly number[] = Object.values(Topic);

const asEscape = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
