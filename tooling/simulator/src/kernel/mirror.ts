import type { Coverage } from '../coverage.js';
import type { Random } from '../random.js';
import { type Bio, FLUSH } from './bio.js';
import { type Region, RegionHash, RegionState } from './region-hash.js';
import { LegError, letterOf, type TableLegs } from './table-legs.js';
import type { Body } from './thread.js';
import { FLUSH_GROUP_MAX, type UserLog } from './user-log.js';

/** delayed_wake(): HZ / 5. */
const DELAYED_WAKE_MS = 200;

const NO_BIOS: readonly Bio[] = [];

export interface MirrorTarget {
  readonly regionCount: number;
  readonly handlesErrors: boolean;
  /** The feature `keep_log`. */
  readonly keepsLog?: boolean;
  readonly legs: TableLegs;
}

/** What a mirror asks of its machine. */
export interface MirrorIo {
  /** The filesystem hears of it. */
  ended(bio: Bio, ok: boolean): void;
  /** The bio waits for the next table. */
  requeued(bio: Bio): void;
  /** The log has handed out this region. */
  recovers?(region: number): void;
  /** Without `handle_errors`: some leg has failed this bio, or a copy (null), which counts as done. Also null: only a failed leg took a write. */
  hidesFailure?(bio: Bio | null): void;
  /** The event of a failed leg is raised by a work queue, up to so much later (fail_mirror). Absent: at once. */
  readonly eventLagMsMax?: number | undefined;
  readonly nowMs: number;
  readonly random: Random;
  readonly coverage: Coverage;
}

/**
 * dm-raid1.c of Linux 6.1: one worker that does everything, one thing after the other. What the
 * worker waits for longest is the log's answer, and what happens meanwhile (ends of I/O, new bios) it sees at
 * its next round.
 */
export class Mirror {
  readonly log: UserLog;
  readonly hash = new RegionHash();
  readonly #regionCount: number;
  readonly #handlesErrors: boolean;
  readonly keepsLog: boolean;
  readonly #io: MirrorIo;
  inSync = false;
  logFailure = false;
  legFailure = false;
  suspending = false;
  /** Not the kernel's: the table is not resumed yet, or its suspend has ended. */
  isAtRest = true;
  /** Held bios go to the next table; else they fail. */
  noflush = true;
  defaultLeg = 0;
  #events = 0;
  /** When `trigger_event` runs. Failures before that share its event. */
  #eventAtMs = Number.POSITIVE_INFINITY;
  readonly legs: TableLegs;
  readonly #places: readonly number[];
  readonly #errorTypes: number[];
  #reads: Bio[] = [];
  #writes: Bio[] = [];
  #failures: Bio[] = [];
  #holds: Bio[] = [];
  #woken = true;
  #wakeAtMs = Number.POSITIVE_INFINITY;
  #working = false;
  readonly #hasWork = () => this.#woken || this.#io.nowMs >= this.#wakeAtMs;

  constructor(
    log: UserLog,
    { regionCount, handlesErrors, keepsLog = false, legs }: MirrorTarget,
    io: MirrorIo,
  ) {
    this.keepsLog = keepsLog;
    this.legs = legs;
    this.#places = Array.from({ length: legs.count }, (_, leg) => leg);
    this.#errorTypes = this.#places.map(() => 0);
    this.log = log;
    this.#regionCount = regionCount;
    this.#handlesErrors = handlesErrors;
    this.#io = io;
  }

  /** The worker has nothing to do, as far as it knows: what flush_workqueue() waits for. */
  get isIdle(): boolean {
    return !this.#working && !this.#woken;
  }

  /** dm_table_event(): how often. */
  get events(): number {
    this.#raiseDueEvent();
    return this.#events;
  }

  set events(count: number) {
    this.#events = count;
  }

  /** When the worker wakes up by itself. */
  get wakeAtMs(): number {
    return this.#wakeAtMs;
  }

  /** What `dmsetup status` says of the legs. */
  get letters(): string {
    return this.#errorTypes.map(letterOf).join('');
  }

  /** get_valid_mirror(); −1: none. */
  get #validLeg(): number {
    return this.#errorTypes.indexOf(0);
  }

  get heldCount(): number {
    return this.#holds.length;
  }

  /** Whether a read of the region would be served by any leg; null if the log would be asked. */
  opinion(region: number): boolean | null {
    const known = this.hash.lookup(region);
    if (known === undefined) return null;
    return known.state === RegionState.CLEAN || known.state === RegionState.DIRTY;
  }

  wake(): void {
    this.#woken = true;
  }

  /** mirror_map(): everything is queued for the worker. */
  map(bio: Bio): void {
    (bio.isWrite ? this.#writes : this.#reads).push(bio);
    this.#woken = true;
  }

  /** The machine's end of mirror_resume(). */
  startRecovery(): void {
    this.isAtRest = false;
    this.hash.permits++;
    this.#woken = true;
  }

  /** The start of mirror_presuspend(): held bios go back to where they came from. */
  releaseHolds(): void {
    this.suspending = true;
    for (const bio of this.#holds.splice(0)) this.#hold(bio);
  }

  /** kmirrord: do_mirror(), as often as it is woken. */
  *worker(): Body {
    for (;;) {
      this.#working = false;
      yield this.#hasWork;
      this.#working = true;
      this.#woken = false;
      if (this.#io.nowMs >= this.#wakeAtMs) this.#wakeAtMs = Number.POSITIVE_INFINITY;
      const { length } = this.#reads;
      const reads = length === 0 ? NO_BIOS : this.#reads;
      if (length > 0) this.#reads = [];
      const writes = this.#writes.length === 0 ? NO_BIOS : this.#writes.splice(0);
      const failures = this.#failures.length === 0 ? NO_BIOS : this.#failures.splice(0);
      // What has nothing to do is not begun: it would ask nothing.
      if (this.hash.hasStates || this.log.hasEntries) yield* this.#updateStates();
      if (this.#mayRecover) yield* this.#recover();
      for (const bio of reads) yield* this.#read(bio);
      if (writes.length > 0) yield* this.#doWrites(writes);
      for (const bio of failures) yield* this.#fail(bio);
    }
  }

  get #mayRecover(): boolean {
    const { permits, quiesced } = this.hash;
    return !this.inSync || quiesced.length > 0 || (permits > 0 && !this.log.isTakenForInSync);
  }

  *#updateStates(): Body {
    const { recovered, failed, clean } = this.hash.takeStates();
    for (const region of recovered) {
      this.log.clearRegion(region.key);
      yield* this.#completeResync(region, true);
    }
    for (const region of failed) yield* this.#completeResync(region, !this.#handlesErrors);
    for (const region of clean) this.log.clearRegion(region.key);
    if (this.log.clearCount > FLUSH_GROUP_MAX) this.#io.coverage.saw('more clears than one request holds');
    yield* this.log.flush();
  }

  *#completeResync(region: Region, succeeded: boolean): Body {
    yield* this.log.setRegionSync(region.key, succeeded);
    if (region.delayed.length > 0) {
      this.#writes.push(...region.delayed.splice(0));
      this.#woken = true;
    }
    this.hash.recoveriesInFlight--;
    this.hash.permits++;
  }

  *#recover(): Body {
    const { hash, log } = this;
    while (hash.permits > 0) {
      hash.permits--;
      hash.recoveriesInFlight++;
      const key = yield* log.getResyncWork();
      if (key < 0) {
        hash.recoveriesInFlight--;
        hash.permits++;
        break;
      }
      hash.prepare(yield* this.#find(key));
      this.#io.recovers?.(key);
    }
    for (const region of hash.quiesced.splice(0)) this.#copy(region);
    if (!this.inSync && (yield* log.getSyncCount()) === this.#regionCount) {
      this.inSync = true;
      this.events++;
      // reset_ms_flags()
      this.legFailure = false;
      this.#errorTypes.fill(0);
    }
  }

  #copy(region: Region): void {
    const from = this.defaultLeg;
    let left = this.legs.count - 1;
    let isCopied = true;
    for (const to of this.#places) {
      if (to === from) continue;
      this.legs.io.copy(from, to, region.key, (readOk, writeOk) => {
        if (!readOk) this.#failLeg(from, LegError.SYNC);
        if (!writeOk) this.#failLeg(to, LegError.SYNC);
        isCopied &&= readOk && writeOk;
        if (--left > 0) return;
        this.#io.coverage.saw(isCopied ? 'region recovered' : 'recovery failed');
        if (!isCopied && !this.#handlesErrors) this.#io.hidesFailure?.(null);
        this.hash.recoveryEnded(region, isCopied);
        this.#woken = true;
      });
    }
  }

  /** __rh_find(): a region that is not in the hash is asked for. */
  *#find(key: number): Body<Region> {
    const known = this.hash.lookup(key);
    if (known !== undefined) return known;
    const isInSync = yield* this.log.inSync(key);
    return this.hash.insert(key, isInSync);
  }

  /** dm_rh_get_state() */
  *#state(key: number): Body<RegionState> {
    const known = this.hash.lookup(key);
    if (known !== undefined) return known.state;
    return (yield* this.log.inSync(key)) ? RegionState.CLEAN : RegionState.NOSYNC;
  }

  *#read(bio: Bio): Body {
    const state = this.hash.lookup(bio.region)?.state ?? (yield* this.#state(bio.region));
    const anyLeg = state === RegionState.CLEAN || state === RegionState.DIRTY;
    let leg = this.defaultLeg;
    if (anyLeg) {
      const good = this.#places.filter((one) => this.#errorTypes[one] === 0);
      if (good.length === 0) return this.#io.ended(bio, false);
      if (this.legs.readsAny || !good.includes(leg)) leg = this.#chooseOther(good);
    } else if (this.#errorTypes[leg] !== 0) return this.#io.ended(bio, false);
    this.legs.io.read(leg, bio, (ok) => {
      if (ok) return this.#io.ended(bio, true);
      this.#failLeg(leg, LegError.READ);
      // read_callback(): mirror_available() takes this log's -EWOULDBLOCK for "in sync", so the worker decides again.
      if (this.#validLeg >= 0) this.map(bio);
      else this.#io.ended(bio, false);
    });
  }

  /** choose_mirror() goes backwards from the default leg. Both cases draw a number, so that seeds keep their course. */
  #chooseOther(good: readonly number[]): number {
    const any = this.#io.random.pick(good);
    return this.legs.readsAny
      ? any
      : (good.findLast((leg) => leg < this.defaultLeg) ?? (good.at(-1) as number));
  }

  *#doWrites(writes: readonly Bio[]): Body {
    const { log, hash } = this;
    const sync: Bio[] = [];
    const nosync: Bio[] = [];
    const recovering: Bio[] = [];
    for (const bio of writes) {
      if (bio.region === FLUSH) {
        sync.push(bio);
        continue;
      }
      if (bio.region >= log.inSyncHint && (yield* log.isRemoteRecovering(bio.region))) {
        this.#writes.push(bio);
        // A timer that waits already is not started again.
        this.#wakeAtMs = Math.min(this.#wakeAtMs, this.#io.nowMs + DELAYED_WAKE_MS);
        continue;
      }
      const state = hash.lookup(bio.region)?.state ?? (yield* this.#state(bio.region));
      if (state === RegionState.NOSYNC) nosync.push(bio);
      else if (state === RegionState.RECOVERING) recovering.push(bio);
      else sync.push(bio);
    }
    for (const bio of nosync.length === 0 ? sync : [...sync, ...nosync]) {
      if (bio.region === FLUSH) continue;
      const region = hash.lookup(bio.region) ?? (yield* this.#find(bio.region));
      if (hash.increment(region)) log.markRegion(region.key);
    }
    if (log.hasEntries) yield* this.#flush();
    for (const bio of sync) {
      if (this.logFailure && this.#handlesErrors) this.#addFailure(bio);
      else this.#writeAll(bio);
    }
    for (const bio of recovering) {
      this.#io.coverage.saw('write delayed by recovery');
      // dm_rh_delay(): the region may have left the hash meanwhile.
      (yield* this.#find(bio.region)).delayed.push(bio);
    }
    for (const bio of nosync) {
      if (this.legFailure && this.#handlesErrors && !this.keepsLog) this.#addFailure(bio);
      else {
        this.#io.coverage.saw('region found not in sync by a write');
        this.#writeDefault(bio);
      }
    }
  }

  *#flush(): Body {
    if (this.log.markCount > FLUSH_GROUP_MAX) this.#io.coverage.saw('more marks than one request holds');
    if ((yield* this.log.flush()) === 0) return;
    this.logFailure = true;
    this.events++;
  }

  #addFailure(bio: Bio): void {
    this.#failures.push(bio);
    this.#woken = true;
  }

  #writeAll(bio: Bio): void {
    bio.left = this.legs.count;
    bio.errors = 0;
    for (const leg of this.#places) {
      this.legs.io.write(leg, bio, (ok) => {
        if (!ok) bio.errors |= 1 << leg;
        if (--bio.left > 0) return;
        if (bio.errors === 0) return this.#end(bio, true);
        for (const one of this.#places)
          if ((bio.errors & (1 << one)) !== 0) this.#failLeg(one, LegError.WRITE);
        this.#addFailure(bio);
      });
    }
  }

  /** map_bio(get_default_mirror(ms), bio) */
  #writeDefault(bio: Bio): void {
    const leg = this.defaultLeg;
    this.legs.io.write(leg, bio, (ok) => {
      // The log is not asked, so it cannot keep the write from a leg that has failed and works again.
      if (ok && !this.#handlesErrors && this.#errorTypes[leg] !== 0) this.#io.hidesFailure?.(null);
      this.#end(bio, ok);
    });
  }

  #end(bio: Bio, ok: boolean): void {
    this.#leave(bio);
    this.#io.ended(bio, ok);
  }

  /** mirror_end_io(): a flush is in no region. */
  #leave({ region }: Bio): void {
    if (region !== FLUSH && this.hash.decrement(region)) this.#woken = true;
  }

  /** fail_mirror() */
  #failLeg(leg: number, type: LegError): void {
    this.legFailure = true;
    const types = this.#errorTypes[leg] as number;
    this.#errorTypes[leg] = types | type;
    if (!this.#handlesErrors || (types & type) !== 0) return;
    this.#scheduleEvent();
    if (leg === this.defaultLeg && (this.inSync || this.keepsLog) && this.#validLeg >= 0)
      this.defaultLeg = this.#validLeg;
  }

  #scheduleEvent(): void {
    const { eventLagMsMax, nowMs, random } = this.#io;
    this.#raiseDueEvent();
    if (eventLagMsMax === undefined) this.#events++;
    else this.#eventAtMs = Math.min(this.#eventAtMs, nowMs + random.next() * eventLagMsMax);
  }

  #raiseDueEvent(): void {
    if (this.#io.nowMs < this.#eventAtMs) return;
    this.#eventAtMs = Number.POSITIVE_INFINITY;
    this.#events++;
  }

  /** do_failures() */
  *#fail(bio: Bio): Body {
    if (!this.logFailure) {
      this.inSync = false;
      if (bio.region === FLUSH) this.hash.flushFailure = true;
      else yield* this.#markNosync(bio.region);
    }
    if (this.#validLeg < 0 || (this.keepsLog && this.logFailure)) this.#end(bio, false);
    else if (this.#handlesErrors && !this.keepsLog) this.#hold(bio);
    else {
      this.#io.hidesFailure?.(bio);
      this.#end(bio, true);
    }
  }

  /** dm_rh_mark_nosync() */
  *#markNosync(key: number): Body {
    yield* this.log.setRegionSync(key, false);
    const region = yield* this.#find(key);
    const wasRecovering = region.state === RegionState.RECOVERING;
    region.state = RegionState.NOSYNC;
    if (wasRecovering) yield* this.#completeResync(region, false);
  }

  /** hold_bio(): until the table is replaced. */
  #hold(bio: Bio): void {
    if (!this.suspending) {
      this.#io.coverage.saw('write held after a leg failed');
      this.#holds.push(bio);
      return;
    }
    this.#leave(bio);
    if (this.noflush) this.#io.requeued(bio);
    else this.#io.ended(bio, false);
  }
}
