import { createHash } from 'node:crypto';
import { closeSync, constants, mkdirSync, openSync, readdirSync, readSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';
import { errorText, hex32, readBootId, systemCode } from '@dmlog/base';
import type { LogName } from '@dmlog/log';
import { freshControl, LOGS_MAX } from '@dmlog/log/internal';
import type { Logger } from '../base/logging.js';
import { loadMappingBinding, type MappingBinding } from './binding.js';
import {
  decodeIdentity,
  encodeIdentity,
  IDENTITY_AREA_BYTES,
  type LogIdentity,
  STATE_VERSION,
} from './format.js';
import { PendingSeqs } from './pending-seqs.js';
import { RuntimeFile } from './runtime-file.js';
import { RuntimeRecord, replaceRuntimeFile } from './runtime-record.js';

const DIRECTORY = 'state';
const SUFFIX = '.log';
/** The suffix of the state that all tables of one clustered log share. */
const SHARED_SUFFIX = '.replica';
/** Shared memory: the number of the last request that the daemon saw (u32), and {@link PendingSeqs}. */
const LAST_SEQ = 'last-seq';
const LAST_SEQ_BYTES = 4096;

export interface RuntimeStateOptions {
  /** The directory must exist, and belong to this user. */
  readonly runtimeDir: string;
  readonly logger: Logger;
  /** Default: the addon. */
  readonly binding?: MappingBinding;
  /** Default: this boot's. */
  readonly bootId?: string;
}

/**
 * The state that a daemon leaves for the next one: a file per log, in a folder of the runtime directory.
 * Synchronous, because the files are on a tmpfs, and only CTR, the first RESUME and DTR use them.
 */
export class RuntimeState {
  /**
   * `[0]` is the sequence number of the kernel's last request. It is shared memory, written at each request.
   */
  readonly lastSeq: Uint32Array;
  /** The number of the last request that the previous daemon saw, or null. */
  readonly foundSeq: number | null;
  /** The kernel's requests that still lack an answer. */
  readonly owed: PendingSeqs;
  readonly #directory: string;
  readonly #bootId: string;
  readonly #binding: MappingBinding;
  readonly #logger: Logger;

  /** Throws where the folder cannot be made or memory not be mapped. */
  constructor(options: RuntimeStateOptions) {
    this.#directory = join(options.runtimeDir, DIRECTORY);
    this.#logger = options.logger;
    this.#binding = options.binding ?? loadMappingBinding();
    this.#bootId = options.bootId ?? readBootId();
    try {
      mkdirSync(this.#directory, { mode: 0o700 });
    } catch (error) {
      if (systemCode(error) !== 'EEXIST') throw error;
    }
    const fd = openSync(join(this.#directory, LAST_SEQ), constants.O_RDWR | constants.O_CREAT, 0o600);
    try {
      this.lastSeq = new Uint32Array(this.#binding.map(fd, LAST_SEQ_BYTES));
    } finally {
      closeSync(fd);
    }
    this.owed = new PendingSeqs(this.lastSeq.subarray(1));
    this.foundSeq = this.lastSeq[0] === 0 ? null : (this.lastSeq[0] as number);
  }

  /**
   * Runtime files of this boot that an earlier daemon left. Other files are removed, each with a log line that
   * says why.
   */
  found(): RuntimeFile[] {
    const names = readdirSync(this.#directory).filter((name) => name.endsWith(SUFFIX));
    if (names.length > LOGS_MAX) {
      this.#logger.error(
        { files: names.length, directory: this.#directory },
        `only ${LOGS_MAX} logs are restored. Among the others, core logs copy everything, disk logs are dirty as a whole until their mirrors are suspended and resumed; files of mirrors that are gone can be removed`,
      );
    }
    return names.slice(0, LOGS_MAX).flatMap((name) => {
      const file = this.#read(join(this.#directory, name));
      return file === null ? [] : [file];
    });
  }

  /**
   * Like {@link found}, while another daemon serves those logs: nothing is removed. Throws if that daemon's
   * state has another version, because this daemon would find no log.
   */
  peek(): RuntimeFile[] {
    const names = readdirSync(this.#directory).filter((name) => name.endsWith(SUFFIX));
    return names.slice(0, LOGS_MAX).flatMap((name) => {
      const path = join(this.#directory, name);
      const head = readHead(path);
      const decoded = head === null ? null : decodeIdentity(head);
      if (decoded === null) return [];
      if (decoded.identity === null) {
        if (decoded.otherVersion === undefined) return [];
        throw new Error(
          `the runtime state of its logs has version ${decoded.otherVersion}, and this program knows ${STATE_VERSION}: no log would be found. Suspend or remove the mirrors, or take a core log's full copy and a disk log's dirty regions into account, then restart the service`,
        );
      }
      const { identity } = decoded;
      const isOurs = identity.bootId === this.#bootId && this.#pathOf(identity) === path;
      return isOurs ? [new RuntimeFile(path, identity, this.#binding, this.#logger)] : [];
    });
  }

  /** The state of the log with this name. Null if there is none, or it cannot be trusted. */
  find(name: LogName): RuntimeFile | null {
    return this.#read(this.#pathOf(name));
  }

  /**
   * Creates the state of a new log, and replaces any of the same name. Throws if the file cannot be written.
   */
  create(identity: Omit<LogIdentity, 'bootId'>): RuntimeFile {
    return this.#create(this.#pathOf(identity), identity);
  }

  /**
   * Like {@link create}, for the state that tables share. Its name consists of uuid, constructor text and
   * device; the luid is 0.
   */
  createShared(identity: Omit<LogIdentity, 'bootId'>): RuntimeFile {
    return this.#create(this.#sharedPathOf(identity), identity);
  }

  findShared(identity: Omit<LogIdentity, 'bootId'>): RuntimeFile | null {
    return this.#read(this.#sharedPathOf(identity));
  }

  /**
   * Removes shared state that no table uses any more. `paths` are in use, and logs with these uuids are not
   * served yet.
   */
  keepShared(paths: ReadonlySet<string>, uuids: ReadonlySet<string>): void {
    for (const name of readdirSync(this.#directory)) {
      const path = join(this.#directory, name);
      if (!name.endsWith(SHARED_SUFFIX) || paths.has(path)) continue;
      const uuid = uuids.size === 0 ? null : this.#read(path)?.identity.uuid;
      if (uuid === null || (uuid !== undefined && !uuids.has(uuid)))
        this.#refuse(path, 'no table of its log is left');
    }
  }

  /** The record that all tables of a log share for `topic`. Use `sharedRecord`: a program's own state may lack it. */
  record?(uuid: string, topic: RecordTopic): RuntimeRecord {
    return new RuntimeRecord(join(this.#directory, `${digestOf(uuid)}.${topic}`), this.#bootId, this.#logger);
  }

  /** @deprecated Use {@link record}. */
  note?(uuid: string, topic: RecordTopic): RuntimeRecord {
    return this.record?.(uuid, topic) as RuntimeRecord;
  }

  #create(path: string, identity: Omit<LogIdentity, 'bootId'>): RuntimeFile {
    const complete = { ...identity, bootId: this.#bootId };
    const bytes = Buffer.concat([encodeIdentity(complete), freshControl()]);
    replaceRuntimeFile(path, bytes);
    return new RuntimeFile(path, complete, this.#binding, this.#logger);
  }

  #read(path: string): RuntimeFile | null {
    const head = readHead(path);
    if (head === null) return null;
    const decoded = decodeIdentity(head);
    if (decoded.identity === null) {
      this.#refuse(path, decoded.problem);
      return null;
    }
    const { identity } = decoded;
    if (identity.bootId !== this.#bootId) {
      this.#refuse(path, 'it is of another boot', identity.uuid);
      return null;
    }
    const named = path.endsWith(SHARED_SUFFIX) ? this.#sharedPathOf(identity) : this.#pathOf(identity);
    if (named !== path) {
      this.#refuse(path, 'it is of another log than its name says', identity.uuid);
      return null;
    }
    return new RuntimeFile(path, identity, this.#binding, this.#logger);
  }

  #refuse(path: string, problem: string, uuid?: string): void {
    this.#logger.warn({ path, uuid, problem }, stateNotUsed(problem));
    try {
      unlinkSync(path);
    } catch (error) {
      this.#logger.warn({ path, err: error }, `it cannot be removed either: ${errorText(error)}`);
    }
  }

  /** The name is hashed, because a uuid has up to 128 characters of any kind. */
  #pathOf({ uuid, luidLow, luidHigh }: LogName): string {
    return join(this.#directory, `${hex32(luidHigh)}${hex32(luidLow)}-${digestOf(uuid)}${SUFFIX}`);
  }

  #sharedPathOf({ uuid, constructorText, device }: Omit<LogIdentity, 'bootId'>): string {
    return join(
      this.#directory,
      `${digestOf(JSON.stringify([uuid, constructorText, device]))}${SHARED_SUFFIX}`,
    );
  }
}

function digestOf(text: string): string {
  return createHash('sha256').update(text, 'latin1').digest('hex').slice(0, 16);
}

/** Reads the part of a file that holds its identity, or less of a shorter file. Null if there is no file. */
function readHead(path: string): Uint8Array | null {
  let fd: number;
  try {
    // A pipe must not block the start.
    fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  } catch (error) {
    return systemCode(error) === 'ENOENT' ? null : new Uint8Array(0);
  }
  try {
    const head = new Uint8Array(IDENTITY_AREA_BYTES);
    return head.subarray(0, readSync(fd, head));
  } catch {
    return new Uint8Array(0);
  } finally {
    closeSync(fd);
  }
}

/** The warning for a discarded state. It names the consequence: the log begins anew at the reconnect. */
export function stateNotUsed(problem: string): string {
  return `the state of a log is not used: ${problem}; if its mirror is live, the kernel reconnects by itself, a core log then copies everything, and a disk log is dirty as a whole until its mirror is suspended and resumed`;
}

type RecordTopic =
  | 'claims'
  | 'epoch'
  | 'fencing'
  | 'kernels'
  | 'legs'
  | 'length'
  | 'record'
  | 'repairs'
  | 'table';

/** See {@link RuntimeState.record}. Null: nothing is kept for the next daemon. */
export const sharedRecord = (
  state: RuntimeState | null | undefined,
  uuid: string,
  topic: RecordTopic,
): RuntimeRecord | null => (state?.note ?? state?.record)?.call(state, uuid, topic) ?? null;
