import type { Dmsetup } from '@dmlog/device-mapper';
import { innerName } from '@dmlog/device-mapper/internal';
import { DaemonProcess } from '../daemon-process.js';
import { DmsetupError, MIRROR_NAME } from '../dead-legs/dmsetup.js';
import { Host } from '../dead-legs/host.js';
import { READS_NAME } from '../dead-legs/read-device.js';
import { ROUTES_NAME } from '../dead-legs/routes-device.js';
import type { Ground } from '../ground.js';
import { type LabelledSystem, MIRROR_NUMBER, READS_NUMBER, ROUTES_NUMBER } from '../system/system.js';
import { settleInNameOf } from '../virtual-time.js';
import { DiskIo } from './disk-io.js';
import { delaysLegs } from './late-failures.js';
import type { LabelSite, Machine } from './site.js';

/** A machine in one boot, on which dmlogctl runs as a process of its own. */
export class LabelHost extends Host {
  readonly machine: Machine;
  readonly labelled: LabelledSystem;
  readonly diskIo: DiskIo;
  /** dmlogctl, while it runs. */
  command: DaemonProcess | null = null;
  /** The daemons that are changing a local mirror's legs, once for each request. They outlive its command. */
  readonly changers: DaemonProcess[] = [];
  /** The last `down`. */
  downCommand: DaemonProcess | null = null;
  /** Since the mirror was last seen whole. A daemon that begins while its only peer is cut off counts as well. */
  wasCutOff = false;
  /** Until then no I/O of the mirror reaches a leg. */
  slowUntilMs = 0;
  /** `remove --deferred`: the inner devices go as soon as nothing lies on them. */
  #isDeferred = false;
  #isRemoving = false;
  readonly #site: LabelSite;

  constructor(site: LabelSite, nodeId: number, boot: number, machine: Machine) {
    super(site, nodeId, boot, machine.stateFiles);
    const io = new DiskIo(site, nodeId);
    this.#site = site;
    this.machine = machine;
    this.diskIo = io;
    this.labelled = {
      dataOffsetBytes: io.dataOffsetBytes,
      machineId: machine.id,
      witnessFile: machine.witnessFile,
      isData: io.isData.bind(io),
      read: io.read.bind(io),
      write: io.write.bind(io),
    };
  }

  /** Resolves when the command has begun. It goes on with the steps of the machine. Never rejects. */
  async run(act: (process: DaemonProcess) => Promise<void>): Promise<void> {
    const ground = this.ground();
    const process = new DaemonProcess({ ...ground, dmsetup: this.#dmsetup });
    const end = (): void => {
      process.kill(false);
      this.command = null;
    };
    this.command = process;
    await settleInNameOf(process, () => void act(process).catch(ground.fail).finally(end));
  }

  killCommand(withMachine: boolean): void {
    this.command?.kill(withMachine);
    this.command = null;
    this.diskIo.endOrphans(withMachine);
  }

  override killDaemon(withMachine: boolean): void {
    super.killDaemon(withMachine);
    this.diskIo.endOrphans(withMachine);
  }

  override crash(): void {
    super.crash();
    this.killCommand(true);
    this.machine.witnessFile.losePower(this.random);
  }

  override step(): boolean {
    const { command } = this;
    if (this.isGoing && this.#removeNext()) return true;
    if (command === null) return super.step();
    const own = (): boolean => command.runJob() || command.runTimer();
    return this.random.chance(0.4) ? own() || super.step() : super.step() || own();
  }

  override async startDaemon(): Promise<void> {
    await super.startDaemon();
    this.wasCutOff ||= this.#isSplit;
  }

  override async handOver(): Promise<void> {
    await super.handOver();
    this.wasCutOff ||= this.#isSplit;
  }

  protected override ground(): Ground {
    return { ...super.ground(), splitNodeIds: () => (this.#isSplit ? this.#site.parameters.nodeIds : []) };
  }

  get #isSplit(): boolean {
    const { hosts } = this.#site;
    return hosts.length === 2 && hosts.some(({ isCutOff }) => isCutOff);
  }

  protected override delaysTransfers(): boolean {
    return super.delaysTransfers() || delaysLegs(this.#site) || this.nowMs < this.slowUntilMs;
  }

  override get nextMs(): number {
    const wakes = this.nowMs < this.slowUntilMs ? [this.slowUntilMs] : [];
    return Math.min(super.nextMs, this.command?.nextMs ?? Number.POSITIVE_INFINITY, ...wakes);
  }

  /** The mirror is being taken down here. */
  get isLeaving(): boolean {
    return this.isGoing || (this.command !== null && this.command === this.downCommand);
  }

  /** The kernel is removing the inner devices. */
  get isGoing(): boolean {
    return this.#isDeferred && this.mapper.outer === null;
  }

  #removeNext(): boolean {
    const { routes, reads, exists, name, dmsetup } = this.mapper;
    if (this.#isRemoving || routes?.isBusy || reads?.isBusy) return false;
    const next = routes?.live ? ROUTES_NAME : reads?.live ? READS_NAME : exists ? name : null;
    this.#isRemoving = this.#isDeferred = next !== null;
    const ended = (): void => {
      this.#isRemoving = false;
    };
    if (next !== null) dmsetup(['remove', next]).then(ended, ended);
    return true;
  }

  /** The forms of dmsetup that only dmlogctl uses. */
  readonly #dmsetup: Dmsetup = async (args, input) => {
    const { mapper } = this;
    const [verb, name = ''] = [args[0], args.at(-1)];
    const inner = { [mapper.name]: MIRROR_NUMBER, [READS_NAME]: READS_NUMBER, [ROUTES_NAME]: ROUTES_NUMBER };
    const isOwn = name in inner || [MIRROR_NAME, innerName(MIRROR_NAME, 'writes')].includes(name);
    if (isOwn && verb !== 'create' && !this.mapperUuids.has(name))
      throw new DmsetupError('Device does not exist');
    if (isOwn && args.includes('major,minor')) return inner[name] as string;
    if (isOwn && args[1] === '--deferred') {
      this.#isDeferred = true;
      return '';
    }
    if (verb === 'table' && name === MIRROR_NAME && mapper.outer !== null)
      return args.includes('--inactive') ? '' : mapper.outer;
    if (verb === 'table' && name === READS_NAME) return mapper.reads?.live?.line ?? '';
    if (verb === 'table' && name === ROUTES_NAME) return mapper.routes?.live?.line ?? '';
    if (verb === 'create' && this.mapperUuids.has(args[1] ?? '')) throw new DmsetupError('it exists');
    return mapper.dmsetup(args, args.at(-2) === '--table' ? name : input);
  };
}
