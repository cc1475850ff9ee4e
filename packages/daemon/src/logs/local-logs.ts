import {
  CoreLog,
  type DirtyLog,
  DiskLog,
  Effects,
  imageBytes,
  type LazyClearOptions,
  type LogParameters,
  type MemoryHome,
} from '@dmlog/log';
import type { Logger } from '../base/logging.js';
import type { LegFailover } from '../local-failover/leg-failover.js';
import type { LegsDirectory } from '../local-failover/memory-legs.js';
import type { SurvivorProbe } from '../local-failover/survivor-check.js';
import type { LateValues } from '../requests/late-values.js';
import type { LateReply, Served } from '../requests/served.js';
import type { CopierParts } from '../resync/copier.js';
import { openEpochStore } from '../state/epoch-store.js';
import { type RuntimeState, sharedRecord } from '../state/runtime-state.js';
import { type FoundLogInit, keyOf, type LogInit, type LogKind } from './log-factory.js';
import { RecordGuard } from './record-guard.js';
import type { SavedMarks } from './saved-marks.js';
import { type KeptLog, ServedLog } from './served-log.js';

/**
 * Makes a log of an added type, which lives in memory and takes the arguments of `core`. `reconnected` and
 * `home` are as for `CoreLog`. A log that ignores `home` is lost when the daemon restarts.
 */
export type MakeLog = (parameters: LogParameters, reconnected: boolean, home: MemoryHome | null) => DirtyLog;
/** Log types of your own, by the name that a table gives. */
export type LogTypes = ReadonlyMap<string, MakeLog>;

/** Warm-up runs per log: enough to have the code compiled. */
const WARM_UP_RUNS = 2;

export interface LocalLogsInit {
  /** Log types besides those of @dmlog/log, by their name in the table line. */
  readonly logTypes: LogTypes;
  /** The present settings, for a new log. */
  readonly lazyClear: () => LazyClearOptions;
  readonly allocateImage: (bytes: number) => Uint8Array;
  readonly reply: LateReply;
  readonly replyCount: LateValues;
  readonly copies: CopierParts;
  /** Asks for the repetition of a request that was left unanswered. */
  readonly again: (seq: number, port: number) => void;
  /** Called for a log whose mirror needs another table. */
  readonly onTableNeeded: (served: ServedLog) => void;
  /** Reloads tables when a leg dies. Null: that is left to the operator. */
  readonly failover: LegFailover | null;
  readonly survivorProbe?: SurvivorProbe | undefined;
  /** Resolves when no command is changing a table. */
  readonly commandEnded: () => Promise<void>;
  /** Records the stale legs of logs in memory. Null: nothing does. */
  readonly legsDirectory: LegsDirectory | null;
  readonly savedMarks: SavedMarks;
  /** The runtime state. Null: there is none. */
  readonly state: RuntimeState | null;
  /** The logs of all tables with a uuid. */
  readonly tablesOf: (uuid: string) => readonly Served[];
  /** Resolves when the log with this uuid knows of each leg that has failed a hot write. */
  readonly checkHotWrites: (uuid: string) => Promise<void>;
  readonly logger: Logger;
}

/** The logs of this machine alone: `core`, `disk`, and further types. */
export class LocalLogs implements LogKind {
  readonly #init: LocalLogsInit;

  constructor(init: LocalLogsInit) {
    this.#init = init;
  }

  make(init: LogInit): ServedLog {
    const log = this.#log(init, init.file?.allocate ?? null);
    log.prepare?.();
    return this.#serve(init, log, init.reconnected);
  }

  restore(init: FoundLogInit): ServedLog | string {
    const log = this.#log(init, init.file.allocate);
    const memory = init.file.load();
    const refusal = typeof memory === 'string' ? memory : log.restore(memory);
    return refusal ?? this.#serve(init, log, true);
  }

  rehearse(init: FoundLogInit, bytesMax: number): void {
    if (init.parameters.device !== null && init.opened === null) return;
    for (let time = 0; time < WARM_UP_RUNS; time++) {
      const memory = init.file.copy(bytesMax);
      if (memory === null) return;
      const log = this.#log({ ...init, reconnected: false }, null);
      if (log.restore(memory) !== null) return;
      if (log instanceof DiskLog && log.needsImage) log.imageRestored(0, new Effects());
      log.summary();
    }
  }

  #log({ parameters, opened, blockBytes, reconnected }: LogInit, home: MemoryHome | null): DirtyLog {
    if (opened !== null) {
      // A `sync` in the table was meant for its start. The record tells whether that has taken place.
      return new DiskLog({
        parameters: reconnected ? { ...parameters, syncMode: 'default' } : parameters,
        deviceNumber: opened.store.deviceNumber,
        blockBytes,
        image: this.#init.allocateImage(imageBytes(parameters.regionCount, blockBytes)),
        lazyClear: this.#init.lazyClear(),
        reconnected,
        home,
      });
    }
    const make = this.#init.logTypes.get(parameters.typeName);
    return make === undefined
      ? new CoreLog(parameters, reconnected, home)
      : make(parameters, reconnected, home);
  }

  /** The epoch of a labelled mirror is kept until its last table goes. */
  #keepEpoch({ name: { uuid }, opened }: LogInit, log: DirtyLog, isInherited: boolean): KeptLog | null {
    const labelled = opened?.store.labelled;
    const record = labelled === undefined ? null : sharedRecord(this.#init.state, uuid, 'epoch');
    if (labelled === undefined || record === null) return null;
    labelled.keepEpochs(
      openEpochStore(record, isInherited ? 'restored' : opened?.held === false ? 'start' : 'in use'),
    );
    return {
      discard: () => {
        if (this.#init.tablesOf(uuid).every((table) => table.log === log)) record.write(null);
      },
    };
  }

  /** @param isInherited the table was in use before this process. */
  #serve(init: LogInit, log: DirtyLog, isInherited: boolean): ServedLog {
    const { name, opened, findName, file, blockBytes } = init;
    const { reply, replyCount, copies, again, logger, onTableNeeded, failover, legsDirectory } = this.#init;
    const guard =
      opened === null || opened.store.labelled !== undefined
        ? null
        : new RecordGuard({
            store: opened.store,
            isInherited,
            isUnharmed: () => log instanceof DiskLog && log.needsTable === null && !log.hasFailedFlush,
            kept: sharedRecord(this.#init.state, keyOf(name), 'record'),
            allocateBlock: () => this.#init.allocateImage(blockBytes),
            onFound: () => served.recordFound(),
          });
    // No log in memory stands in for the copies on the legs.
    const memoryLegs = log.parameters.labelled
      ? null
      : (legsDirectory?.of(name.uuid, log.parameters.targetSectors, {
          record: sharedRecord(this.#init.state, keyOf(name), 'table'),
          isRestored: isInherited && log.state !== 'constructed',
        }) ?? null);
    const kept = [guard ?? this.#keepEpoch(init, log, isInherited), memoryLegs, file];
    const served: ServedLog = new ServedLog({
      name,
      log,
      ...(opened === null ? {} : { store: guard ?? opened.store, legs: opened.legs }),
      kept: {
        discard: () => {
          for (const part of kept) part?.discard();
        },
      },
      reply,
      replyCount,
      copies,
      again,
      logger,
      findName,
      onTableNeeded,
      failover,
      survivorProbe: this.#init.survivorProbe,
      commandEnded: this.#init.commandEnded,
      savedMarks: this.#init.savedMarks,
      memoryLegs,
      tables: () => this.#init.tablesOf(name.uuid),
      checkHotWrites: () => this.#init.checkHotWrites(name.uuid),
    });
    return served;
  }
}
