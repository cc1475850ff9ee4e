import { parseJson } from '@dmlog/base';
import type { Replica } from '@dmlog/cluster';
import { Topic } from '@dmlog/cluster/internal';
import { type Directive, LegsNote, type Report, without, withSentLegs } from '@dmlog/legs/internal';
import type { Logger } from '../../base/logging.js';
import { logAdded, logDropped } from '../../failover/messages.js';
import type { NamedHost } from './known-device.js';

/** The reports and directives that the nodes of one mirror have sent each other. */
export class LegNotes {
  /** Null while this node has no valid directive. */
  directive: Directive | null = null;
  /** The last valid directive, and the last one that named legs. */
  last: Directive | null = null;
  lastWithLegs: Directive | null = null;
  /** By node. */
  readonly reports = new Map<number, Report>();
  readonly #host: NamedHost;
  readonly #logger: Logger;
  /** Also of the nodes whose daemons have left. */
  readonly #lastReports = new Map<number, Report>();
  /** Reports of failed legs whose drop the writer has not ruled out. */
  readonly #unresolved = new Map<number, Report>();
  /** Those whose daemons have left. Such a node may be back with a new report before the next directive. */
  readonly #orphaned: Report[] = [];
  readonly #directives = new Map<number, Directive | null>();
  #revision = -1;

  constructor(host: NamedHost, logger: Logger) {
    this.#host = host;
    this.#logger = logger;
  }

  /** The group has delivered notes since the last {@link receive}. */
  get hasNew(): boolean {
    return this.#revision !== this.#host.replica.controls.notes.revision;
  }

  /** The last reports of all daemons that have left. */
  get leftReports(): Report[] {
    return [...this.#lastReports].flatMap(([nodeId, report]) => (this.reports.has(nodeId) ? [] : report));
  }

  /** Some node has had a directive with legs since this node joined the group. */
  get hasSeenLegs(): boolean {
    return [...this.#lastReports.values()].some(({ key }) => key !== '');
  }

  /** Those whose kernels still have the mirror. Only they may know that a leg has lost its cache. */
  get absentReports(): Report[] {
    const nodeIds = [...(this.#host.replica.state?.nodes.keys() ?? [])];
    return nodeIds.flatMap((nodeId) =>
      this.reports.has(nodeId) ? [] : (this.#lastReports.get(nodeId) ?? []),
    );
  }

  /** Returns, once, the last reports of daemons that have left while their failed legs could be dropped. */
  takeUnresolved(): Report[] {
    const { directive, reports } = this;
    if (!this.#host.replica.operational) return [];
    for (const [nodeId, report] of this.#unresolved) if (!reports.has(nodeId)) this.#orphaned.push(report);
    this.#unresolved.clear();
    if (directive === null || (directive.off === null && directive.obstacle?.isLasting !== true))
      for (const [nodeId, report] of reports)
        if (report.failed.length > 0) this.#unresolved.set(nodeId, report);
    return directive === null ? [] : this.#orphaned.splice(0);
  }

  receive(): void {
    const { member, operational } = this.#host.replica;
    if (this.hasNew) this.#parse();
    this.directive =
      member !== null && operational ? this.#directiveOf(member.writer, member.ring.seq) : null;
    if (this.directive === null) return;
    logChanges(this.last, this.directive, this.#host.uuid, this.#logger);
    this.last = this.directive;
    if (this.directive.legs !== null) this.lastWithLegs = this.directive;
  }

  /** `order`: null unless this node is the writer. */
  send(report: Report, order: Directive | null): void {
    this.#host.replica.controls.notes.publish(Topic.LEGS, { report, order }, withSentLegs);
  }

  #parse(): void {
    const { notes } = this.#host.replica.controls;
    this.#revision = notes.revision;
    this.reports.clear();
    this.#directives.clear();
    for (const [nodeId, text] of notes.received(Topic.LEGS)) {
      const note = parseJson(LegsNote, text);
      if (note === null) continue;
      this.reports.set(nodeId, note.report);
      this.#lastReports.set(nodeId, note.report);
      this.#directives.set(nodeId, note.order);
    }
  }

  /** A node's first note comes before it takes part. So a writer without a note will never have one. */
  #directiveOf(writer: number, ring: number): Directive | null {
    const directive = this.#directives.get(writer);
    if (directive !== undefined) return directive?.ring === ring ? directive : null;
    const off = `clusterd of node ${writer} is older, or is configured not to reload tables`;
    return { ring, legs: null, off, halt: null, obstacle: null, missed: 0 };
  }
}

/** Logs what a directive changes, on every node. */
function logChanges(
  before: Directive | null,
  { legs, obstacle }: Directive,
  uuid: string,
  logger: Logger,
): void {
  if (legs === null) return;
  const gone = without(legs.missing, before?.legs?.missing);
  if (gone.length > 0) logDropped({ uuid, logger }, gone, legs.used);
  const added = without(legs.used, before?.legs?.used ?? legs.used);
  if (added.length > 0) logAdded({ uuid, logger }, added);
  if (obstacle !== null && obstacle.why !== before?.obstacle?.why)
    logger.error(
      { uuid },
      `the legs of the mirror cannot change: ${obstacle.why}. Writes that a leg fails wait`,
    );
}

/** Why a joining node gets no state; null: it does. `directive`: the last one. */
export function joinRefusalOf(
  nodeId: number,
  { image, controls: { notes } }: Replica,
  directive: Directive | null,
  logFails: boolean,
): string | null {
  if (logFails && image?.outage.isOutdated === true && !notes.received(Topic.LOG).has(nodeId))
    return 'the mirror goes on without its log device: upgrade this clusterd';
  // A daemon that follows no directives would use a missing leg, and as the writer clean what the leg lacks.
  const isDegraded =
    directive !== null && (directive.halt !== null || (directive.legs?.missing.length ?? 0) > 0);
  if (!isDegraded || notes.received(Topic.LEGS).has(nodeId)) return null;
  return 'the mirror goes on without a leg: upgrade this clusterd, and leave deadLegs and cluster.reload at their defaults';
}
