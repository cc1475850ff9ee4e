/** A seed's millions say which kind of world it plays. These are the seeds before the first of each kind. */
export const FAMILIES = {
  logs: 0,
  'dead legs': 1_000_000,
  fencing: 2_000_000,
  'shared dead legs': 3_000_000,
} as const;
export type Family = keyof typeof FAMILIES;

export function familyOf(seed: number): Family {
  return (Object.keys(FAMILIES) as Family[]).findLast((name) => seed > FAMILIES[name]) ?? 'logs';
}
