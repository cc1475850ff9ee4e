import { ControlError } from '@dmlog/control';
import { absentOf } from '@dmlog/legs/internal';
import type { RecordedLeg } from '@dmlog/log';
import { CommandFailure } from '@dmlog/mirrors';
import { DmsetupError } from '../dead-legs/dmsetup.js';
import { SimulationFailure } from '../failure.js';
import { EMPTY } from '../legs.js';
import { LabelledDisk, OLD_DATA } from './disk.js';
import { Dmlogctl } from './dmlogctl.js';
import type { LabelHost } from './host.js';
import type { LabelSite } from './site.js';

export interface OperatorSite extends LabelSite {
  readonly hosts: readonly LabelHost[];
  /** The disks have been on another machine. */
  readonly hasMoved: boolean;
  /** A forced start tells no witness on another machine, so the operator deletes those. */
  forgetOtherMachines(): void;
  /** The disks that the newest copy of the log names. */
  readonly legs: readonly LabelledDisk[];
}

/** Codes of errors that a command reports, and that are no bugs of its own. */
const REPORTED = /^(EIO|ENOENT|ERR_LOG_COPIES|ERR_LOG_DEVICE_MISSING)$/;

const isReported = (error: unknown): error is Error =>
  [CommandFailure, DmsetupError, ControlError].some((kind) => error instanceof kind) ||
  REPORTED.test(`${(error as { code?: unknown }).code}`);

/** Decides which command to run. It overrules the product only with a disk that really has all data. */
export class LabelOperator {
  /** The command of a forced start. The operator keeps an eye on the disks meanwhile. */
  #forcing: { readonly dead: boolean } | null = null;
  #wasRefused = false;
  #bought = 0;
  /** The ids that the disks had before a forced start, which labels a stale leg anew. */
  readonly #idsBeforeForce = new Set<string | null>();
  readonly #site: OperatorSite;

  constructor(site: OperatorSite) {
    this.#site = site;
  }

  get isForcing(): boolean {
    return this.#forcing?.dead === false;
  }

  newDisk(): LabelledDisk {
    const { parameters, random } = this.#site;
    const content = random.chance(parameters.oldDataChance) ? OLD_DATA : EMPTY;
    return new LabelledDisk(`disk${++this.#bought}`, parameters, content);
  }

  create(host: LabelHost): Promise<void> {
    return this.#run(host, 'create', (dmlogctl) => dmlogctl.create());
  }

  /** I3: a mirror starts with all its disks, and with a sound leg and its witness. */
  async up(host: LabelHost): Promise<void> {
    const { harm, disks, otherDisks, parameters, coverage, ledger, hosts, fail } = this.#site;
    const areAllThere = [...disks, ...otherDisks].every((disk) => disk.worksForAll || disk.state === 'dead');
    const isCalm = areAllThere && hosts.every(({ machine }) => !machine.witnessFile.fails);
    const isAlone = hosts.every((one) => one === host || (!one.mapper.exists && one.command === null));
    if (this.isForcing) return;
    // A change of legs may have been broken off, of which the file on another machine has to hear.
    const lacksFile =
      harm.isWitnessHarmed && ledger.members.some(({ label }) => label?.witness !== label?.witnessDevice);
    const mayNeedWord = harm.needsWord || (lacksFile && this.#site.hasMoved);
    if (isCalm && isAlone && mayNeedWord && this.#wasRefused) return this.#force(host);
    const isProven = harm.sound.length > 0 && parameters.witness !== 'none' && !harm.isWitnessHarmed;
    const mustStart = isAlone && (isProven || (isCalm && !mayNeedWord));
    const { serial } = harm;
    const present = disks.flatMap((disk) => (disk.worksForAll ? (disk.label?.leg ?? []) : []));
    const lacksMember = ledger.members.some(({ label }) => label && absentOf(label, present).length > 0);
    const refused = ({ message }: Error): void => {
      this.#wasRefused = true;
      coverage.saw('start refused');
      if (mustStart && serial === harm.serial) fail(new SimulationFailure('I3', `up fails: ${message}`));
    };
    const act = async (dmlogctl: Dmlogctl): Promise<void> => {
      await dmlogctl.up({ takeOver: true });
      this.#wasRefused = false;
      if (lacksMember && serial === harm.serial) coverage.saw('start without a member, by the witness');
    };
    return this.#run(host, 'up', act, refused);
  }

  async #force(host: LabelHost): Promise<void> {
    const { disks, ledger, coverage, random, harm } = this.#site;
    const isLeg = ({ label, record }: LabelledDisk): boolean =>
      label !== null && label.epoch > 0 && record?.legs.includes(label.leg) !== false;
    const source = [...ledger.members, ...random.shuffled(disks)].find(
      (disk) => disk.worksForAll && isLeg(disk) && ledger.hasAllData(disk),
    );
    if (source === undefined) throw new SimulationFailure('I6', 'no disk is left that has all data');
    const from = host.mapper.pathTo(source)?.number as string;
    coverage.saw('start forced');
    for (const { label } of disks) if (label !== null) this.#idsBeforeForce.add(label.leg);
    ledger.promisedRegions = 0;
    this.#wasRefused = false;
    this.#site.forgetOtherMachines();
    if (harm.needsWord) {
      // `--from` declares the other legs stale.
      for (const disk of disks) if (disk !== source) harm.hit(disk);
      ledger.keepOnly(source);
      await this.#run(host, `up --from ${source.name}`, (dmlogctl) => dmlogctl.up({ from }));
    } else await this.#run(host, 'up --force', (dmlogctl) => dmlogctl.up({ force: true }));
    this.#forcing = host.command;
  }

  /** Once the file system is at rest. */
  async down(host: LabelHost): Promise<void> {
    if (host.bios.size > 0 || !this.#mayChange(host)) return;
    host.mapper.isOpen = false;
    await this.#run(host, 'down', (dmlogctl) => dmlogctl.down());
    host.downCommand = host.command;
  }

  async refresh(host: LabelHost): Promise<void> {
    if (this.#mayChange(host)) return this.#run(host, 'refresh', (dmlogctl) => dmlogctl.refresh());
  }

  async grow(host: LabelHost, regions: number): Promise<void> {
    const { ledger, coverage } = this.#site;
    if (!this.#mayChange(host) || regions <= host.mapper.regionCount) return;
    return this.#run(host, `grow to ${regions} regions`, async (dmlogctl) => {
      await dmlogctl.grow(regions);
      ledger.promisedRegions = Math.max(ledger.promisedRegions, regions);
      coverage.saw('labelled mirror grew');
    });
  }

  /** `leg replace`, or `leg add`. The new disk may be a former leg. */
  async replace(host: LabelHost, old: LabelledDisk | null): Promise<void> {
    const { disks, legs, hosts, harm, coverage } = this.#site;
    if (!this.#mayChange(host)) return;
    const disk = disks.find((one) => one.worksForAll && !legs.includes(one)) ?? this.newDisk();
    if (!disks.includes(disk)) disks.push(disk);
    for (const { mapper } of hosts) mapper.plug(disk);
    if (old !== null) harm.hit(old);
    harm.noteRebuild();
    const change = {
      new: host.mapper.pathTo(disk)?.number as string,
      ...(old === null ? {} : { old: old.label?.leg as string }),
    };
    return this.#run(host, `leg replace ${old?.name ?? 'nothing'} ${disk.name}`, async (dmlogctl) => {
      await dmlogctl.changeLegs(change);
      coverage.saw('leg replaced');
    });
  }

  /** The id of a missing leg whose disk has another id since an interrupted `up --from`. */
  get relabelled(): string | null {
    const { disks, legs } = this.#site;
    const { devices = [], inTable = 0 } = legs[0]?.record ?? {};
    const isOfNoDisk = ({ identity }: RecordedLeg): boolean =>
      this.#idsBeforeForce.has(identity) && disks.every(({ label }) => label?.leg !== identity);
    return inTable < legs.length ? null : (devices.slice(inTable).find(isOfNoDisk)?.identity ?? null);
  }

  async remove(host: LabelHost, id: string): Promise<void> {
    if (this.#mayChange(host))
      return this.#run(host, 'leg remove', (dmlogctl) => dmlogctl.changeLegs({ old: id }));
  }

  #mayChange({ mapper }: LabelHost): boolean {
    return mapper.isOpen && this.#site.hosts.every(({ command }) => command === null);
  }

  #run(
    host: LabelHost,
    words: string,
    act: (dmlogctl: Dmlogctl) => Promise<void>,
    onRefused: (error: Error) => void = () => {},
  ): Promise<void> {
    const site = this.#site;
    const isServed = (): boolean => site.hosts.some(({ kernel }) => kernel.live !== null);
    site.story?.(`*** node ${host.nodeId}: dmlogctl ${words}`);
    return host.run((process) =>
      act(new Dmlogctl(site, host, process, isServed)).catch((error: unknown) => {
        if (!isReported(error)) throw error;
        site.story?.(`node ${host.nodeId}: dmlogctl fails: ${error.message}`);
        onRefused(error);
      }),
    );
  }
}
