/**
 * The check of the legs by all nodes, before any node gives up marks (rule: every node checks before a clear).
 * Pure.
 */
import * as z from 'zod';

/** The note that each node sends to the others. */
export const CheckNote = z.object({
  /** This node has flushed the legs, and asks the others to check theirs. Each request has a new number. */
  asks: z.number().nullable(),
  /** Requests after which this node has seen no leg fail, or has marked all that the leg may have lost. */
  confirms: z.array(z.number()),
});
export type CheckNote = z.infer<typeof CheckNote>;

/** Another node whose kernel may have a live table. */
export interface CheckPeer {
  /** Its daemon is away. */
  readonly isAbsent: boolean;
  /** Null: its daemon is older, and confirms nothing. */
  readonly note: CheckNote | null;
}

export const isConfirmed = (request: number, peers: readonly CheckPeer[]): boolean =>
  peers.every(({ isAbsent, note }) => !isAbsent && (note === null || note.confirms.includes(request)));

/** The requests that a check which begins now would answer. Empty: `own` confirms them all. */
export function requestsDue(own: CheckNote, others: readonly CheckNote[]): number[] {
  const requests = others.flatMap(({ asks }) => asks ?? []);
  return requests.every((request) => own.confirms.includes(request)) ? [] : requests;
}
