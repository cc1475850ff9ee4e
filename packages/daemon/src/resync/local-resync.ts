import { withTimeout } from '@dmlog/base';
import { type LegIo, type LegPlace, openLegs } from '@dmlog/block-device/internal';
import {
  BY_KERNEL,
  decodeResync,
  describes,
  FROM_FIRST_LEG,
  planResync,
  planUnfinishedDrop,
  ResyncMode,
  sourceCountOf,
  suitsCopier,
} from '@dmlog/legs/internal';
import {
  CoreLog,
  type DirtyLog,
  DiskLog,
  type Effects,
  type ImageRecord,
  type RecordedLeg,
  readImageRecord,
} from '@dmlog/log';
import { type ImageSubject, isComplete, isCopying, judgeRecord, matchLegs } from '@dmlog/log/internal';
import { endsEarlierIo, hasReadsInFlight } from '../devices/earlier-writes.js';
import { mayWriteLegs } from '../devices/live-mirror.js';
import type { Legs } from '../devices/opened-store.js';
import { wakeMirror } from '../devices/wake-mirror.js';
import { legHealthReader } from '../failover/tables.js';
import { isReadable } from '../local-failover/probe-legs.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { Served } from '../requests/served.js';
import { Copier, type CopierInit, type CopierParts } from './copier.js';
import { findEqualSources } from './equal-sources.js';
import { openRecordingLegs } from './guarded-legs.js';
import type { OnDemandInit } from './on-demand-rebuild.js';
import { openAnyLegs, placesOf, writableLegs } from './open-legs.js';
import { RebuildGate } from './rebuild-gate.js';
import { SourceCatchUp } from './source-catch-up.js';

/** The mirror's first I/O waits until `dmsetup` has named the legs of a core log. After this the kernel copies. */
const LEARN_MS_MAX = 5000;

export interface LocalResyncInit
  extends Omit<CopierInit, 'log' | 'openTableLegs' | keyof OnDemandInit | 'onCopied' | 'wakeKernel'>,
    CopierParts {
  readonly mirror: ServedLegs;
  /** Null for a log in memory. */
  readonly legs: Legs | null;
  /** Absent: the legs' letters cannot be read. */
  readonly probe: SurvivorProbe | undefined;
  /** The logs of the mirror's other tables. */
  readonly otherTables: () => readonly Served[];
}

/** Gives the log of one machine's mirror a {@link Copier}, and plans its work when the table begins. */
export class LocalResync {
  readonly copier: Copier;
  /** Null without direct reads. */
  readonly gate: RebuildGate | null;
  /** Null until the kernel may write the first of several sources alone. */
  catchUp: SourceCatchUp | null = null;
  readonly #log: CoreLog;
  readonly #init: LocalResyncInit;

  /** Null for other log types: they see every request. */
  static of(log: DirtyLog, init: LocalResyncInit): LocalResync | null {
    const isOwn = log.constructor === CoreLog || log.constructor === DiskLog;
    return isOwn ? new LocalResync(log as CoreLog, init) : null;
  }

  private constructor(log: CoreLog, init: LocalResyncInit) {
    const { mirror } = init;
    this.#log = log;
    this.#init = init;
    const arePulled = async (places: readonly number[]): Promise<boolean> => {
      const table = await init.legs?.survey?.(init.uuid).catch(() => null);
      return places.every((place) => table?.[place]?.isPulled === true);
    };
    const deviceNumbers = (): string[] =>
      mirror.recorded?.devices.flatMap(({ deviceNumber }) => deviceNumber ?? []) ?? [];
    this.copier = new Copier({
      log,
      openTableLegs: (mayLackLegs) => this.#openLegs(mayLackLegs),
      isRemoved: async () => (await init.legs?.survey?.(init.uuid).catch(() => undefined)) === null,
      recordFirstAlone: async () => {
        // A pulled leg takes no write, so it cannot get ahead of the others.
        if (mirror.recorded?.devices[0]?.staleSince === null && (await arePulled([0]))) return true;
        this.catchUp ??= this.#openCatchUp();
        if (!(await mirror.recordFirstAlone())) return false;
        this.catchUp?.recordedAsStale();
        // Direct reads begin again with the legs of the new record.
        await init.stopDirectReads(init.uuid);
        return true;
      },
      arePulled,
      isFirstFailing: async () => {
        const first = mirror.recorded?.devices[0];
        return first !== undefined && !(await arePulled([0])) && (await isReadable(first)) === false;
      },
      readLetters: init.probe && legHealthReader(init.probe.ask, init.uuid),
      isBypassed: () => init.areReadsDirect(init.uuid),
      isGated: () => this.gate !== null && !log.hasLostState,
      endsEarlierIo: () => endsEarlierIo(deviceNumbers().slice(0, mirror.recorded?.inTable)),
      onCopied: () => mirror.copied(),
      wakeKernel: (region, isNeeded) =>
        wakeMirror(init.uuid, deviceNumbers(), region * log.parameters.regionSizeSectors, isNeeded),
      ...init,
    });
    this.gate = log.parameters.directReads === true ? this.#openGate(deviceNumbers) : null;
  }

  #openGate(legs: () => readonly string[]): RebuildGate {
    const { uuid, areReadsDirect } = this.#init;
    return new RebuildGate({
      isShut: () => this.#log.state === 'live' && !areReadsDirect(uuid) && this.#mayWriteUncopied,
      hasReads: () => hasReadsInFlight(this.#init.mirror.logDevice ?? legs()[0] ?? ''),
      ...this.#init,
    });
  }

  /**
   * Whether the kernel may come to hear "in sync" for a region that a stale leg lacks. In any labelled rebuild it may
   * once the table is held, as after a lost state.
   */
  get #mayWriteUncopied(): boolean {
    const { labelled, failover, facts, recorded, isInSync } = this.#init.mirror;
    if (this.copier.rebuildsFromSeveral) return true;
    if (labelled === undefined || failover === null) return false;
    return facts.hasWrongFirst ? facts.mayReadStale : !isInSync && recorded !== null && isCopying(recorded);
  }

  /** Whether the resync needs a reload. After a failure the failover chooses the next table. */
  get needsTable(): boolean {
    const { copier, gate } = this;
    const { facts, mayHaveFailedLeg } = this.#init.mirror;
    const hasFailed = copier.sourceCount === 0 && (facts.hasWrongFirst || mayHaveFailedLeg);
    return copier.needsTable || (!hasFailed && gate?.needsTable === true);
  }

  /**
   * Call it before the log sees a RESUME. `later`: the log must not see it yet, and `effects` has the answer.
   */
  resumes(seq: number, port: number, effects: Effects): 'now' | 'later' {
    const { mirror, otherTables } = this.#init;
    if (this.#log.state !== 'constructed') return 'now';
    // The suspend of the previous table may have been lost. Its copies must end before this table is written.
    if (otherTables().some(({ copier }) => copier?.stopFor(seq, port, effects))) return 'later';
    // Also if this table makes no use of them, so that no later table does.
    this.#claimCaughtUpLegs();
    if (mirror.memory !== null && this.#isWanted) this.copier.plan(FROM_FIRST_LEG);
    return 'now';
  }

  /** For a core log, before its first RESUME is answered. False: the daemon does not copy, or has begun to. */
  rebuildFrom(sources: readonly number[]): boolean {
    const isPlanned = this.copier.sourceCount > 0 && this.#log.inSyncCount === 0;
    if (isPlanned) this.copier.plan({ mode: ResyncMode.REBUILD, legs: sources });
    return isPlanned;
  }

  /**
   * The runtime state may have been lost between the record of a failed first leg and its drop. The table then goes
   * on as it would have, and the subject has sources in place of its doubt. Never rejects.
   */
  async resumeDrop(disk: DiskLog, subject: ImageSubject | null): Promise<ImageSubject | null> {
    if (subject?.doubt?.rightFirst == null || !disk.hasLostState) return subject;
    const resumed = planUnfinishedDrop(readImageRecord(disk.image), subject);
    if (resumed?.sources === undefined || !(await this.#mayCopy())) return subject;
    // A leg whose label cannot be read becomes stale, and the record needs a complete one.
    const { unnamed } = this.#init.mirror.labelled ?? {};
    if (resumed.sources.every((at) => unnamed?.has(resumed.devices?.[at]?.deviceNumber ?? '')))
      return subject;
    this.copier.plan({ mode: ResyncMode.ON_DEMAND, legs: resumed.sources });
    return resumed;
  }

  /** Plans the resync of a disk log, and returns the subject that its record must describe. Never rejects. */
  async plan(disk: DiskLog, isRead: boolean, subject: ImageSubject | null): Promise<ImageSubject | null> {
    if (subject?.sources !== undefined) return subject;
    const isRefused = subject === null || subject.doubt?.copies === false;
    if (isRefused || !(await this.#mayCopy())) {
      this.copier.plan(BY_KERNEL);
      // The record of a copy by the kernel would make complete legs stale.
      return !isRefused && (await this.#isBeingRemoved()) ? null : subject;
    }
    const verdict = judgeRecord(disk.image, disk.parameters, subject.legs);
    const trusted = isRead ? this.#trustedRecord(disk, subject) : null;
    const record = isRead && trusted?.tracksLegs !== true ? await this.#provenRecord(disk, subject) : trusted;
    const state = planResync(
      record,
      { ...subject, unproven: [...(this.#init.mirror.labelled?.unnamed ?? [])] },
      this.wasBegun || (verdict.kind !== 'other' && disk.parameters.syncMode === 'default'),
    );
    this.copier.plan(state);
    if (this.#init.otherTables().some(({ copier }) => copier?.isFinishing)) this.copier.finishOnly();
    const recordsResync = state.mode !== ResyncMode.RESYNC;
    return {
      ...subject,
      tracksLegs: true,
      recordsResync,
      ...(state.legs.length > 1 && { sources: state.legs }),
    };
  }

  /**
   * Call it when this process has restored the log. An idle kernel would not show that its table is still in
   * use.
   */
  restored(): void {
    const { mirror, uuid } = this.#init;
    if (this.copier.nextRegion !== null)
      void mirror.failover?.askLiveLog(uuid, () => this.copier.deviceIsResumed());
  }

  /** A kernel that has reconnected may be writing regions that are out of sync. Only disk logs record that. */
  get #isWanted(): boolean {
    const { needsTable, parameters } = this.#log;
    const isFit = needsTable === null || (needsTable === 'reconnected' && this.#log instanceof DiskLog);
    return this.#init.mirror.failover !== null && isFit && suitsCopier(parameters);
  }

  /**
   * Whether the daemon may copy for a disk log. Under `handle_errors` no write is acknowledged that a leg has
   * failed.
   */
  async #mayCopy(): Promise<boolean> {
    const { legs, uuid } = this.#init;
    if (!this.#isWanted || legs?.mayWrite === undefined) return false;
    const find = async () => {
      const found = await legs.survey?.(uuid).catch(() => null);
      return found?.every(({ holdsWrites }) => holdsWrites !== false) === true ? found : null;
    };
    return (await writableLegs(find, legs.mayWrite)) !== null;
  }

  /** A labelled device has lost its table since its legs were checked. */
  async #isBeingRemoved(): Promise<boolean> {
    return (await this.#init.mirror.labelled?.survey().catch(() => [])) === null;
  }

  /** The previous daemon has begun this table. Its record has no survivors any more, and may list a new leg. */
  get wasBegun(): boolean {
    const plan = decodeResync(this.#log.resyncState || this.#log.interruptedResyncState);
    return sourceCountOf(plan) > 1;
  }

  /** The image's record, unless a leg that it calls complete may lack acknowledged data. */
  #trustedRecord(disk: DiskLog, { doubt, renewal }: ImageSubject): ImageRecord | null {
    const isOfLegs = (doubt === null || doubt.isOfStaleLegs === true) && renewal === undefined;
    const record = isOfLegs ? readImageRecord(disk.image) : null;
    const others = this.#init.otherTables();
    // With `sync` a new device may have a log of other data.
    if (disk.parameters.syncMode !== 'default' && others.length === 0) return null;
    const caughtUp = this.#claimCaughtUpLegs();
    if (record !== null && caughtUp.length > 0) return withComplete(record, caughtUp);
    if (record?.hasSurvivors === true) return { ...record, tracksLegs: true };
    if (this.wasBegun || this.#init.mirror.facts.former.isOnRecord === true) return record;
    // A leg that fails may lose its cache, and the record may not know of that yet. The end of a device is
    // like a power cut: it takes from each leg only what no fsync has covered.
    return others.some(hasMetFailure) ? null : record;
  }

  /** Logs of older tables may be left, because the kernel does not repeat a DTR. */
  #claimCaughtUpLegs(): readonly string[] {
    const others = this.#init.otherTables();
    const legs = others.flatMap((other) => other.claimCaughtUpLegs?.(this) ?? []);
    return others.every(({ log }) => log.state === 'suspended') ? legs : [];
  }

  /** The image's record, if a comparison shows that some complete legs still equal the first. The others become stale. */
  async #provenRecord(disk: DiskLog, subject: ImageSubject): Promise<ImageRecord | null> {
    const { otherTables, legs, uuid } = this.#init;
    const isOwnLog = otherTables().length > 0 || disk.parameters.syncMode === 'default';
    const isTrusted = isOwnLog && subject.doubt === null && subject.renewal === undefined;
    // A kernel that has reconnected may be writing.
    const stored = isTrusted && !disk.hasLostState ? readImageRecord(disk.image) : null;
    if (stored?.regionSizeSectors !== disk.parameters.regionSizeSectors) return null;
    const table = (await legs?.survey?.(uuid).catch(() => null)) ?? [];
    const pulled = table.flatMap(({ deviceNumber, isPulled }) => (isPulled === true ? deviceNumber : []));
    const stale = (leg: RecordedLeg): RecordedLeg => ({ ...leg, staleSince: subject.now ?? 1 });
    const devices = stored.devices.map((leg) => (pulled.includes(leg.deviceNumber ?? '') ? stale(leg) : leg));
    const record = { ...stored, devices, tracksLegs: true };
    const sources = planResync(record, subject, true).legs.flatMap((at) => subject.devices?.[at] ?? []);
    const places = sources.flatMap(({ deviceNumber, ...leg }) =>
      deviceNumber === null ? [] : { ...leg, deviceNumber },
    );
    if (places.length < sources.length) return null;
    const equal = await findEqualSources(disk, places, this.#init.openLegs ?? openLegs);
    if (equal.length === 0) return null;
    const proven = matchLegs(record, equal, subject.boot ?? null);
    return { ...record, devices: devices.map((leg) => (proven.includes(leg) ? leg : stale(leg))) };
  }

  /** Call it while the record still has the sources as complete. Null: it is not known that they are. */
  #openCatchUp(): SourceCatchUp | null {
    const log = this.#log;
    const { recorded, survivors, failures, syncCount } = this.#init.mirror;
    if (!(log instanceof DiskLog) || recorded === null || survivors === null) return null;
    const isSound = ({ deviceNumber }: RecordedLeg): boolean =>
      !failures.unsound.includes(deviceNumber ?? '');
    const devices = recorded.devices.slice(0, recorded.inTable).filter(isComplete).filter(isSound);
    const sources = placesOf({ ...recorded, devices, inTable: devices.length });
    if (sources === null || sources.length < 2 || devices[0] !== recorded.devices[0]) return null;
    if (readImageRecord(log.image)?.tracksLegs !== true) return null;
    return new SourceCatchUp({
      ...this.#init,
      log,
      sources,
      awaitedRegions: this.copier.awaitedRegions,
      openLegs: this.#init.openLegs ?? openLegs,
      check: () => survivors.areAlive(devices),
      isInDoubt: () => !survivors.areLettersReliable || syncCount.hasReportedFull || !devices.every(isSound),
    });
  }

  async #openLegs(mayLackLegs: boolean): Promise<readonly LegIo[] | null> {
    const open = openRecordingLegs(this.#init.openLegs ?? openLegs, this.#init.mirror.labelled);
    const places = await this.#findLegs();
    if (places === null) return null;
    return mayLackLegs ? openAnyLegs(open, places) : open(places);
  }

  async #findLegs(): Promise<readonly LegPlace[] | null> {
    const { mirror, legs, uuid } = this.#init;
    if (legs === null) await withTimeout(mirror.learn(), LEARN_MS_MAX);
    const found = legs === null ? null : ((await legs.survey?.(uuid)) ?? []);
    const { recorded, failover, facts } = mirror;
    if (recorded === null || failover === null || facts.hasWrongFirst) return null;
    const places = placesOf(recorded);
    if (found !== null) return describes(recorded, found) ? places : null;
    return places !== null && !mirror.acknowledgesFailed && (await mayWriteLegs(places)) ? places : null;
  }
}

/** `legs`: `major:minor` in the table that the record describes. */
function withComplete(record: ImageRecord, legs: readonly string[]): ImageRecord {
  const devices = record.devices.map((leg, at) =>
    at < record.inTable && legs.includes(leg.deviceNumber ?? '') ? { ...leg, staleSince: null } : leg,
  );
  return { ...record, devices, tracksLegs: true };
}

function hasMetFailure({ counters, log, hasHeldWrites, endCheck }: Served): boolean {
  // Such a table has left the legs as the record describes them.
  if (hasHeldWrites === true) return false;
  // A flush that could not be sent, as to a pulled disk, is made up for by the check. A failed one sets `needsTable`.
  const unflushed = endCheck === 'sure' ? 0 : counters.legFlushFailures;
  return (
    counters.legFailures + unflushed > 0 || (log.summary().needsTable ?? 'reconnected') !== 'reconnected'
  );
}
