import { withTimeout } from '@dmlog/base';
import type { Dmsetup, LiveDevice } from '@dmlog/device-mapper';
import { hasAllWrites } from '@dmlog/legs/internal';
import type { DiskLog, RecordedLeg, RecordedLegs } from '@dmlog/log';
import { isComplete, writesPastFailedLog } from '@dmlog/log/internal';
import { passesFlush } from '../failover/leg-probe.js';
import type { LegSearch } from '../failover/leg-search.js';
import { deviceOf, readLegHealth } from '../failover/tables.js';
import { EndCheck, STATUS_MS_MAX } from '../leg-health/end-check.js';
import type { LateAnswers } from '../requests/served.js';

/** If the legs are not flushed by this time, the check has no finding. */
const FLUSH_MS_MAX = 1000;

/** Both must work while the mirror is being suspended. */
export interface SurvivorProbe {
  readonly ask: Dmsetup;
  readonly flush: LegSearch['flush'];
}

interface SurvivorCheckInit extends Pick<LateAnswers, 'reply' | 'whenServed'> {
  readonly uuid: string;
  /** Null for a core log. */
  readonly disk: DiskLog | null;
  /** The legs that may be complete, if they pass the check. */
  readonly legs: () => RecordedLegs | null;
  readonly probe: SurvivorProbe;
  /** Changes the record, which a state file may have. False: it cannot be written. */
  readonly record: (legs: RecordedLegs) => Promise<boolean>;
  /** The record of a bare mirror changes only if a leg has failed. */
  readonly isLabelled: boolean;
  /** False: a state file has the record. */
  readonly hasLogDevice?: () => boolean;
  /** See `DeviceIoInit`. */
  readonly checkHotWrites: () => Promise<void> | undefined;
  /** `major:minor` of the legs that have failed I/O of the daemon, which no letter shows. */
  readonly failedLegs: () => readonly string[];
  /** Adds a leg to {@link failedLegs}: it reports a lost cache only once. */
  readonly recordUnflushed: (deviceNumber: string) => void;
  /** The kernel may have reset the letters of this table. */
  readonly mayLackLetters: () => boolean;
  /** False: a check could not show that a leg is complete. */
  readonly isChecked: () => boolean;
  /** See `FailedLegs.flushesEnded`. */
  readonly flushesEnded: () => Promise<unknown> | null;
}

interface Finding {
  /** `major:minor` of the legs that show no failure. */
  readonly alive: readonly string[];
  /** False: only flushes were checked, as when the device is being removed. */
  readonly hasLetters: boolean;
  /** A leg has failed a read. The log takes that event for lost writes, perhaps only after this check. */
  readonly hasUnread?: boolean;
}

/** Finds the legs of a local mirror that are complete when its table ends, and puts them on record. */
export class SurvivorCheck {
  /** The check's flush of the legs is under way. */
  isFlushing = false;
  readonly #init: SurvivorCheckInit;
  readonly #check: EndCheck<Finding | undefined>;
  /** What no letter shows. After `hot-writes` each acknowledged write has still reached all legs. */
  #unknown: 'hot-writes' | 'all' | null = null;
  /** An earlier daemon may have known which leg has lost writes. */
  readonly #wasLossInherited: boolean;
  #isOnlyUnread = false;
  /** The legs that have passed the flush of the last check. Known even if the letters come too late. */
  #flushed: string[] = [];
  /** The write of a core log's state file. A disk log itself waits for its record. */
  #saving: Promise<void> | 'failed' | null = null;

  constructor(init: SurvivorCheckInit) {
    this.#init = init;
    this.#wasLossInherited = init.disk?.needsTable === 'lost-writes' && !init.disk.isOnlyUnread;
    this.#check = new EndCheck({
      reply: init.reply,
      whenServed: init.whenServed,
      isDue: () => init.isChecked() && this.#unknown !== 'all' && this.#complete.length >= 2,
      check: () => this.#findAlive(withTimeout(this.#flush(this.#complete), FLUSH_MS_MAX)),
      msMax: STATUS_MS_MAX,
      otherIo: init.flushesEnded,
      record: () => {
        if (init.isChecked()) this.update();
        return this.#saving instanceof Promise ? this.#saving : null;
      },
    });
  }

  /** See `Served.endCheck`. */
  get outcome(): 'sure' | 'unsure' | null {
    const { result } = this.#check;
    if (result === null) return null;
    return result.found?.hasLetters === true && this.areLettersReliable && this.#saving === null
      ? 'sure'
      : 'unsure';
  }

  /** A leg may lack writes, and no letter would show which. */
  giveUp(): void {
    this.#unknown = 'all';
    this.update();
  }

  /** The letters of hot writes are gone. Only the first leg stays complete, unless it is known to have failed. */
  loseHotLetters(): void {
    this.#unknown ??= 'hot-writes';
    this.update();
  }

  /** Each leg that lacks writes has a letter that says so, or has failed I/O of the daemon. */
  get areLettersReliable(): boolean {
    return this.#unknown === null && !this.#mayFirstBeAhead;
  }

  /** The kernel may have written the first leg alone, as after a failed FLUSH. */
  get #mayFirstBeAhead(): boolean {
    const { disk } = this.#init;
    const isUnlogged = disk !== null && writesPastFailedLog(disk.parameters, disk.hasFailedFlush);
    return this.#unknown === 'all' || isUnlogged || this.#init.mayLackLetters();
  }

  /**
   * A leg has failed a read, and none a write. The log takes that event for lost writes. True if nothing else can
   * have caused its doubt, so that all legs stay complete.
   */
  explainByRead(): boolean {
    this.#isOnlyUnread = !this.#wasLossInherited && this.#init.disk?.areHotWritesUnconfirmed === false;
    return this.#isOnlyUnread;
  }

  /** Whether these legs pass the check now. The table must be at its POSTSUSPEND. Never rejects. */
  async areAlive(legs: readonly RecordedLeg[]): Promise<boolean> {
    const found = await this.#findAlive(this.#flush(legs));
    return found?.hasLetters === true && legs.every((leg) => found.alive.includes(leg.deviceNumber ?? ''));
  }

  /** The same table takes writes again. */
  resumes(): void {
    this.#check.resumes();
    this.#saving = null;
  }

  /** See `EndCheck.defers`. */
  defers(seq: number, port: number): boolean {
    return this.#check.defers(seq, port);
  }

  get #complete(): RecordedLeg[] {
    const { devices = [], inTable = 0 } = this.#init.legs() ?? {};
    return devices.slice(0, inTable).filter(isComplete);
  }

  /** Call it when a leg has failed a flush. That flush may have begun before the check. */
  update(): void {
    const { disk, failedLegs, record, isLabelled } = this.#init;
    const legs = this.#init.legs();
    const { result } = this.#check;
    if (result === null || legs === null) return;
    const failed = failedLegs();
    // Without a finding the next table copies from the first leg. That is no safe choice if it has failed.
    const hasFirstFailed = failed.includes(legs.devices[0]?.deviceNumber ?? '');
    const found: Finding = result.found ?? { alive: hasFirstFailed ? this.#flushed : [], hasLetters: false };
    const alive = this.#aliveOf(found, legs.devices[0]);
    const table = legs.devices.slice(0, legs.inTable);
    const isAlive = ({ deviceNumber }: RecordedLeg): boolean => alive.includes(deviceNumber ?? '');
    const survivors = table.filter((leg) => isComplete(leg) && isAlive(leg));
    if (found.hasUnread === true) this.explainByRead();
    // Only an earlier daemon knew which leg has lost writes.
    const isUnexplained =
      disk?.needsTable === 'lost-writes' && survivors.length === table.length && !this.#isOnlyUnread;
    // Without letters, only a leg that has failed I/O of the daemon changes the record.
    const isUnseen = !found.hasLetters && survivors.length === table.filter(isComplete).length;
    const isReliable = hasFirstFailed ? !this.#mayFirstBeAhead : this.areLettersReliable;
    const isUnsure = isUnexplained || isUnseen || !isReliable;
    const staleSince = Math.floor(Date.now() / 1000);
    const devices = legs.devices.map((leg) =>
      isComplete(leg) && !survivors.includes(leg) ? { ...leg, staleSince, isNew: false } : leg,
    );
    if (isUnsure || survivors.length === 0) {
      disk?.withdrawSurvivors();
      // After a removal no next table would copy from the first leg alone, so only the record can name a failed leg.
      const isRemoved = disk !== null && result.found?.hasLetters === false;
      if (isRemoved && !isUnseen && survivors[0] === table[0]) void record({ ...legs, devices });
      return;
    }
    if (!table.every(isAlive)) disk?.distrust(0, 0);
    const hasEvent = disk?.needsTable === 'lost-writes' || found.hasUnread === true;
    const outlivesFailure = hasEvent && this.#init.hasLogDevice?.() === true;
    if (isLabelled || outlivesFailure) disk?.recordSurvivors({ ...legs, devices });
    else if (devices.some((leg, at) => leg !== legs.devices[at]) && this.#saving === null) {
      const recording = record({ ...legs, devices });
      if (disk === null)
        this.#saving = recording.then((isSaved) => {
          this.#saving = isSaved ? null : 'failed';
        });
    }
  }

  /**
   * If each complete leg has failed, no letter shows which has kept the most. The next table would copy from the
   * first. So if that leg still fails, those that work again take its place. Labels name the last leg themselves.
   */
  #aliveOf(found: Finding, first: RecordedLeg | undefined): readonly string[] {
    const { failedLegs, isLabelled } = this.#init;
    const alive = found.alive.filter((number) => !failedLegs().includes(number));
    const hasSurvivor = this.#complete.some(({ deviceNumber }) => alive.includes(deviceNumber ?? ''));
    const keepsFirst = isLabelled || !found.hasLetters || this.#flushed.includes(first?.deviceNumber ?? '');
    return hasSurvivor || keepsFirst ? alive : this.#flushed;
  }

  /** Flushes the legs, and finds the mirror's device. */
  async #flush(complete: readonly RecordedLeg[]): Promise<LiveDevice | null> {
    const { uuid, disk, probe, checkHotWrites, recordUnflushed } = this.#init;
    const flushed: string[] = [];
    this.#flushed = flushed;
    const flush = async (leg: RecordedLeg): Promise<void> => {
      if (await passesFlush(leg, probe.flush)) return void flushed.push(leg.deviceNumber ?? '');
      disk?.distrust(0, 0);
      recordUnflushed(leg.deviceNumber ?? '');
    };
    const finding = Promise.resolve(checkHotWrites()).then(() => deviceOf(probe.ask, uuid));
    // A pulled first leg must be found even if these commands fail, or are late.
    await withTimeout(finding, FLUSH_MS_MAX / 2).catch(() => {});
    this.isFlushing = true;
    await Promise.all(complete.map(flush));
    this.isFlushing = false;
    return finding;
  }

  /** Undefined: dmsetup has failed, or the flush is late. Never rejects. */
  async #findAlive(flushing: Promise<LiveDevice | null | undefined>): Promise<Finding | undefined> {
    const { uuid, probe } = this.#init;
    const flushed = this.#flushed;
    try {
      const device = await flushing;
      if (device === undefined) return undefined;
      if (device === null) return { alive: flushed, hasLetters: false };
      const seen = await readLegHealth(probe.ask, device, uuid);
      const alive = seen.flatMap(({ deviceNumber, health }) => (hasAllWrites(health) ? deviceNumber : []));
      return { alive, hasLetters: true, hasUnread: seen.some(({ health }) => health === 'R') };
    } catch {
      return undefined;
    }
  }
}
