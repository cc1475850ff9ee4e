import { KeptReplica, keptReplicaBytes, Replica } from '@dmlog/cluster';
import type { LogMemory, LogParameters } from '@dmlog/log';
import type { FoundLogInit, LogInit, LogKind } from '../../logs/log-factory.js';
import { NameLookup } from '../../logs/name-lookup.js';
import type { LogIdentity } from '../../state/format.js';
import type { RuntimeFile } from '../../state/runtime-file.js';
import type { ClusterParts } from './parts.js';
import { ReplicaHost } from './replica-host.js';
import { ServedClusteredLog } from './served-clustered-log.js';

/** What identifies the replica of a log on this node. */
type SharedInit = Pick<LogInit, 'name' | 'parameters' | 'opened' | 'blockBytes'>;

/**
 * Makes and finds the clustered logs of this node. Tables of a log with the same geometry and log device
 * share a replica; others have one of their own.
 */
export class ClusteredLogs implements LogKind {
  readonly #parts: ClusterParts;
  readonly #hosts = new Map<string, Set<ReplicaHost>>();
  readonly #groupExits = new Map<string, Promise<void>>();
  readonly #files = new Map<ReplicaHost, RuntimeFile>();
  /** Replicas that were given up during a write of their image. */
  readonly #lastWriters = new Set<ReplicaHost>();

  /** The callers that wait in {@link joined}. */
  #waiting: (() => void)[] = [];

  constructor(parts: Omit<ClusterParts, 'onJoinEnded'>) {
    this.#parts = { ...parts, onJoinEnded: () => this.#recordJoins() };
  }

  make(init: LogInit): ServedClusteredLog {
    const memory = init.file?.allocate(0) ?? null;
    return this.#serve(init, this.#hostFor(init) ?? this.#newHost(init), memory);
  }

  /** Whether this node has a mirror with this log, live or suspended. */
  hasMirror(uuid: string): boolean {
    return [...(this.#hosts.get(uuid) ?? [])].some(({ replica }) => replica.hasMirror);
  }

  /** Whether this node takes part in the group of this log. */
  takesPart(uuid: string): boolean {
    return [...(this.#hosts.get(uuid) ?? [])].some(({ replica }) => replica.operational);
  }

  /** Restores a table's log as an earlier process left it. Returns the reason if that fails. */
  restore(init: FoundLogInit): ServedClusteredLog | string {
    const memory = init.file.load();
    if (typeof memory === 'string') return memory;
    const host = this.#hostFor(init) ?? this.#foundHost(init);
    if (typeof host === 'string') return host;
    const served = this.#serve(init, host, null);
    const problem = served.restore(memory);
    if (problem === null) return served;
    served.close();
    if (host.logCount === 0) this.#forget(host);
    return problem;
  }

  /** Warms up only the state that the tables share, because that takes most of the time. */
  rehearse(init: SharedInit, bytesMax: number): void {
    const memory = this.#parts.state?.findShared(sharedIdentityOf(init))?.copy(bytesMax) ?? null;
    if (memory === null) return;
    const { parameters, opened, blockBytes } = init;
    const kept = KeptReplica.found(memory, parameters.regionCount);
    if (typeof kept === 'string') return;
    const { bootId, lazyClear } = this.#parts;
    const deviceNumber = opened?.store.deviceNumber ?? null;
    new Replica({ parameters, bootId, lazyClear: lazyClear(), blockBytes, deviceNumber, kept }).keep();
  }

  /**
   * All tables were restored, except those of the logs `unserved`, which are tried once more. Shared state
   * that no table uses is removed.
   */
  restored(unserved: ReadonlySet<string>): void {
    const files = [...this.#files.values()].map(({ path }) => path);
    this.#parts.state?.keepShared(new Set(files), unserved);
  }

  /** Resolves when no log waits to be let into its group. Requests wait as long as their log does. */
  joined(): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.push(resolve);
      this.#recordJoins();
    });
  }

  #recordJoins(): void {
    if (this.#waiting.length === 0 || this.#all.some((host) => host.times.isJoining)) return;
    for (const resolve of this.#waiting.splice(0)) resolve();
  }

  /** See `ClusterService.hasLastWrites`. */
  get hasLastWrites(): boolean {
    return [...this.#lastWriters].some(({ io }) => io.isWriting);
  }

  /** Resolves when this process is in no group any more. Nothing is served after that. */
  async leave(): Promise<void> {
    await Promise.all(this.#all.map((host) => host.close()));
  }

  get #all(): ReplicaHost[] {
    return [...this.#hosts.values()].flatMap((ofOneLog) => [...ofOneLog]);
  }

  #serve(init: LogInit, host: ReplicaHost, memory: LogMemory | null): ServedClusteredLog {
    const { name, parameters, opened } = init;
    return new ServedClusteredLog({
      name,
      parameters,
      host,
      memory,
      file: init.file,
      reconnected: init.reconnected,
      store: opened?.store ?? null,
      legs: opened?.legs ?? null,
      lookup: new NameLookup(name.uuid, init.findName, this.#parts.logger),
      parts: this.#parts,
      onDiscard: () => {
        if (host.logCount === 0) this.#forget(host, true);
      },
    });
  }

  #hostFor({ name: { uuid }, parameters, opened }: LogInit): ReplicaHost | null {
    const deviceNumber = opened?.store.deviceNumber ?? null;
    for (const host of this.#hosts.get(uuid) ?? []) {
      if (isSameLog(host.replica.parameters, parameters) && host.deviceNumber === deviceNumber) return host;
    }
    return null;
  }

  #newHost(init: LogInit): ReplicaHost {
    const file = this.#create(init);
    const { regionCount } = init.parameters;
    const memory = file?.allocate(keptReplicaBytes(regionCount)) ?? null;
    const kept = memory === null ? null : KeptReplica.fresh(memory, regionCount);
    return this.#addHost(init, kept, memory === null ? null : file);
  }

  /** The replica that an earlier process left, or the reason why it cannot be trusted. */
  #foundHost(init: LogInit): ReplicaHost | string {
    const file = this.#parts.state?.findShared(sharedIdentityOf(init)) ?? null;
    if (file === null) return 'its shared runtime file is missing';
    const memory = file.load();
    const kept = typeof memory === 'string' ? memory : KeptReplica.found(memory, init.parameters.regionCount);
    if (typeof kept !== 'string') return this.#addHost(init, kept, file);
    file.discard();
    return kept;
  }

  #create(init: LogInit): RuntimeFile | null {
    try {
      return this.#parts.state?.createShared(sharedIdentityOf(init)) ?? null;
    } catch (error) {
      this.#parts.logger.error(
        { uuid: init.name.uuid, err: error },
        'the state of this log cannot be kept in the runtime directory: a restarted daemon will have to reload its tables',
      );
      return null;
    }
  }

  #addHost(init: LogInit, kept: KeptReplica | null, file: RuntimeFile | null): ReplicaHost {
    const { name, parameters, opened, blockBytes } = init;
    const { uuid } = name;
    const host = new ReplicaHost({
      uuid,
      parameters,
      deviceNumber: opened?.store.deviceNumber ?? null,
      blockBytes,
      parts: this.#parts,
      labelled: opened?.store.labelled,
      devices: opened?.store.devices,
      kept,
      groupExits: this.#groupExits,
    });
    if (file !== null) this.#files.set(host, file);
    const hosts = this.#hosts.get(uuid) ?? new Set();
    hosts.add(host);
    this.#hosts.set(uuid, hosts);
    this.#updateSuccessors(hosts);
    return host;
  }

  #forget(host: ReplicaHost, isGone = false): void {
    host.dispose(isGone);
    this.#lastWriters.add(host);
    host.io.whenWritten(() => this.#lastWriters.delete(host));
    this.#files.get(host)?.discard();
    this.#files.delete(host);
    const hosts = this.#hosts.get(host.uuid);
    if (hosts === undefined) return;
    hosts.delete(host);
    if (hosts.size === 0) this.#hosts.delete(host.uuid);
    this.#updateSuccessors(hosts);
    this.#recordJoins();
  }

  /**
   * Replicas of one log take turns in its group. A suspended one leaves at once, so that the next one is not
   * refused for another geometry.
   */
  #updateSuccessors(hosts: ReadonlySet<ReplicaHost>): void {
    for (const host of hosts) host.setHasSuccessor(hosts.size > 1);
  }
}

function isSameLog(a: LogParameters, b: LogParameters): boolean {
  return (
    a.kind === b.kind && a.targetSectors === b.targetSectors && a.regionSizeSectors === b.regionSizeSectors
  );
}

function sharedIdentityOf({ name, parameters, opened, blockBytes }: SharedInit): Omit<LogIdentity, 'bootId'> {
  const { kind, targetSectors, regionSizeSectors } = parameters;
  return {
    uuid: name.uuid,
    luidLow: 0,
    luidHigh: 0,
    constructorText: `${kind} ${targetSectors} ${regionSizeSectors}`,
    reconnected: false,
    device: opened?.store.deviceNumber ?? null,
    blockBytes: opened === null ? null : blockBytes,
  };
}
