import type { LegOrder } from '@dmlog/log/internal';

export const legName = ({
  name,
  deviceNumber,
}: {
  readonly name: string;
  readonly deviceNumber: string | null;
}): string => name || deviceNumber || '?';

/**
 * Explains why a table with these devices in this order is refused: its first leg may lack acknowledged
 * writes. `order` is the log's verdict on them.
 */
export function staleReason(
  devices: readonly { readonly name: string; readonly deviceNumber: string | null }[],
  { order, standings, missing }: LegOrder,
): string {
  const [first] = devices;
  const firstName = first === undefined ? 'the first leg' : legName(first);
  const right = order === null ? undefined : devices[order[0] as number];
  if (right !== undefined)
    return `${firstName} lacks writes that were acknowledged without it, and ${legName(right)} has them: that one has to be the first leg`;
  const away = missing.map(legName).join(' or ');
  if (standings.includes('unknown'))
    return `the mirror went on without a leg, and nothing tells which of these disks that was: the one with all data was ${away} then`;
  return `${devices.map(legName).join(' and ')} lack${devices.length === 1 ? 's' : ''} writes that were acknowledged without ${devices.length === 1 ? 'it' : 'them'}; ${away || 'the leg that has them'} is missing`;
}

export const OUTDATED_LOG =
  'the log device is outdated: the log has moved to another device, and only that one tells which leg has all data';
export const UNREADABLE_LOG = 'the log device cannot be read, and only it tells which leg has all data';

/** Explains that an image is not trusted, and what follows. */
export const untrustedImageMessage = (reason: string, isFirstLegUntrusted: boolean): string =>
  isFirstLegUntrusted
    ? `THE FIRST LEG MAY BE WITHOUT THE DATA: ${reason}. Nothing is copied, as that would destroy what the other legs hold; until then this mirror reads and writes its first leg alone. Stop using it, and load a table that names a leg with the data first; or, if the first leg is right, one with the argument sync`
    : `THE LOG IS NOT OF THIS MIRROR AS IT IS NOW: ${reason}. Its content is not trusted: the first leg is copied to the others`;
