import { legsIn } from '@dmlog/device-mapper';
import { innerName } from '@dmlog/device-mapper/internal';
import type { Bio } from '../kernel/bio.js';
import { MIRROR_NUMBER } from '../system/system.js';
import type { DiskPath } from './disk.js';
import { MIRROR_NAME } from './dmsetup.js';
import { type Below, InnerDevice } from './inner-device.js';
import { Table } from './table.js';

export const READS_NAME = innerName(MIRROR_NAME, 'reads');

/** `linear` on the mirror has no paths. `linear` on a leg has one, and a mirror with a core log has more. */
class ReadTable extends Table {
  /** The places of the legs that have failed a read or a write. Only another table forgets them. */
  readonly failed = new Set<number>();
  /** Those of them that have failed a write. */
  readonly dead = new Set<number>();
}

/** The device that takes all reads of a mirror with direct reads, and its hot writes: dm-raid1.c. */
export class ReadDevice extends InnerDevice<ReadTable> {
  /** Writes that were given to legs, and have neither ended nor been put back into the queue. */
  readonly hotWrites = new Set<Bio>();
  /** Those of them that a leg has failed. A suspend puts them back. */
  readonly #held: Bio[] = [];
  /** As in its `stat`. */
  writeCount = 0;
  readonly #ended: (bio: Bio, ok: boolean) => void;

  /** `ended`: for I/O that did not go through the mirror. */
  constructor(below: Below, ended: (bio: Bio, ok: boolean) => void) {
    super(READS_NAME, below);
    this.#ended = ended;
  }

  /** Numbers of the devices that its tables hold open. */
  get held(): string[] {
    return this.tables.flatMap(({ paths }) =>
      paths.length === 0 ? MIRROR_NUMBER : paths.map(({ number }) => number),
    );
  }

  /** The legs at which a read that begins now may end, if those before them fail. */
  get readable(): DiskPath[] {
    const { live } = this;
    if (live === null || this.isSuspended || this.isSuspending) return [];
    return live.paths.filter((_, place) => !live.failed.has(place));
  }

  /** A read that begins now goes through the mirror. */
  get isIndirect(): boolean {
    return this.live?.count === 0 && !this.isSuspended && !this.isSuspending;
  }

  override get status(): string {
    if (this.live === null) return '';
    const { line, paths, failed, dead } = this.live;
    const target = line.split(' ', 3).join(' ');
    const letters = paths.map((_, place) => (dead.has(place) ? 'D' : failed.has(place) ? 'R' : 'A')).join('');
    const legs = `${paths.length} ${paths.map(({ number }) => number).join(' ')}`;
    return paths.length < 2 ? target : `${target} ${legs} 1/1 1 ${letters} 1 core`;
  }

  override left(bio: Bio): void {
    if (bio.isWrite && this.underWay.has(bio)) this.writeCount++;
    this.hotWrites.delete(bio);
    super.left(bio);
  }

  protected map(table: ReadTable, bio: Bio): void {
    if (table.count > 0) return bio.isWrite ? this.#write(table, bio) : this.#read(table, bio);
    this.below.site.coverage.saw(
      bio.isWrite ? 'hot write went through the mirror' : 'read took the indirect path',
    );
    this.below.kernel.submit(bio);
  }

  #end(bio: Bio, ok: boolean): void {
    this.left(bio);
    this.#ended(bio, ok);
  }

  #read(table: ReadTable, bio: Bio): void {
    const { coverage, disks, ledger } = this.below.site;
    const leg = table.paths.findIndex((_, place) => !table.failed.has(place));
    if (leg < 0) return this.#end(bio, false);
    table.read(leg, bio, (ok) => {
      if (ok) coverage.saw(leg === 0 ? 'read went to a leg directly' : 'direct read went to the next leg');
      if (ok && disks.some((disk) => disk.worksForAll && !ledger.hasAllData(disk)))
        coverage.saw('direct read beside a stale leg that works');
      if (ok || table.count === 1) return this.#end(bio, ok);
      if (!table.failed.has(leg)) this.events++;
      table.failed.add(leg);
      this.#read(table, bio);
    });
  }

  #write(table: ReadTable, bio: Bio): void {
    const { coverage, random } = this.below.site;
    this.hotWrites.add(bio);
    // It may lie in the kernel's region of a failed write, which is not written any more.
    if (table.dead.size > 0 && random.chance(0.5)) return this.#fail(table, bio);
    [bio.left, bio.errors] = [table.count, 0];
    for (let leg = 0; leg < table.count; leg++)
      table.write(leg, bio, (ok) => {
        if (!ok) bio.errors |= 1 << leg;
        if (--bio.left > 0) return;
        if (bio.errors === 0) coverage.saw('hot write acknowledged');
        if (bio.errors === 0 || table.count === 1) return this.#end(bio, bio.errors === 0);
        for (let place = 0; place < table.count; place++) {
          if ((bio.errors & (1 << place)) === 0 || table.dead.has(place)) continue;
          table.dead.add(place);
          table.failed.add(place);
          this.events++;
        }
        this.#fail(table, bio);
      });
  }

  /** do_failures() */
  #fail(table: ReadTable, bio: Bio): void {
    if (table.failed.size === table.count) return this.#end(bio, false);
    this.below.site.coverage.saw('hot write held for a failed leg');
    this.#held.push(bio);
    if (this.isSuspending) this.#requeue();
  }

  #requeue(): void {
    for (const bio of this.#held.splice(0)) {
      this.underWay.delete(bio);
      this.hotWrites.delete(bio);
      bio.errors = 0;
      this.queued.push(bio);
    }
  }

  protected parse(line: string): ReadTable | null {
    const { devices, exists } = this.below;
    const [, , target, device = ''] = line.split(' ');
    const numbers = target === 'linear' ? [device] : legsIn(line).map((leg) => leg.device);
    // A pulled disk can be named only while a table of the same device has it open (dm_get_table_device).
    const open = this.tables.flatMap(({ paths }) => paths);
    const paths = numbers
      .filter((number) => number !== MIRROR_NUMBER)
      .map((number) => devices.get(number) ?? open.find((path) => path.number === number));
    if (!paths.every((path) => path !== undefined) || (paths.length === 0 && !exists)) return null;
    return new ReadTable(line, paths, this.below);
  }

  protected onSuspend({ count }: ReadTable): void {
    if (count === 0 && this.underWay.size > 0)
      this.below.site.coverage.saw('suspend of the read path waited for the mirror');
    this.#requeue();
  }

  /** A new mirror tells that it is in sync. */
  protected override onLive({ count }: ReadTable): void {
    if (count > 1) this.events++;
  }

  protected isWorstMoment(hasMirrorChanged: boolean): boolean {
    return this.isSuspended && hasMirrorChanged;
  }
}
