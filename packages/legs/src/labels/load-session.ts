import type { ImageRecord } from '@dmlog/log';
import { isComplete } from '@dmlog/log/internal';
import type { CopiesAccess } from './copies-access.js';
import { CopyContent, type LogContent } from './copy-content.js';
import { closeAll, idOf, type Session, wantedOf } from './copy-session.js';
import { absentOf, sortLabels } from './epochs.js';
import { type Label, LISTED_LEGS_MAX } from './label.js';
import { CopiesError, LabelledDisk } from './labelled-disk.js';

export interface LoadOptions {
  /** Also opens the members that the table lacks. */
  readonly seeksMembers?: boolean;
  /** Of the session before, unless that has failed. */
  readonly earlier?: LogContent | undefined;
  /** The newest label seen so far. */
  readonly known: Label | null;
  /** Rejects if the legs of these ids, whose newest label this is, cannot be trusted. */
  readonly requireCurrent: (label: Label, present: readonly string[]) => Promise<void>;
}

/** Reads the labels and the copies, and writes nothing. */
export async function loadSession(access: CopiesAccess, options: LoadOptions): Promise<Session> {
  const { earlier, requireCurrent } = options;
  const disks = await openLegs(access, options);
  try {
    const { newest, usable } = sortLabels(disks);
    if (newest === null)
      throw new CopiesError(
        usable.every(({ label }) => label.epoch === 0)
          ? 'no leg has a label that can be read'
          : 'the legs have diverged',
      );
    const { label } = newest;
    const present = usable.map(idOf);
    await requireCurrent(label, present);
    const current = usable.filter((disk) => disk.label.tags[0] === label.tags[0]);
    const reads = await Promise.allSettled(
      current.map(
        ({ disk }) => access.contentOn?.(disk, label) ?? CopyContent.on(disk, label, access.allocate),
      ),
    );
    const [content, ...others] = reads.flatMap((read) => (read.status === 'fulfilled' ? read.value : []));
    if (content === undefined) throw (reads[0] as PromiseRejectedResult).reason;
    const copies = current.filter((_, i) => reads[i]?.status === 'fulfilled');
    await closeAll(disks.filter((disk) => !copies.includes(disk)));
    const isLengthAgreed =
      absentOf(label, copies.map(idOf)).length === 0 &&
      others.every(({ sectors }) => sectors === content.sectors);
    const repairs = content.merge(others, earlier);
    if (content instanceof CopyContent && hasEmptyLeg(label, content.record))
      repairs.push(...content.doubtWritten());
    const wanted = access.wanted?.(label) ?? wantedOf(content.record);
    return {
      label,
      content,
      present,
      isLengthAgreed,
      copies,
      repairs,
      wanted,
      failed: new Map(),
      dropped: [],
      hasNewRegions: true,
    };
  } catch (error) {
    await closeAll(disks);
    throw error;
  }
}

/** Another node may have made a leg a member that this node's table lacks. */
async function openLegs(
  access: CopiesAccess,
  { seeksMembers = false, known }: LoadOptions,
): Promise<LabelledDisk[]> {
  const opened = await Promise.all((await access.openLegs()).map((disk) => LabelledDisk.of(disk, access)));
  const disks = opened.filter((disk) => disk !== null);
  const tried = disks.map(idOf);
  const strays = disks.length === 0 ? ((await access.findLabels?.()) ?? []) : [];
  while (tried.length < LISTED_LEGS_MAX) {
    const label = sortLabels(disks).newest?.label;
    const lists = seeksMembers ? [label, known] : label?.isClustered === true ? [label] : strays;
    const [id] = lists.flatMap((one) => (one == null ? [] : absentOf(one, tried)));
    if (id === undefined) break;
    tried.push(id);
    const found = await LabelledDisk.withId(id, access);
    if (found !== null) disks.push(found);
  }
  return disks;
}

/**
 * Whether the write that adds a leg was interrupted, so that its record may be paired with the earlier clean
 * bits. A cluster dirties the regions in an earlier write.
 */
const hasEmptyLeg = ({ legs, isClustered }: Label, { devices }: ImageRecord): boolean =>
  !isClustered && devices.some((leg) => !isComplete(leg) && !legs.some(({ id }) => id === leg.identity));
