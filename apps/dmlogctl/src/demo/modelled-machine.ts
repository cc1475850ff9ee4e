import { type NamedLeg, surveyLine } from '@dmlog/block-device/internal';
import type { DaemonParts } from '@dmlog/daemon';
import { type LabelledDisks, type OpenedStore, openLabelledStore, permitted } from '@dmlog/daemon/internal';
import type { Dmsetup } from '@dmlog/device-mapper';
import { LABELLED, logUuidOf } from '@dmlog/device-mapper/internal';
import { ModelledKernel } from '@dmlog/testing';
import { DATA_OFFSET_SECTORS, DEMO_MAJOR, ModelledDisk, REGION_SECTORS } from './modelled-disk.js';
import { labelDisks, standIn } from './modelled-labels.js';
import { ModelledMirror } from './modelled-mirror.js';

/** A mirror with what lies below it. */
interface Stack {
  readonly mirror: ModelledMirror;
  /** In the labels. */
  readonly id: string;
  readonly anchor: string;
  readonly disks: LabelledDisks;
}

/** Disks, mirrors and dmsetup in memory. A daemon that gets {@link ModelledMachine.parts} takes them for real. */
export class ModelledMachine {
  readonly disks: ModelledDisk[] = [];
  readonly #kernel = new ModelledKernel();
  readonly #stacks: Stack[] = [];
  /** The device numbers of the stand-ins for missing legs, by name. */
  readonly #standIns = new Map<string, string>();
  #minor = 0;

  get parts(): DaemonParts {
    const isDead = ({ deviceNumber }: { readonly deviceNumber: string | null }): boolean =>
      this.#disk(deviceNumber)?.works !== true;
    return {
      openTransport: this.#kernel.openTransport,
      openState: () => null,
      openStore: (device) => this.#openStore(device),
      findName: async (uuid) => this.#stacks.find(({ id }) => logUuidOf(id) === uuid)?.mirror.name ?? null,
      dmsetup: this.dmsetup,
      legDevices: {
        look: this.#probe,
        find: async (leg) => (isDead(leg) ? null : leg.deviceNumber),
        isUsable: async (deviceNumber) => !isDead({ deviceNumber }),
        fails: async (leg) => isDead(leg),
        flush: async (legs) => {
          if (legs.some(isDead)) throw new Error('input/output error');
        },
        open: async (places) =>
          places.map((place) => (this.#disk(place.deviceNumber) as ModelledDisk).open(place)),
      },
    };
  }

  /** Makes a labelled mirror on new disks of these names. `unequal`: the first is copied to the others. */
  async create(
    name: string,
    diskNames: readonly string[],
    regionCount: number,
    state: 'empty' | 'unequal',
  ): Promise<ModelledMirror> {
    const disks = diskNames.map((each) => new ModelledDisk(each, ++this.#minor, regionCount));
    this.disks.push(...disks);
    const mirror = new ModelledMirror(name, this.#kernel, (deviceNumber) => this.#disk(deviceNumber));
    const labelled = await labelDisks(name, disks, regionCount, state);
    const anchor = `${DEMO_MAJOR}:${++this.#minor}`;
    this.#stacks.push({ mirror, id: labelled.mirror, anchor, disks: labelled.disks });
    const log = [logUuidOf(labelled.mirror), 'disk', anchor, REGION_SECTORS, LABELLED];
    const legs = disks.map(({ deviceNumber }) => `${deviceNumber} ${DATA_OFFSET_SECTORS}`);
    await permitted((args, input = '') => this.#onMirror(mirror, args, input))(
      ['load', name],
      `0 ${regionCount * REGION_SECTORS} mirror userspace ${log.length} ${log.join(' ')} ${legs.length} ${legs.join(' ')} 1 handle_errors`,
    );
    await mirror.resume();
    return mirror;
  }

  /** The commands that the daemon and `top` use. Others are refused. */
  readonly dmsetup: Dmsetup = async (args, input = '') => {
    const [verb] = args;
    const name = verb === 'create' ? args[1] : args.at(-1);
    const mirrors = this.#stacks.map(({ mirror }) => mirror).filter((each) => each.line() !== '');
    const mirror = mirrors.find((each) => each.name === name);
    if (mirror !== undefined) return this.#onMirror(mirror, args, input);
    const listing = async (text: (each: ModelledMirror) => string | Promise<string>): Promise<string> =>
      (await Promise.all(mirrors.map(async (each) => `${each.name}: ${await text(each)}\n`))).join('');
    if (args.join(' ') === 'table') return listing((each) => each.line());
    if (args.join(' ') === 'status --noflush') return listing((each) => each.status());
    if (verb === 'create' && name !== undefined && args.at(-1)?.endsWith(' error') === true)
      this.#standIns.set(name, this.#standIns.get(name) ?? `${DEMO_MAJOR}:${++this.#minor}`);
    const number = this.#standIns.get(name ?? '');
    if (number === undefined) throw notModelled(args);
    return verb === 'info' ? `${number}\n` : '';
  };

  async #onMirror(mirror: ModelledMirror, args: readonly string[], input: string): Promise<string> {
    switch (args[0]) {
      case 'table':
        return `${mirror.line(args.includes('--inactive') ? 'inactive' : 'live')}\n`;
      case 'status':
        return `${await mirror.status()}\n`;
      case 'info':
        return args.includes('attr') ? `${mirror.attributes}\n` : '\n';
      case 'load':
        return mirror.load(input.trim()).then(() => '');
      case 'resume':
        return mirror.resume().then(() => '');
      default:
        throw notModelled(args);
    }
  }

  #disk(deviceNumber: string | null): ModelledDisk | undefined {
    return this.disks.find((disk) => disk.deviceNumber === deviceNumber);
  }

  readonly #probe = async (deviceNumber: string): Promise<NamedLeg> =>
    this.#disk(deviceNumber)?.facts ?? standIn(deviceNumber);

  #openStore(anchor: string): Promise<OpenedStore> {
    const { mirror, id, disks } = this.#stacks.find((stack) => stack.anchor === anchor) as Stack;
    const survey = () => surveyLine(mirror.line(), this.#probe);
    const flush = async (): Promise<Error | null> => {
      const dead = (await survey()).find(({ deviceNumber }) => this.#disk(deviceNumber)?.works === false);
      return dead === undefined ? null : new Error(`${dead.name}: input/output error`);
    };
    return openLabelledStore({
      ...{ anchor, mirror: id, disks },
      legs: {
        ...{ invalidate: () => {}, close: () => {} },
        mayWrite: async () => true,
        flush: (done) => void flush().then(done),
      },
      findLine: async () => mirror.line() || null,
      tableOf: async () => [],
    });
  }
}

const notModelled = (args: readonly string[]): Error =>
  new Error(`the demo has no dmsetup ${args.join(' ')}`);
