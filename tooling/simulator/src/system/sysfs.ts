/** In the place of `node:fs` and `node:fs/promises`, where the daemon reads /sys and /proc. */
import { innerUuid } from '@dmlog/device-mapper/internal';
import { caller, currentSystem, LOG_NUMBER, MIRROR_NUMBER, NO_ENTRY, READS_NUMBER } from './system.js';

const BLOCK = '/sys/dev/block';
const MIRROR = '/sys/block/dm-0';

export function readBootId(): string {
  return currentSystem()?.bootId ?? 'no system';
}

function split(path: string): { number: string; file: string } {
  const [number = '', ...rest] = path.slice(BLOCK.length + 1).split('/');
  return { number, file: rest.join('/') };
}

export async function realpath(path: string): Promise<string> {
  const { number } = split(path);
  if (number !== LOG_NUMBER && !caller().system.devices.has(number)) throw NO_ENTRY;
  return path;
}

function inFlightOf(number: string): string {
  const { system } = caller();
  return `${system.readsInFlight(number)} ${system.writesInFlight(number)}`;
}

function statOf(number: string): string {
  const device = caller().system.devices.get(number);
  return `${device?.readsEnded ?? 0} 0 0 0 ${device?.writesEnded ?? 0}`;
}

export async function readFile(path: string): Promise<string> {
  const { number, file } = split(path);
  if (path === `${MIRROR}/dev`) return MIRROR_NUMBER;
  if (file === 'inflight') return caller().later(() => inFlightOf(number));
  if (file === 'stat') return statOf(number);
  if (file === 'holders/dm-0/dev') return MIRROR_NUMBER;
  if (file === 'holders/dm-100/dev') return READS_NUMBER;
  if (file === 'holders/dm-100/dm/uuid') return innerUuid('', 'reads');
  const slave = /^holders\/dm-0\/slaves\/(.*)\/dev$/.exec(file)?.[1];
  if (slave === LOG_NUMBER) return slave;
  const device = caller().system.devices.get(slave ?? number);
  const text = slave === undefined ? device?.attributes[file] : device?.number;
  if (text === undefined) throw NO_ENTRY;
  return text;
}

export const readShortFile = readFile;

export function readdir(path: string): Promise<string[]> {
  const { system } = caller();
  const { number, file } = split(path);
  return caller().later(() => {
    if (path === '/sys/block') return system.mirror === null ? [] : ['dm-0'];
    if (path === `${MIRROR}/slaves`) return [...system.held];
    if (path === BLOCK) return [...system.devices.keys()];
    if (file === 'holders')
      return [
        ...(system.held.includes(number) ? ['dm-0'] : []),
        ...(system.readDevice?.held.includes(number) ? ['dm-100'] : []),
      ];
    if (file === 'holders/dm-0/slaves') return [...system.held];
    if (file === 'slaves' && system.hasStackedLegs) return ['dm-1', 'dm-2'];
    throw NO_ENTRY;
  });
}

/** Devices are named by their numbers, and no loop device has a file behind it. */
export async function stat(): Promise<never> {
  throw NO_ENTRY;
}

/** Only the watch of health follows links. */
export const readlink = stat;
