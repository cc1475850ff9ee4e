/** Legs as the nodes of a cluster name them to each other: by identity, and without a node's device numbers. Pure. */

import { LEG_IDENTITY_BYTES, RECORD_LEGS_MAX } from '@dmlog/log/internal';
import * as z from 'zod';
import type { Leg, MirrorLegs } from './legs.js';

export const Count = z.number().int().min(0);
export const Identity = z.string().regex(new RegExp(`^[0-9a-f]{${2 * LEG_IDENTITY_BYTES}}$`));

const Fields = z.object({
  identity: Identity,
  name: z.string(),
  offsetSectors: Count,
  staleSince: Count.nullable(),
  isNew: z.boolean(),
});

export const sharedLeg = (fields: z.infer<typeof Fields>): Leg => ({
  ...fields,
  id: fields.identity,
  deviceNumber: null,
  sequence: null,
});

export const LegSchema: z.ZodType<Leg> = Fields.transform(sharedLeg);

export const MirrorLegsSchema: z.ZodType<MirrorLegs> = z.object({
  used: z.array(LegSchema).min(1).max(RECORD_LEGS_MAX),
  missing: z.array(LegSchema).max(RECORD_LEGS_MAX),
});

/** A replacer for `JSON.stringify`. Of each leg in a note it keeps what {@link LegSchema} reads. */
export function withSentLegs(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || !('deviceNumber' in value)) return value;
  const { identity, name, offsetSectors, staleSince, isNew } = value as Leg;
  return { identity, name, offsetSectors, staleSince, isNew };
}
