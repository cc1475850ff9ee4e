import { type Bio, FLUSH } from '../kernel/bio.js';
import type { Mirror } from '../kernel/mirror.js';
import type { Disk } from './disk.js';
import type { MediaSite } from './faults.js';
import { lacking } from './ledger.js';

/**
 * Any leg of a whole mirror loses its cache, fails one flush, and works again. The flush may be the kernel's or
 * the daemon's. Nothing can keep reads from that leg before the error has arrived, so they are checked from the
 * next table on. Until then no other fault comes: it could take the only knowledge of the loss with it.
 */
export class LostCaches {
  readonly #site: MediaSite;
  readonly #isDispensable: (disk: Disk) => boolean;
  /** The tables that were live at the loss. */
  #tables: readonly (Mirror | null)[] = [];
  #wasBeforeStart = false;
  #daemons: readonly unknown[] = [];
  /** The writes that were under way at the loss. The cache may have had them. */
  #writes: readonly Bio[] = [];

  /** `isDispensable`: the mirror has another leg to go on with. */
  constructor(site: MediaSite, isDispensable: (disk: Disk) => boolean) {
    this.#site = site;
    this.#isDispensable = isDispensable;
  }

  /** Perhaps the fault of this step. */
  draw(): void {
    const { random, parameters, ledger, disks } = this.#site;
    const isDue = ledger.faultCount === 0 || parameters.losesCachesDegraded === true;
    if (!isDue || !random.chance(parameters.cacheLossRate)) return;
    const disk = random.pick(disks);
    disk.failsFlush = () => this.#lose(disk);
  }

  /** Call it after each step. */
  check(): void {
    const { ledger, hosts, story } = this.#site;
    const disk = ledger.lostCache;
    if (disk === null) return;
    // A daemon that hands over can take the error with it. The next one compares the legs, and may find no loss.
    const isHarmless =
      hosts.some(({ daemon }) => !this.#daemons.includes(daemon)) &&
      ledger.hasAllData(disk) &&
      !hosts.some(({ bios }) => [...bios].some((bio) => this.#mayShowLoss(bio, disk)));
    if (
      !isHarmless &&
      !this.#isRecopied(disk) &&
      hosts.some(({ kernel }) => this.#tables.includes(kernel.live))
    )
      return;
    story?.(`reads from ${disk.name} are checked again`);
    ledger.lostCache = null;
  }

  /** An fsync promises what was acknowledged when it began, even if a later write hides that loss from reads. */
  #mayShowLoss(bio: Bio, { durable }: Disk): boolean {
    if (bio.region !== FLUSH) return this.#writes.includes(bio);
    return lacking(durable, bio.floor) >= 0;
  }

  /** The loss was found before the table began. So that table copies the leg, and need not be replaced. */
  #isRecopied(disk: Disk): boolean {
    const { ledger, hosts } = this.#site;
    return (
      this.#wasBeforeStart && ledger.hasAllData(disk) && hosts.every(({ kernel }) => kernel.live?.inSync)
    );
  }

  /** Says that a table with the disk has not been replaced since a loss, or is null. */
  get left(): string | null {
    const { ledger, hosts } = this.#site;
    const disk = ledger.lostCache;
    const isUnused = hosts.every(({ mapper }) => mapper.table?.paths.every((path) => path.disk !== disk));
    return disk === null || isUnused ? null : `${disk.name} has lost its cache, and a table stays`;
  }

  /** No further flush fails. */
  repair(): void {
    for (const disk of this.#site.disks) disk.failsFlush = null;
  }

  /** The disk is a leg of every table, and a degraded mirror can do without it. */
  #maySpare(disk: Disk): boolean {
    const { parameters, hosts } = this.#site;
    const isLeg = hosts.every(
      ({ mapper }) => mapper.isOpen && mapper.table?.paths.some((path) => path.disk === disk),
    );
    return parameters.losesCachesDegraded === true && isLeg && this.#isDispensable(disk);
  }

  #lose(disk: Disk): boolean {
    const { random, ledger, hosts, story, coverage } = this.#site;
    this.repair();
    if (ledger.faultCount > 0 && !this.#maySpare(disk)) return false;
    story?.(`*** ${disk.name} loses its cache, and fails one flush`);
    disk.losePower(random);
    if (!ledger.hasAllData(disk) && hosts.some(({ mapper }) => mapper.reads?.readable[0]?.disk === disk))
      coverage.saw('leg of direct reads lost its cache');
    this.#tables = hosts.map(({ kernel }) => kernel.live);
    this.#wasBeforeStart =
      ledger.isLogOutdated && this.#tables.every((table) => table?.isAtRest && !table.inSync);
    this.#daemons = hosts.map(({ daemon }) => daemon);
    this.#writes = hosts.flatMap(({ bios }) =>
      [...bios].filter(({ isWrite, region }) => isWrite && region !== FLUSH),
    );
    ledger.faultCount++;
    ledger.failedSinceWhole.add(disk);
    ledger.lostCache = disk;
    this.#site.onMediaFault?.(disk);
    for (const { mapper } of hosts) if (mapper.table !== null) mapper.table.hasSeenFault = true;
    return true;
  }
}
