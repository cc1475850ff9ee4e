import { errorText, POLL_MS, sleep, waitUntil } from '@dmlog/base';
import {
  type Directive,
  keyOf,
  type MirrorLegs,
  type Report,
  requestedSectors,
  sectorsToFound,
  sharedOf,
} from '@dmlog/legs/internal';
import { type ImageRecord, type RecordedLegs, readImageRecord } from '@dmlog/log';
import type { ImageSubject } from '@dmlog/log/internal';
import type { Logger } from '../../base/logging.js';
import { logFailedChange } from '../../failover/messages.js';
import { mirrorSectorsOf } from '../../failover/tables.js';
import { TaskRunner } from '../../failover/task-runner.js';
import type { LegFollower, LegHost } from './follower.js';
import type { MirrorLength, SizedReplica } from './mirror-length.js';
import type { OwnTable } from './own-table.js';

/** The founder waits this long for the other halted nodes. That covers the restart of a daemon. */
const REJOIN_MS = 10_000;
const REREAD_MS = 1000;

interface GrowthInit {
  readonly host: LegHost;
  readonly length: MirrorLength;
  readonly table: OwnTable;
  readonly follower: LegFollower;
  /** Has the coordinator act on a change. */
  readonly wake: () => void;
  readonly logger: Logger;
}

/**
 * One replica's part in the growth of a clustered mirror (docs/internals/failover.md). The halted node loads a
 * longer table, whose replica takes this one's place in the group. That replica's `LegFollower` resumes the mirror.
 */
export class Growth implements SizedReplica {
  readonly sectors: number;
  readonly length: MirrorLength;
  readonly wake: () => void;
  readonly #init: GrowthInit;
  readonly #tasks: TaskRunner<'measure' | 'load' | 'read'>;
  /** The halted nodes that were outside the last ring with quorum. */
  #lost: readonly number[] = [];

  constructor(init: GrowthInit) {
    const { host, length, wake, logger } = init;
    this.#init = init;
    this.sectors = host.replica.parameters.targetSectors;
    this.length = length;
    this.wake = wake;
    this.#tasks = new TaskRunner({
      wake,
      onError: (error, isNew) => logFailedChange({ uuid: host.uuid, logger }, error, isNew),
    });
    length.add(this);
    if (host.replica.parameters.labelled === true) init.follower.report.growsLabels = true;
    host.replica.controls.onRefused = () => {
      const { isHalted, followed } = init.follower.state;
      // A daemon that has lost its state does not know whether its node was halted.
      if (!isHalted && (followed !== null || host.replica.refusedFromStart)) return;
      length.isInDoubt = true;
      length.wakeAll();
    };
  }

  get isUnderWay(): boolean {
    return this.length.halted !== null;
  }

  /** This node follows another length, so this replica stays out of the group. */
  get isSuperseded(): boolean {
    return (this.length.sectors ?? this.sectors) !== this.sectors;
  }

  /** Asks all nodes for this length. Undefined withdraws the request. */
  request(sectors: number | undefined): void {
    this.#init.follower.report.growsTo = sectors;
    this.wake();
  }

  /** The request is still open: no directive has granted it. */
  get isRequested(): boolean {
    return this.#init.follower.report.growsTo !== undefined;
  }

  /** The kernel resumes a table of this replica. An operator may have loaded it. */
  resumes(): void {
    if (this.isSuperseded) this.length.follow(this.sectors, null);
  }

  /** Call it before the coordinator acts. */
  update(): void {
    const { host, follower, length } = this.#init;
    const { mirror, image } = host.replica;
    if (!this.#tasks.isIdle) this.#tasks.tickLater();
    if (length.lacksReplica) this.#tasks.run('load', () => this.#load());
    if (this.isSuperseded) return;
    if (this.isUnderWay && mirror === 'live') length.follow(this.sectors, null);
    if (this.isUnderWay) this.#reportLostNodes();
    length.isInDoubt &&= mirror === 'suspended';
    if (mirror !== 'suspended') return;
    if (this.isUnderWay && !follower.state.isHalted) follower.state.save({ isHalted: true });
    if (length.isInDoubt) this.#tasks.run('read', () => this.#readLength());
    // Nodes go on without a log device only under a directive, and a new log has none before its first write.
    else if (this.isUnderWay && follower.report.key === '' && image?.deviceStatus === 'D')
      this.#tasks.run('read', () => this.#returnToRecord());
    // The other nodes may have grown the mirror, and left, while this node was halted and out of touch.
    const record = follower.state.isHalted && image?.buffer ? readImageRecord(image.buffer.image) : null;
    if (record !== null && record.targetSectors > this.sectors) this.#followRecord(record.targetSectors);
  }

  /** Answers the request of any node, and begins the growth if the directive says so. */
  receive({ halt }: Directive, legs: MirrorLegs, reports: ReadonlyMap<number, Report>): void {
    const { host, follower } = this.#init;
    const { report } = follower;
    if (this.isSuperseded) return;
    if (halt?.growth?.isGranted === true) {
      const { sectors } = halt.growth;
      if (!follower.state.isHalted || host.replica.mirror !== 'suspended') {
        report.room = { sectors, problem: 'another program is starting or suspending the mirror: try again' };
        return;
      }
      report.growsTo = undefined;
      report.room = null;
      return this.#follow(sectors, 'an operator has asked for it', halt.nodes);
    }
    const sectors = requestedSectors(reports.values());
    const hasHalted = halt?.growth !== undefined && follower.state.isHalted && host.replica.mirror !== 'live';
    if (hasHalted && !this.isUnderWay) this.length.follow(this.sectors, halt.nodes);
    if (sectors === 0) report.room = null;
    else if (report.room?.sectors !== sectors)
      this.#tasks.run('measure', async () => {
        report.room = { sectors, problem: await this.#init.table.legs.whyTooSmall(legs.used, sectors) };
      });
  }

  /**
   * Decides whether this replica founds the log during a growth, and has it leave the group otherwise. Without a
   * `record` it founds the log with the legs of the halt, which the result names.
   */
  async judge(record: ImageRecord | null, legs: RecordedLegs | null): Promise<ImageSubject | null> {
    const { host } = this.#init;
    const { member, image } = host.replica;
    const halted = this.length.halted ?? [];
    const isFounding = (): boolean => host.replica.member === member && member?.phase === 'founding';
    const isAwaited = (nodeId: number): boolean =>
      member?.ringNodes.includes(nodeId) === true && !member.offeredSectors.has(nodeId);
    const tableSectors = await this.#tableSectors();
    if (record === null && tableSectors === this.sectors) await sleep(REREAD_MS);
    if (record !== null || tableSectors === this.sectors)
      await waitUntil(() => !isFounding() || !halted.some(isAwaited), REJOIN_MS, POLL_MS.peer);
    if (member === null || !isFounding()) {
      // This member may become the founder again, and must not use this read then.
      image?.mistrust();
      return null;
    }
    this.#reportLostNodes();
    const [recordedSectors, offered] = [record?.targetSectors, member.offeredSectors];
    const sectors = sectorsToFound({ sectors: this.sectors, tableSectors, recordedSectors, halted, offered });
    if (sectors === null)
      this.#init.follower.explainWait('the log device cannot be read, and a node is absent');
    else this.#followRecord(sectors);
    if (sectors !== this.sectors || (record ?? legs) === null) host.yieldConnection();
    if (record !== null || legs === null) return null;
    return { legs: [], doubt: null, renewal: { legs, stamp: 0, isInSync: false } };
  }

  /** `isGone`: the kernel has no table of this replica any more. */
  close(isGone: boolean): void {
    this.#tasks.close();
    this.length.remove(this, isGone);
  }

  #follow(sectors: number, why: string, halted = this.length.halted ?? []): void {
    const { host, logger } = this.#init;
    logger.info({ uuid: host.uuid }, `the mirror is to have ${sectors} sectors: ${why}`);
    this.length.follow(sectors, halted);
  }

  #followRecord(sectors: number): void {
    if (sectors !== this.sectors) this.#follow(sectors, 'that is its recorded length');
  }

  /** In a round of hellos, a saved state of the wrong length could win over those of live mirrors. */
  async #readLength(): Promise<void> {
    const { length, follower, table } = this.#init;
    const sectors = await this.#recordedSectors();
    const { state } = follower;
    if (!state.isHalted && (await table.device.read())?.state === 'busy') state.save({ isHalted: true });
    if (length.isInDoubt && state.isHalted) this.#followRecord(sectors);
    length.isInDoubt = false;
  }

  async #returnToRecord(): Promise<'later'> {
    const sectors = await this.#recordedSectors();
    if (this.#init.follower.report.key !== '' || this.isSuperseded) return 'later';
    if (sectors === this.sectors)
      this.#init.follower.explainWait('the log device has failed while the mirror grew');
    this.#followRecord(sectors);
    return 'later';
  }

  /** Never less than the table has: a file system may be using it. */
  async #recordedSectors(): Promise<number> {
    const record = await this.#init.host.readRecord();
    return Math.max(record?.targetSectors ?? 0, await this.#tableSectors());
  }

  /** The length that was recorded when this node's mirror last ran. */
  async #tableSectors(): Promise<number> {
    const { table, host } = this.#init;
    const device = await table.device.read().catch(() => null);
    return device === null ? this.sectors : mirrorSectorsOf(device.lines, host.uuid);
  }

  /** The new group would not know that these nodes have the mirror (rule: recovery waits for fencing). */
  #reportLostNodes(): void {
    const { member, controls } = this.#init.host.replica;
    if (member?.quorate !== true) return;
    const before = this.#lost;
    this.#lost = (this.length.halted ?? []).filter((nodeId) => !member.ringNodes.includes(nodeId));
    controls.onRing(this.#lost.filter((nodeId) => !before.includes(nodeId)));
  }

  /** The table's CTR makes the replica. */
  async #load(): Promise<'later'> {
    const { table, length, host, follower } = this.#init;
    const record = await host.readRecord();
    // This node may also have missed a move to larger disks.
    const recorded = sharedOf(record);
    const legs = recorded !== null && keyOf(recorded) !== follower.state.followed ? recorded : null;
    const reached = await Promise.all((legs?.used ?? []).map((leg) => table.legs.reaches(leg)));
    const device = await table.device.read();
    if (device === null) length.follow(this.sectors, null);
    if (device === null || !length.lacksReplica) return 'later';
    try {
      await table.loadResized(device, length.sectors as number, reached.includes(false) ? null : legs);
      length.wakeAll();
    } catch (error) {
      const why = `a table of ${length.sectors} sectors was refused (${errorText(error)})`;
      if (record?.targetSectors === length.sectors)
        this.#init.follower.explainWait(`${why}. Rescan this node's disks`);
      else this.#follow(this.sectors, why);
    }
    return 'later';
  }
}
