import { errorText, POLL_MS, pollFor } from '@dmlog/base';
import { allTables, type Dmsetup, parseMirrorLine, readDevice, reloadDevice } from '@dmlog/device-mapper';
import {
  devicesOf,
  loadCommand,
  mapperUuidOf,
  mirrorNameOf,
  withLegFirst,
} from '@dmlog/device-mapper/internal';
import type { Logger } from '../base/logging.js';

/** Longer than a removal takes to begin; the kernel repeats RESUME after 15 s. */
const REMOVAL_MS_MAX = 10_000;

/** What became of a mirror whose first leg is stale. */
interface RefusedStart {
  /**
   * `removed`: the mirror went before any process could open it. `in-use`: it is open already, because the
   * table came by a reload.
   */
  readonly kind: 'removed' | 'in-use';
  readonly name: string;
  /** Creates the mirror again, or reloads its table. By default the new table has the right leg first. */
  readonly again: (change?: (lines: readonly string[]) => string[]) => Promise<void>;
}

interface StaleStart {
  readonly uuid: string;
  readonly why: string;
  readonly rightFirst: number | null;
  /** The caller searches for a complete leg that the table lacks. */
  readonly waits?: boolean;
  /** If the mirror is in use, the caller waits for its log device, and logs that. */
  readonly awaitsLog?: boolean;
  readonly isLabelled?: boolean;
  /** No leg lacks data. A table from the present record would start. */
  readonly isOutdated?: boolean;
}

export interface DmsetupPair {
  readonly ask: Dmsetup;
  readonly act: Dmsetup;
}

/**
 * Stops a mirror that must not start, logs why, and corrects its table if possible. False: the mirror was not
 * removed, as it is in use. Never rejects.
 *
 * @param leavesOpen the caller corrects the table of a mirror that is in use.
 */
export async function stopStart(
  dmsetup: DmsetupPair,
  logger: Logger,
  { uuid, why, rightFirst, waits, awaitsLog, isLabelled, isOutdated }: StaleStart,
  leavesOpen = false,
): Promise<boolean> {
  try {
    const refused = await refuseStart(dmsetup, uuid, rightFirst);
    if (refused === null) return true;
    const { kind, again } = refused;
    if (kind === 'in-use' && awaitsLog === true) return false;
    const name = mirrorNameOf(refused.name);
    const what =
      kind === 'removed'
        ? `MIRROR ${name} IS NOT STARTED AS ITS TABLE SAYS`
        : `MIRROR ${name} HAS A TABLE THAT LOSES DATA`;
    const meanwhile =
      waits === true && kind === 'in-use'
        ? 'writes wait until a leg with all data is found and put first; '
        : '';
    const force =
      isLabelled === true
        ? `take it down, then dmlogctl up ${name} --force`
        : `dmlogctl mirror create ${name} --sync sync, that leg first`;
    const remedy =
      isOutdated === true
        ? `run dmlogctl up ${name} again`
        : `${meanwhile}to begin with what the first leg of a table has all the same, and lose the rest: ${force}`;
    const next = rightFirst !== null ? 'it gets the same table with the right leg first' : remedy;
    logger.error({ uuid, mirror: name }, `${what}: ${why}; ${next}`);
    // The correction is deferred, because both creation and reload wait until RESUME is answered.
    if (rightFirst !== null && (kind === 'removed' || !leavesOpen))
      setImmediate(() => void again().catch((error: unknown) => logNotCorrected(logger, uuid, name, error)));
    return kind === 'removed';
  } catch (error) {
    logNotCorrected(logger, uuid, uuid, error);
    return false;
  }
}

function logNotCorrected(logger: Logger, uuid: string, name: string, error: unknown): void {
  logger.error(
    { uuid, err: error },
    `the table of ${name} could not be corrected: ${errorText(error)}; do not use the mirror before it is: dmlogctl mirror create names the right leg first`,
  );
}

/**
 * Stops a mirror before its RESUME is answered. While RESUME waits, the kernel allows the removal of a device
 * that is not open, and refuses to open it from then on. So no stale data is ever read. Null: no device has
 * this log.
 *
 * @param ask runs queries. It must not wait for `act`, whose commands wait for RESUME.
 */
export async function refuseStart(
  { ask, act }: DmsetupPair,
  uuid: string,
  rightFirst: number | null,
): Promise<RefusedStart | null> {
  const [found] = devicesOf(uuid, await allTables(ask));
  if (found === undefined) return null;
  const { name } = found;
  const reorder = (lines: readonly string[]): string[] =>
    lines.map((line) =>
      rightFirst !== null && parseMirrorLine(line)?.log.uuid === uuid ? withLegFirst(line, rightFirst) : line,
    );
  const device = await readDevice(ask, name, found.lines);
  const mapperUuid = await mapperUuidOf(ask, name);
  // The removal ends only after RESUME was answered.
  const removal = act(['remove', name]).then(
    () => true,
    () => false,
  );
  const kind = (await isBeingRemoved(ask, name, removal)) ? 'removed' : 'in-use';
  const again = async (change = reorder): Promise<void> => {
    if (!(await removal)) {
      await reloadDevice(act, await readDevice(ask, name), change);
      return;
    }
    const [, ...flags] = loadCommand(device);
    const identity = mapperUuid === '' ? [] : ['--uuid', mapperUuid];
    await act(['create', ...flags, ...identity], `${change(device.typedLines).join('\n')}\n`);
  };
  return { kind, name, again };
}

/** Whether the device's name has disappeared, which happens before the removal ends. */
async function isBeingRemoved(ask: Dmsetup, name: string, removal: Promise<boolean>): Promise<boolean> {
  let ended: boolean | null = null;
  void removal.then((isRemoved) => {
    ended = isRemoved;
  });
  const probe = async (): Promise<boolean | undefined> =>
    ended ??
    ask(['info', name]).then(
      () => undefined,
      () => true,
    );
  return (await pollFor(probe, REMOVAL_MS_MAX, { pollMs: POLL_MS.step })) ?? ended === true;
}
