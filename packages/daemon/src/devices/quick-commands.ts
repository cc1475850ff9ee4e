/** The commands of a failover that need no process. Writes wait for them when a leg has died. */

import { listDirectory, readAttribute, SYSTEM_ROOTS } from '@dmlog/block-device/internal';
import { type Dmsetup, type LiveDevice, readDevice } from '@dmlog/device-mapper';
import { STAND_IN_UUID } from '@dmlog/device-mapper/internal';
import { findMirror, mapperControl } from './live-mirror.js';
import type { InspectedDevice } from './mapper-control.js';

/** dmsetup and the kernel spell such a name alike, and it fits into a stand-in's uuid. */
const PLAIN_NAME = /^[\w.+-]{1,110}$/;

const attributesOf = ({ lines, hasInactive, isSuspended, readOnly }: InspectedDevice): string =>
  [lines.length > 0 ? 'L' : '-', hasInactive ? 'I' : '-', isSuspended ? 's' : '-', readOnly ? 'r' : 'w'].join(
    '',
  );

async function dependenciesOf({ deviceNumber }: InspectedDevice): Promise<string | null> {
  const slaves = `${SYSTEM_ROOTS.sysfsRoot}/dev/block/${deviceNumber}/slaves`;
  const names = await listDirectory(slaves);
  const numbers = await Promise.all(names.map((name) => readAttribute(`${slaves}/${name}/dev`)));
  // A pulled disk has no number in sysfs.
  if (numbers.includes(null)) return null;
  return `${numbers.length} dependencies\t: ${numbers.map((one) => `(${one?.replace(':', ', ')})`).join(' ')}`;
}

/** The output of dmsetup, by its arguments before the device's name. Null: dmsetup has to run. */
const ANSWERS = new Map<string, (device: InspectedDevice) => Promise<string | null> | string | null>([
  ['info -c --noheadings -o attr', attributesOf],
  ['info -c --noheadings --separator : -o major,minor', ({ deviceNumber }) => deviceNumber],
  // sysfs also lists the devices of an inactive table.
  ['deps', (device) => (device.hasInactive === true ? null : dependenciesOf(device))],
]);

/** Wraps `run`. Some queries, and the creation and removal of stand-ins, become ioctls. */
export function withQuickCommands(run: Dmsetup): Dmsetup {
  /** The stand-ins that an ioctl made. dmsetup removes the others, as it may have made a node for them. */
  const ownStandIns = new Set<string>();
  return async (args, input) => {
    const control = mapperControl();
    const [verb, created = '', , uuid = '', , line = ''] = args;
    const name = verb === 'create' ? created : (args.at(-1) ?? '');
    if (control === null || !PLAIN_NAME.test(name)) return run(args, input);
    if (verb === 'create' && uuid.startsWith(STAND_IN_UUID)) {
      await control.create(name, uuid, line);
      ownStandIns.add(name);
      return '';
    }
    if (verb === 'remove' && ownStandIns.delete(name)) return control.removeDeferred({ name }).then(() => '');
    const answer = ANSWERS.get(args.slice(0, -1).join(' '));
    const device = answer && (await control.inspect({ name }));
    return (device == null ? null : await answer?.(device)) ?? run(args, input);
  };
}

/** The mirror with this log that holds the device `below`. Null: it was not found this way, or is being changed. */
export async function findLiveMirror(run: Dmsetup, uuid: string, below: string): Promise<LiveDevice | null> {
  const found = await findMirror(uuid, below).catch(() => null);
  const seen = found && (await mapperControl()?.inspect(found.deviceNumber));
  if (seen == null || !PLAIN_NAME.test(seen.name)) return null;
  const device = await readDevice(run, seen.name, seen.lines);
  return device.state === 'live' ? device : null;
}
