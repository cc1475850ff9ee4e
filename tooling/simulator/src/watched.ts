import { imageBytes } from '@dmlog/log';
import { Checks } from './checks.js';
import type { Coverage } from './coverage.js';
import type { Device } from './device.js';
import { Legs } from './legs.js';
import { LOG_BLOCK_BYTES, LogDisk, regionsAt } from './log-disk.js';
import type { VolumeParameters } from './parameters.js';
import { Situations } from './situations.js';
import type { Volume } from './volume.js';

/** A mirror with what is checked of it. */
export class Watched implements Volume<Device> {
  readonly parameters: VolumeParameters;
  readonly legs: Legs;
  readonly disk: LogDisk | null;
  regionCount: number;
  regionsInUse: number;
  devices: readonly Device[] = [];
  #checks: Checks | null = null;
  #situations: Situations | null = null;

  constructor(parameters: VolumeParameters) {
    const { regionCount, regionCountMax, kind, startsEqual } = parameters;
    this.parameters = parameters;
    this.regionCount = regionCount;
    this.regionsInUse = regionCount;
    this.legs = new Legs(regionCount, startsEqual, regionCountMax);
    this.disk = kind === 'disk' ? new LogDisk(imageBytes(regionCountMax, LOG_BLOCK_BYTES)) : null;
    if (startsEqual) this.disk?.format(regionCount);
  }

  /** All nodes' devices of it are there. */
  watch(devices: readonly Device[], coverage: Coverage, isGentle: boolean): void {
    this.devices = devices;
    this.#checks = new Checks(this, devices, coverage, isGentle);
    this.#situations = new Situations(devices, this.#checks, coverage);
  }

  get checks(): Checks {
    return this.#checks as Checks;
  }

  get situations(): Situations {
    return this.#situations as Situations;
  }

  readonly isOut = (device: Device): boolean =>
    this.checks.outcasts?.isOut(device) === true || this.checks.outcasts?.isBehind(device) === true;

  readonly partingsOf = (device: Device): number => this.checks.outcasts?.partingsOf(device) ?? 0;

  readonly onWritten = (device: Device, region: number, partings: number): void => {
    if (!this.parameters.handlesErrors) this.checks.lostWrites.written(device, region);
    this.checks.outcasts?.wrote(device, region, partings);
    this.situations.wrote(device);
  };

  readonly onImageWritten = (device: Device, offset: number): void =>
    this.checks.outcasts?.wroteImage(device, regionsAt(offset, this.regionCount), this.disk as LogDisk);

  readonly readsAnything = (device: Device, region: number): boolean =>
    this.checks.mayReadOld(device, region);
}
