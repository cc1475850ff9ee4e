import * as z from 'zod';

/** A leg as the log device records it. */
export const LegStatus = z.object({
  /** `sdb`; empty where it is not known. */
  name: z.string(),
  /** `major:minor` when the table was made. */
  deviceNumber: z.string().nullable(),
  /** A digest of its WWID or device-mapper uuid; null: it has neither. Older daemons leave it out. */
  identity: z.string().nullable().optional(),
  /**
   * `complete`: it has all data. `copying`: it is in the table and is being rebuilt. `missing`: the mirror
   * goes on without it.
   */
  state: z.enum(['complete', 'copying', 'missing']),
  /** Since when it lacks data, ISO 8601; null: it does not. */
  staleSince: z.string().nullable(),
});
export type LegStatus = z.infer<typeof LegStatus>;

/** A `SavedLegs` of @dmlog/log, in its file and in a daemon's status. */
export const SavedLegsSchema = z.object({
  uuid: z.string(),
  mirror: z.string().optional(),
  targetSectors: z.number().optional(),
  devices: z
    .array(
      z.object({
        identity: z.string().nullable(),
        deviceNumber: z.string().nullable(),
        sequence: z.number().nullable(),
        offsetSectors: z.number(),
        name: z.string(),
        staleSince: z.number().nullable(),
        isNew: z.boolean(),
      }),
    )
    .readonly(),
  inTable: z.number(),
  boot: z.string().nullable(),
  failedLog: z.object({ device: z.string(), since: z.number() }).optional(),
  stamp: z.number().optional(),
});
