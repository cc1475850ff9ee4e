import { COPY_BLOCK_BYTES } from '@dmlog/legs/internal';
import { CommandFailure, ExitCode } from '../common/failure.js';
import type { TypedDevice } from '../devices/block-device.js';
import type { MirrorEnvironment } from '../environment/environment.js';
import { isLeftToMultipath, liesOnMirror, tablesBy, tryLabelOf } from '../labels/scan.js';
import { requireWritable } from './device-fit.js';
import { requireEmpty } from './mirror-checks.js';

const refusal = (message: string): CommandFailure =>
  new CommandFailure(ExitCode.USAGE, `${message}; nothing was changed`);

/** @throws CommandFailure if the device must not get a label of the mirror `name`. `force` overwrites content. */
export async function requireLabelFit(
  device: TypedDevice,
  { name, force }: { readonly name: string; readonly force: boolean },
  environment: MirrorEnvironment,
): Promise<void> {
  const { word, number, content, sectorBytes = 0, holders } = device;
  requireWritable(device);
  if (sectorBytes > COPY_BLOCK_BYTES)
    throw refusal(
      `${word} has sectors of ${sectorBytes} bytes, and a label needs ${COPY_BLOCK_BYTES} or less`,
    );
  const reading = force || holders.length > 0 ? null : await tryLabelOf(number);
  if (reading?.kind === 'label')
    throw refusal(
      `${word} has a label of the mirror ${reading.label.name}: see dmlogctl examine ${word}. --force overwrites it`,
    );
  const isIgnored = force && typeof content === 'object';
  requireEmpty(isIgnored ? { ...device, content: { isLog: false, signatures: [] } } : device, name);
  if (await isLeftToMultipath(number))
    throw refusal(
      `${word} is a path that multipath claims, or udev has not seen it yet: name its multipath device`,
    );
  if (await liesOnMirror(number, tablesBy(environment.dmsetup)))
    throw refusal(`${word} lies on a mirror of dmlog, where no label is looked for: name another disk`);
}
