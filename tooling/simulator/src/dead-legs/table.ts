import { type Bio, FLUSH } from '../kernel/bio.js';
import type { LegIo, TableLegs } from '../kernel/table-legs.js';
import { BLOCKS } from '../legs.js';
import type { Disk, DiskPath } from './disk.js';
import type { Site } from './site.js';

/** I/O on its way to or from a disk. */
export interface Transfer {
  readonly run: () => void;
  /** What is left of it if the machine dies. */
  readonly tear: () => void;
  /** The number of the device, for a write or flush of the mirror. */
  readonly writesTo?: string | undefined;
  /** The region of such a write. */
  readonly writes?: number | undefined;
  /** The number of the device, for a read of the mirror. */
  readonly readsFrom?: string | undefined;
}

/** A loaded table: its line, and the I/O to the devices that it names. */
export class Table implements TableLegs, LegIo {
  readonly line: string;
  readonly paths: readonly DiskPath[];
  readonly io: LegIo = this;
  readonly readsAny = false;
  /** A disk has failed while this table was live. The daemon may drop it even after its repair. */
  hasSeenFault = false;
  hasAcknowledgedWrite = false;
  /** Its first or last leg worked when a resume ended. */
  hasBegunWithEnd = false;
  readonly #site: Site;
  readonly #nodeId: number;
  readonly #transfers: Transfer[];

  constructor(
    line: string,
    paths: readonly DiskPath[],
    on: { site: Site; nodeId: number; transfers: Transfer[] },
  ) {
    this.line = line;
    this.paths = paths;
    this.#site = on.site;
    this.#nodeId = on.nodeId;
    this.#transfers = on.transfers;
  }

  get count(): number {
    return this.paths.length;
  }

  resumed(): void {
    this.hasBegunWithEnd ||= [this.paths[0], this.paths.at(-1)].some((path) => path?.works);
  }

  write(leg: number, { region, from, to, value }: Bio, done: (ok: boolean) => void): void {
    if (region === FLUSH) this.#transfer(leg, 'a flush', () => {}, done, { isFlush: true });
    else
      this.#put(leg, from, Array<number>(to - from).fill(value), (ok) => {
        if (ok) this.#site.ledger.checkWrite(this.#nodeId, region, this.paths[leg]?.disk as Disk);
        done(ok);
      });
  }

  read(leg: number, bio: Bio, done: (ok: boolean) => void): void {
    const check = (path: DiskPath): void =>
      this.#site.ledger.checkRead(this.#nodeId, bio, path.name, path.read(bio.region));
    this.#transfer(leg, `a read of region ${bio.region}`, check, done, { reads: bio.region });
  }

  copy(from: number, to: number, region: number, done: (readOk: boolean, writeOk: boolean) => void): void {
    const target = this.paths[to] as DiskPath;
    this.#transfer(
      from,
      `a read of region ${region} for a copy`,
      (path) => {
        if (target.works) this.#site.ledger.checkCopy(this.#nodeId, region, target.disk as Disk);
        this.#put(to, region * BLOCKS, path.read(region), (ok) => done(true, ok));
      },
      (ok) => {
        if (!ok) done(false, true);
      },
      { reads: region },
    );
  }

  #put(leg: number, from: number, values: readonly number[], done: (ok: boolean) => void): void {
    const region = Math.floor(from / BLOCKS);
    const path = this.paths[leg] as DiskPath;
    const put = (chance: number): void => {
      for (const [i, value] of values.entries())
        if (path.works && this.#site.random.chance(chance)) path.write(from + i, value);
    };
    this.#transfer(leg, `write ${values[0]} to region ${region}`, () => put(1), done, {
      tear: () => put(0.5),
      writes: region,
    });
  }

  #transfer(
    leg: number,
    what: string,
    act: (path: DiskPath) => void,
    done: (ok: boolean) => void,
    { tear = () => {}, reads, writes, isFlush }: Partial<Transfer & { reads: number; isFlush: boolean }>,
  ): void {
    const path = this.paths[leg] as DiskPath;
    const run = (): void => {
      // An `error` target has no cache, so the block layer completes its flushes.
      const flush = (): boolean => path.isStandIn || (path.works && path.flush());
      const ok = isFlush ? flush() : reads === undefined ? path.works : path.canRead(reads);
      if (reads === undefined) path.writesEnded++;
      else path.readsEnded++;
      this.#site.story?.(`node ${this.#nodeId}   ${path.name} ${ok ? 'does' : 'fails'} ${what}`);
      if (ok) act(path);
      done(ok);
    };
    const direction = reads === undefined ? { writesTo: path.number } : { readsFrom: path.number };
    this.#transfers.push({ run, tear, writes, ...direction });
  }
}
