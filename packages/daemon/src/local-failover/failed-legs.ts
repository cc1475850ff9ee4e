import { withTimeout } from '@dmlog/base';
import { LostWritesError, mayHaveLostWrites } from '@dmlog/block-device/internal';
import {
  NO_FAILURES,
  recordOfDrop,
  staleInTable,
  withFailure,
  withOnlyFailed,
  withoutUnread,
  withUnflushed,
} from '@dmlog/legs/internal';
import type { DiskLog, Effects, RecordedLegs } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { HeldFailures } from './held-failures.js';
import type { SurvivorCheck } from './survivor-check.js';
import type { MirrorFailures, WatchedMirror } from './watched-mirror.js';

/** All I/O of a mirror waits for a flush at the end of its table. A leg that hangs is about to be dropped. */
const FLUSH_MS_MAX = 1000;

interface Mirror extends Pick<WatchedMirror, 'recorded' | 'record' | 'labelled' | 'isLive' | 'isInSync'> {
  readonly failover: object | null;
  readonly isManaged: boolean;
  readonly survivors: SurvivorCheck | null;
  /** The record, in which a leg that a command is about to remove still counts as complete. */
  readonly recordWithLeaving: RecordedLegs | null;
  /** Wakes the failover. False: none handles the failure. */
  failed(): boolean;
}

interface FailedLegsInit {
  readonly mirror: Mirror;
  /** Null for a core log. */
  readonly disk: DiskLog | null;
  readonly held: HeldFailures;
  /** The places in the table of legs that have failed a copy of the daemon. */
  readonly failedCopies: () => readonly number[];
  /**
   * A failure has stopped this log's copies, and only an earlier daemon knew the leg. The stale legs are dropped,
   * and their rebuild begins again when they are taken back.
   */
  readonly wasFoundStopped: boolean;
  /** Runs a step of the log, and performs its effects. */
  readonly step: (change: (effects: Effects) => void) => void;
}

/** The failures of one table's legs that no letter of the kernel shows. Legs are named by `major:minor`. */
export class FailedLegs implements MirrorFailures {
  readonly #init: FailedLegsInit;
  #failures = NO_FAILURES;
  readonly #flushes = new Set<Promise<unknown>>();
  /** The place of the leg that may have lost writes under an earlier daemon. */
  readonly #inherited: number | null;

  constructor(init: FailedLegsInit) {
    this.#init = init;
    this.#inherited = init.disk?.failedLeg ?? null;
    if (init.wasFoundStopped) this.awaitVerdict();
  }

  get all(): string[] {
    const { mirror, failedCopies } = this.#init;
    const devices = mirror.recorded?.devices ?? [];
    const uncopied = failedCopies().flatMap((place) => devices[place]?.deviceNumber ?? []);
    return [...uncopied, ...this.#failures.failed, ...this.#dropped];
  }

  get unflushed(): readonly string[] {
    const { unflushed } = this.#failures;
    const leg = this.#inherited === null ? undefined : this.#init.mirror.recorded?.devices[this.#inherited];
    return leg?.deviceNumber == null ? unflushed : [leg.deviceNumber, ...unflushed];
  }

  /** The legs that cannot count as complete when the table ends. */
  get unsound(): string[] {
    return [...this.all, ...this.unflushed];
  }

  /** Legs whose drop is on record and was not carried out, as when a daemon ended between the two. */
  get #dropped(): string[] {
    const { mirror, disk, wasFoundStopped } = this.#init;
    const recorded = mirror.recordWithLeaving;
    if (recorded === null || disk?.needsTable !== 'lost-writes') return [];
    return mirror.isInSync || wasFoundStopped ? staleInTable(recorded) : [];
  }

  /** The leg has failed a write that the kernel does not show, or has lost its copy of the log. */
  add(deviceNumber: string): void {
    this.#add(deviceNumber, true);
  }

  /** The log's doubt outlives this process, and lasts until the next table. So only lost writes may cause it. */
  #add(deviceNumber: string, mayLackWrites: boolean): void {
    const { mirror, disk } = this.#init;
    // A log whose suspend found no daemon hears of the legs of the next table. Its doubt would make good legs stale.
    if (this.#placeOf(deviceNumber) === -1) return;
    this.#failures = withFailure(this.#failures, { ids: [deviceNumber], isOfReads: false }, [], null);
    if (mayLackWrites) this.#keep(deviceNumber);
    // Otherwise the next flush of a log that is in sync would record the leg as complete again.
    if (mayLackWrites && mirror.labelled !== undefined) disk?.distrust(0, 0);
    if (!mirror.failed() && mirror.labelled !== undefined) this.#recordAsStale();
  }

  /** The next daemon would otherwise trust the first leg alone, whichever has failed. */
  #keep(deviceNumber: string): void {
    const { mirror, disk } = this.#init;
    const place = this.#placeOf(deviceNumber) ?? -1;
    if (mirror.isLive && place >= 0) disk?.addFailedLeg(place);
  }

  /** −1: the table lacks the leg. Undefined: there is no record. */
  #placeOf(deviceNumber: string): number | undefined {
    const { recorded } = this.#init.mirror;
    return recorded?.devices.slice(0, recorded.inTable).findIndex((leg) => leg.deviceNumber === deviceNumber);
  }

  /** The leg cannot be read, and no repair helps. */
  addUnreadable(deviceNumber: string): void {
    const { mirror } = this.#init;
    // Its copy of the log may be out of reach as well.
    if (mirror.labelled !== undefined) return this.#add(deviceNumber, false);
    this.#failures = withFailure(this.#failures, { ids: [deviceNumber], isOfReads: true }, [], null);
    mirror.failed();
  }

  keepUnreadable(): boolean {
    const before = this.#failures;
    this.#failures = withOnlyFailed(before, withoutUnread(before), null);
    return before.unread.length > 0;
  }

  addUnflushed(deviceNumbers: readonly string[]): void {
    for (const deviceNumber of deviceNumbers) this.#keep(deviceNumber);
    this.#failures = withUnflushed(this.#failures, deviceNumbers);
    this.#init.mirror.survivors?.update();
  }

  flushBegins(flushing: Promise<unknown>): void {
    const ended: Promise<unknown> = withTimeout(flushing, FLUSH_MS_MAX).then(() =>
      this.#flushes.delete(ended),
    );
    this.#flushes.add(ended);
  }

  /** Resolves when the failover's flushes have ended, or are late. Null: none is under way. */
  get flushesEnded(): Promise<unknown> | null {
    return this.#flushes.size === 0 ? null : Promise.all(this.#flushes);
  }

  /** Only this process knows which leg has failed a flush, or is about to learn it. */
  get isFlushUnrecorded(): boolean {
    const { isLive, recorded, survivors } = this.#init.mirror;
    if (this.#flushes.size > 0 || survivors?.isFlushing === true) return true;
    const { unflushed } = this.#failures;
    const complete = (isLive && unflushed.length > 0 && recorded?.devices.filter(isComplete)) || [];
    const sound = complete.filter(({ deviceNumber }) => !unflushed.includes(deviceNumber ?? ''));
    return sound.length > 0 && sound.length < complete.length;
  }

  addLostCaches(deviceNumbers: readonly string[]): void {
    const { mirror, disk } = this.#init;
    if (!mirror.isLive || deviceNumbers.every((number) => this.unflushed.includes(number))) return;
    disk?.distrust(0, 0);
    this.addUnflushed(deviceNumbers);
    mirror.failed();
  }

  /** A leg reports lost writes once. If the daemon's own flush has met them, no letter names that leg. */
  flushFailed(failure: Error): void {
    const { mirror } = this.#init;
    if (mayHaveLostWrites(failure)) this.awaitVerdict();
    if (!(failure instanceof LostWritesError)) return;
    if (failure.legs.length === 0) mirror.survivors?.giveUp();
    else this.addUnflushed(failure.legs);
    if (mirror.failover === null && mirror.labelled !== undefined) this.#recordAsStale();
  }

  /**
   * The previous daemon may have ended before it dropped a leg that had lost its copy of the log. A table may also
   * begin with a leg whose label cannot be read. The record then takes it for any absent leg.
   */
  async findUndropped(): Promise<void> {
    const { mirror } = this.#init;
    const { labelled, recorded } = mirror;
    if (labelled === undefined || recorded === null) return;
    for (const { deviceNumber, identity } of recorded.devices.slice(0, recorded.inTable)) {
      const found = await labelled.look(deviceNumber ?? '').catch(() => null);
      const hasFailed = found?.identity !== identity || labelled.leftLegs?.includes(identity ?? '') === true;
      if (hasFailed && mirror.isLive) this.add(deviceNumber ?? '');
    }
  }

  /** Keeps the log from recording the failure by itself, until {@link settle}. That would leave one leg complete. */
  awaitVerdict(): void {
    const { mirror, disk } = this.#init;
    if (disk !== null && mirror.isManaged) disk.awaitsVerdict = mirror.failover !== null;
  }

  settle(isDrop = false): void {
    const { mirror, disk, held, step } = this.#init;
    held.recorded(mirror.recorded);
    if (disk?.awaitsVerdict !== true || (isDrop && this.#areAllStale)) return;
    disk.awaitsVerdict = false;
    if (mirror.isLive) step((effects) => disk.recordLostWrites(effects));
  }

  settleUnread(): void {
    const { mirror, disk } = this.#init;
    const isExplained = mirror.survivors?.explainByRead() === true;
    if (disk !== null && mirror.isLive) disk.isOnlyUnread = isExplained && this.#areAllStale;
    this.settle(isExplained);
  }

  /** The record names each leg that may have lost writes, so the others stay complete. */
  get #areAllStale(): boolean {
    const { recorded, survivors } = this.#init.mirror;
    const { unsound } = this;
    const complete = recorded?.devices.filter(isComplete) ?? [];
    return (
      survivors?.areLettersReliable === true &&
      !complete.some(({ deviceNumber }) => unsound.includes(deviceNumber ?? ''))
    );
  }

  /** The failed legs stay in the table. The record keeps `refresh` and `up` from copying from them. */
  #recordAsStale(): void {
    const { mirror, disk } = this.#init;
    const { recorded, isLive } = mirror;
    const record = recorded && recordOfDrop(recorded, this.unsound, Math.floor(Date.now() / 1000));
    if (record === null || !isLive) return;
    disk?.distrust(0, 0);
    void mirror.record(record);
  }
}
