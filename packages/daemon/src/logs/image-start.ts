import { untrustedImageMessage } from '@dmlog/legs/internal';
import { type DiskLog, type Effects, ReplyKind } from '@dmlog/log';
import type { ImageSubject, RegionRuns } from '@dmlog/log/internal';
import { type FrameView, RequestType } from '@dmlog/protocol';
import type { Logger } from '../base/logging.js';
import { firstEvents } from '../devices/mirror-events.js';
import type { ServedLegs } from '../local-failover/served-legs.js';
import { Unanswered } from '../requests/pending-requests.js';
import type { LocalResync } from '../resync/local-resync.js';
import type { DeviceIo, ImageRead } from './device-io.js';
import type { LabelledStart } from './labelled-start.js';
import { waitForLogDevice } from './log-device-retry.js';
import { checkReconnect } from './reconnected-table.js';

interface StartingTable {
  readonly disk: DiskLog;
  /** `major:minor` of the log device. */
  readonly device: string | null;
  readonly io: DeviceIo;
  readonly mirror: ServedLegs;
  /** A state file may know more of the legs than the image. */
  readonly hasStateFile: boolean;
  /** Null for a bare mirror. */
  readonly labelled: LabelledStart | null;
  /** See `SavedMarks.of`. */
  readonly savedMarks: () => RegionRuns;
  /** Null: the kernel copies. */
  readonly resync: LocalResync | null;
  /** {@link labelled} of the table that this one replaces. */
  readonly previous: () => LabelledStart | null;
  readonly isOnlyTable: () => boolean;
  /** Runs a step of the log, and performs its effects. */
  readonly step: <Result>(change: (effects: Effects) => Result) => Result;
  /** Asks for the repetition of a request that was left unanswered. */
  readonly again: (seq: number, port: number) => void;
  /** The log has got its image, or is refused. */
  readonly onBegun: () => void;
  readonly logger: Logger;
}

/** Begins the table of a local disk log: reads its image, has the table judged, and keeps requests waiting meanwhile. */
export class ImageStart {
  readonly #table: StartingTable;
  readonly #unanswered: Unanswered;
  /** After a reconnect no RESUME waits for the record of legs. The queries before a write do. */
  #isRecordDue = false;

  constructor(table: StartingTable) {
    this.#table = table;
    this.#unanswered = new Unanswered(table.again);
  }

  /** Some request waits for the start. */
  get owes(): boolean {
    return !this.#unanswered.isEmpty;
  }

  /** True: the log must not see this request yet. */
  defers(view: FrameView, port: number): boolean {
    const waits = this.#isRecordDue && routesWrite(view.type);
    if (waits) this.#unanswered.add(view.seq, port);
    return waits;
  }

  /** The log has seen a request. */
  served(view: FrameView, port: number, { reply }: Effects): void {
    if (reply === ReplyKind.SILENT && this.#table.disk.state === 'resuming')
      this.#unanswered.add(view.seq, port);
  }

  /** A write of the image has ended. */
  written(): void {
    if (!this.#isRecordDue || this.#table.disk.awaitsRecord) return;
    this.#isRecordDue = false;
    this.#unanswered.askAgain();
  }

  /** After a lost state the kernel no longer asks before a write, so nothing else could keep its writes waiting. */
  get #needsDevice(): boolean {
    const { disk, mirror } = this.#table;
    return disk.parameters.needsLog === true || (disk.hasLostState && !mirror.isManaged);
  }

  read(waitsForDevice: boolean = this.#needsDevice): void {
    const { disk, device, io, mirror, labelled, hasStateFile } = this.#table;
    const isJudged = hasStateFile || mirror.isManaged || disk.hasLostState;
    const read: ImageRead = {
      cannotRead:
        labelled !== null
          ? 'no copy of the log can be read'
          : 'log device cannot be read: no region is taken to be in sync, so the kernel copies everything; repair the device before it fails for good',
      wait: waitsForDevice ? waitForLogDevice(device) : labelled?.waitForLog,
      onMirror: (device) => {
        disk.setDaemonValues(firstEvents(device));
        mirror.recordOwner(device);
      },
      subjectOf: () => disk.parameters,
      judge: isJudged ? (isRead, check) => this.#judge(isRead, check) : null,
    };
    io.read(disk.image, read, (errno, subject) =>
      subject?.doubt?.awaitsLog === true ? this.read(true) : this.#begin(errno, subject),
    );
  }

  async #judge(isRead: boolean, check: () => Promise<ImageSubject | null>): Promise<ImageSubject | null> {
    const { disk, mirror, labelled, resync, previous, isOnlyTable } = this.#table;
    if (disk.hasLostState && !mirror.isManaged) return checkReconnect(disk, await check());
    labelled?.prepare(isRead, previous(), isOnlyTable(), resync?.wasBegun === true);
    const subject = await mirror.judge(isRead, async () => {
      const checked = await check();
      return resync === null ? checked : resync.resumeDrop(disk, checked);
    });
    if (subject?.doubt?.awaitsLog === true) return subject;
    // Nothing holds such a table, and a refused log would leave its writes out of the image.
    const isUnheld = subject?.doubt?.copies === false && !mirror.facts.hasWrongFirst;
    if (isUnheld && disk.hasLostState && labelled === null) return null;
    await labelled?.flushLeavingLegs(subject);
    return resync === null ? subject : resync.plan(disk, isRead, subject);
  }

  #begin(errno: number, subject: ImageSubject | null): void {
    const { disk, mirror, labelled, savedMarks, step, onBegun, logger } = this.#table;
    const isReordered = subject !== null && !disk.hasLostState && mirror.hasOtherFirst(subject);
    const known = subject && {
      ...subject,
      unlogged: savedMarks(),
      ...(isReordered && { recordsResync: true }),
    };
    const refused = step((effects) => (labelled ?? disk).imageRead(errno, effects, known));
    this.#isRecordDue = disk.awaitsRecord && disk.hasLostState;
    if (refused !== null) logger.error(this.#about, refused);
    else if (errno === 0) this.#logStart(subject);
    this.#unanswered.askAgain();
    onBegun();
  }

  /** Tells the operator how much of the image was trusted. */
  #logStart(subject: ImageSubject | null): void {
    const { disk, mirror, logger } = this.#table;
    if (mirror.facts.isHeld) return;
    const { notBelieved: reason, needsTable } = disk.summary();
    // The failover reports a wrong first leg.
    if (reason != null && (mirror.failover === null || subject?.doubt?.rightFirst === undefined))
      logger.error({ ...this.#about, reason }, untrustedImageMessage(reason, needsTable === 'first-leg'));
    logger.info(
      { ...this.#about, inSync: disk.inSyncCount, regions: disk.regionCount },
      'log resumed from its image',
    );
  }

  get #about(): object {
    return { uuid: this.#table.mirror.uuid, device: this.#table.device };
  }
}

/** The answer may send a write to one leg, or past the gate of a table that is then held. */
const routesWrite = (type: number): boolean =>
  type === RequestType.IN_SYNC || type === RequestType.IS_REMOTE_RECOVERING;
