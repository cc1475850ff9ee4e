import { type FlapState, legFailed, legSeen, NO_FLAPS } from '../failover/flap-backoff.js';
import { absentOf, sortLabels } from '../labels/epochs.js';
import { type Label, TAGS_MAX } from '../labels/label.js';
import type { Roster } from './copy-format.js';

/** A log device as it was just read. */
export interface SeenCopy {
  readonly label: Label;
  readonly roster: Roster | null;
}

/** An epoch in which writes of the log were acknowledged. */
export interface SettledEpoch {
  readonly epoch: number;
  readonly tag: string;
}

/** `current`: a member. `joining`: it gets the log with the next write. `missing`: it is away, or fails. */
export type CopyState = 'current' | 'joining' | 'missing';

export const newestRoster = (rosters: readonly (Roster | null)[]): Roster | null =>
  rosters.reduce((best, roster) => ((roster?.sequence ?? -1) > (best?.sequence ?? -1) ? roster : best), null);

/** What a daemon knows of the log devices of one mirror, and which of them are to have the log. Pure. */
export class CopyTracker {
  roster: Roster | null = null;
  /** The newest settled epoch that this node has read, or received from another node. */
  settled: SettledEpoch | null = null;
  #label: Label | null = null;
  #present: readonly string[] = [];
  readonly #admitted = new Set<string>();
  readonly #flaps = new Map<string, FlapState>();

  /** Takes in the result of a probe. `copies`: all devices that can be read. */
  update(copies: readonly SeenCopy[], nowMs: number): void {
    const { newest, usable } = sortLabels(copies);
    this.roster = newestRoster([this.roster, ...copies.map(({ roster }) => roster)]);
    this.#present = usable.map(({ label }) => label.leg);
    if (newest !== null && this.isCurrent(newest.label)) {
      const { epoch, settled, tags } = newest.label;
      this.#label = newest.label;
      this.hear({ epoch: settled, tag: tags[epoch - settled] ?? '' });
    }
    this.#admitted.clear();
    for (const id of this.ids) {
      const { next, verdict } = legSeen(this.#flaps.get(id) ?? NO_FLAPS, this.#present.includes(id), nowMs);
      this.#flaps.set(id, next);
      if (verdict === 'take') this.#admitted.add(id);
    }
  }

  /** Records an epoch that is known to be settled. Released types contain this name. */
  hear(settled: SettledEpoch): void {
    if (settled.epoch > (this.settled?.epoch ?? 0)) this.settled = settled;
  }

  /** False: the log has gone on without the devices that have this label. */
  isCurrent({ epoch, tags }: Label): boolean {
    const { settled } = this;
    return (
      settled === null || epoch - settled.epoch >= TAGS_MAX || tags[epoch - settled.epoch] === settled.tag
    );
  }

  /** Records that a write of the log to this device has failed. */
  failed(id: string, nowMs: number): void {
    if (!this.#admitted.delete(id) && !this.#members.includes(id)) return;
    this.#flaps.set(id, legFailed(this.#flaps.get(id) ?? NO_FLAPS, nowMs));
  }

  /** The devices that are to be the members after `label`. One that was removed stays until another has the log. */
  wanted(label: Label): string[] {
    const members = absentOf(label, []);
    const wanted = this.ids.filter((id) => members.includes(id) || this.#admitted.has(id));
    const hasMember = wanted.some((id) => members.includes(id) && this.#present.includes(id));
    return hasMember ? wanted : [...new Set([...members, ...wanted])];
  }

  /** The members have to change, which takes a write of the log. */
  get isDue(): boolean {
    const members = this.#members;
    if (this.#label === null || !members.some((id) => this.#present.includes(id))) return false;
    const next = this.wanted(this.#label).filter((id) => this.#present.includes(id));
    return next.length !== members.length || next.some((id) => !members.includes(id));
  }

  /** The devices of the roster, and members that have yet to leave. */
  get ids(): string[] {
    const leaving = this.roster === null || !this.roster.ids.some((id) => this.#members.includes(id));
    return [...new Set([...(this.roster?.ids ?? []), ...(leaving ? this.#members : [])])];
  }

  stateOf(id: string): CopyState {
    if (this.#members.includes(id)) return this.#present.includes(id) ? 'current' : 'missing';
    const hasSource = this.#members.some((member) => this.#present.includes(member));
    return hasSource && this.#admitted.has(id) ? 'joining' : 'missing';
  }

  get #members(): string[] {
    return this.#label !== null && this.isCurrent(this.#label) ? absentOf(this.#label, []) : [];
  }
}
