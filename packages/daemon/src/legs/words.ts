import type { LegOrder } from '@dmlog/log';

/**
 * Explains why a table with these devices in this order is refused: its first leg may lack acknowledged
 * writes. `order` is the log's verdict on them.
 */
export function staleReason(
  devices: readonly { readonly name: string; readonly deviceNumber: string | null }[],
  { order, standings, missing }: LegOrder,
): string {
  const nameOf = ({ name, deviceNumber }: (typeof devices)[number]): string => name || deviceNumber || '?';
  const [first] = devices;
  const firstName = first === undefined ? 'the first leg' : nameOf(first);
  const right = order === null ? undefined : devices[order[0] as number];
  if (right !== undefined)
    return `${firstName} lacks writes that were acknowledged without it, and ${nameOf(right)} has them: that one has to be the first leg`;
  const away = missing.map(nameOf).join(' or ');
  if (standings.includes('unknown'))
    return `the mirror went on without a leg, and nothing tells which of these disks that was: the one with all data was ${away} then`;
  return `${devices.map(nameOf).join(' and ')} lack${devices.length === 1 ? 's' : ''} writes that were acknowledged without ${devices.length === 1 ? 'it' : 'them'}; ${away || 'the leg that has them'} is missing`;
}
