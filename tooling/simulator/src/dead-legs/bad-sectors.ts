import type { Disk } from './disk.js';
import type { MediaSite } from './faults.js';

/**
 * Sectors of a whole mirror's first leg go bad: they fail reads until they are written. Any fault may follow,
 * but no disk is lost for good that has the only readable copy.
 */
export class BadSectors {
  readonly #site: MediaSite;
  /** Also those that were replaced: a cluster may get one of them back. */
  readonly #spoilt = new Set<Disk>();
  /** The disk on which the last such fault has left no readable sector. */
  #unreadable: Disk | null = null;
  /** The daemon has dropped that disk. It may be back since, and reads then go to another leg. */
  #wasDropped = false;

  constructor(site: MediaSite) {
    this.#site = site;
  }

  /** Perhaps the fault of this step. */
  draw(): void {
    const { random, parameters, hosts, story, ledger } = this.#site;
    this.#wasDropped ||= this.#isDropped;
    if (ledger.faultCount > 0 || !random.chance(parameters.badSectorRate)) return;
    const disk = hosts[0]?.mapper.table?.paths[0]?.disk;
    if (
      disk == null ||
      hosts.some(({ mapper }) => mapper.reads?.live?.paths[0]?.disk !== disk && mapper.reads)
    )
      return;
    for (let i = random.below(3); i >= 0; i--)
      disk.bad.add(random.below(parameters.firstRegionCount ?? parameters.regionCount));
    this.#spoilt.add(disk);
    this.#unreadable = this.#isAllBad(disk) ? disk : null;
    this.#wasDropped = false;
    for (const region of disk.bad) ledger.badRegions.add(region);
    this.#site.onMediaFault?.(disk);
    story?.(`*** ${disk.name} cannot read region ${[...disk.bad].join(', ')}`);
    // A leg that failed one flush may have been dropped after the mirror was seen whole again.
    ledger.faultCount += hosts[0]?.mapper.table?.paths.some((path) => path.disk == null) ? 2 : 1;
  }

  /**
   * They are the only fault, and the kernel raises an event for each read that meets one. A disk counts as dead if
   * neither of its first two pages can be read.
   */
  get mustBeRepaired(): boolean {
    const { ledger, hosts, disks, parameters } = this.#site;
    if (this.#countsAsDead || (parameters.clustered && disks.some(({ bad }) => bad.has(0) && bad.has(1))))
      return false;
    const raisesEvents = parameters.handlesErrors || hosts.every(({ mapper }) => mapper.reads !== null);
    return this.left !== null && ledger.faultCount === 1 && raisesEvents;
  }

  /** That disk still has no readable sector, or the daemon has dropped it for that. */
  get #countsAsDead(): boolean {
    const { hosts, parameters } = this.#site;
    const disk = this.#unreadable;
    if (disk === null) return false;
    const isInUse = hosts.every(
      ({ mapper, kernel }) => kernel.live?.inSync && mapper.table?.paths.some((path) => path.disk === disk),
    );
    return this.#isAllBad(disk) || this.#wasDropped || !(isInUse || parameters.clustered);
  }

  /** The mirror may not have its final length yet. */
  #isAllBad({ bad }: Disk): boolean {
    return bad.size === this.#site.hosts[0]?.mapper.regionCount;
  }

  get #isDropped(): boolean {
    const { hosts } = this.#site;
    if (this.#unreadable === null) return false;
    return hosts[0]?.mapper.table?.paths.every(({ disk }) => disk !== this.#unreadable) === true;
  }

  /** Says that some are there, or is null. The drop of a disk that had no readable sector may end late. */
  get left(): string | null {
    if (this.#isDropped) return null;
    const disk = this.#site.disks.find(({ bad }) => bad.size > 0);
    return disk === undefined ? null : `${disk.name} keeps a bad sector`;
  }

  /** They can be read again, with what they had. */
  repair(): void {
    for (const { bad } of this.#spoilt) bad.clear();
  }
}
