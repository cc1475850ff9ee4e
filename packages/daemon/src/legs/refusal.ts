import {
  type Dmsetup,
  devicesOf,
  exchangeTable,
  loadCommand,
  parseMirrorLine,
  readDevice,
  withLegFirst,
} from '@dmlog/device-mapper';

/** Longer than a removal takes to begin; the kernel repeats RESUME after 15 s. */
const REMOVAL_MS_MAX = 10_000;
const POLL_MS = 20;

/** What became of a mirror whose first leg is stale. */
export interface RefusedStart {
  /**
   * `removed`: the mirror went before any process could open it. `in-use`: it is open already, because the
   * table came by a reload.
   */
  readonly kind: 'removed' | 'in-use';
  readonly name: string;
  /** Makes it anew, or gives it another table, with the right leg first. */
  readonly again: () => Promise<void>;
}

/**
 * Stops a mirror before its RESUME is answered. While RESUME waits, the kernel allows the removal of a device
 * that is not open, and refuses to open it from then on. So no stale data is ever read. Null: no device has
 * this log.
 *
 * @param ask for questions; must not wait for what `act` does, as that waits for RESUME.
 */
export async function refuseStart(
  { ask, act }: { readonly ask: Dmsetup; readonly act: Dmsetup },
  uuid: string,
  rightFirst: number | null,
): Promise<RefusedStart | null> {
  const [found] = devicesOf(uuid, await ask(['table']));
  if (found === undefined) return null;
  const { name } = found;
  const change = (lines: readonly string[]): string[] =>
    lines.map((line) =>
      rightFirst !== null && parseMirrorLine(line)?.log.uuid === uuid ? withLegFirst(line, rightFirst) : line,
    );
  const device = await readDevice(ask, name, found.lines);
  const mapperUuid = (await ask(['info', '-c', '--noheadings', '-o', 'uuid', name])).trim();
  // Ends after RESUME was answered.
  const removal = act(['remove', name]).then(
    () => true,
    () => false,
  );
  const kind = (await isGoing(ask, name, removal)) ? 'removed' : 'in-use';
  const again = async (): Promise<void> => {
    if (!(await removal)) {
      await exchangeTable(act, await readDevice(ask, name), change);
      return;
    }
    const [, ...flags] = loadCommand(device);
    const identity = mapperUuid === '' ? [] : ['--uuid', mapperUuid];
    await act(['create', ...flags, ...identity], `${change(device.typedLines).join('\n')}\n`);
  };
  return { kind, name, again };
}

/** Whether the name is gone, which comes before the end of the removal. */
async function isGoing(ask: Dmsetup, name: string, removal: Promise<boolean>): Promise<boolean> {
  let ended: boolean | null = null;
  void removal.then((isRemoved) => {
    ended = isRemoved;
  });
  const until = performance.now() + REMOVAL_MS_MAX;
  while (ended === null && performance.now() < until) {
    const isThere = await ask(['info', name]).then(
      () => true,
      () => false,
    );
    if (!isThere) return true;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
  return ended === true;
}
