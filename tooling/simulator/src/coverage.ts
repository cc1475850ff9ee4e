/** Situations that a long run has to come to; one that it never reaches proves nothing about it. */
export const SITUATIONS = [
  'write acknowledged',
  'read checked',
  'region recovered',
  'write delayed by recovery',
  'machine crash',
  'power cut of all machines',
  'legs lost what was not flushed',
  'log device write torn',
  'daemon death',
  'daemon found its logs again',
  'daemon handed over its place',
  'daemon state lost',
  'daemon state damaged',
  'state of another boot left behind',
  'engine death',
  'partition',
  'machine paused',
  'clock jump',
  'request lost',
  'reply lost',
  'request repeated after 15 s',
  'kernel reconnected',
  'late reply',
  'asked again by EAGAIN',
  'table exchanged',
  'table suspended and resumed',
  'inactive table cleared',
  'mirror removed',
  'reload by the daemon',
  'log device failed',
  'leg failed',
  'slow legs',
  'write held after a leg failed',
  'recovery failed',
  'region found not in sync by a write',
  'flush pending at the death of the writer',
  'join during a join',
  'sender of a snapshot died half way',
  'the writer handed its office to a joiner',
  'the office of the writer was taken over',
  'lease held at a death',
  'stale region marked before its recovery',
  'two rings at once',
  'writes on both sides of a partition',
  'member refused by a full queue',
  'data of a node taken for dead reached a leg',
  'image written by a node taken for dead',
  'fault in the middle of a request',
  'machine never back',
  'late write met a recovery',
  'all but one forgot what they knew',
  'returned kernel may miss what others wrote on one leg',
  'write let through for a suspend while others read either leg',
  'write let go by an image that was written too late',
  'mirror grown',
  'mirror cut',
  'length changed with recovery under way',
  'another length given up',
  'daemon with several logs handed over',
  'daemon found several logs again',
  'one of several mirrors reloaded by the daemon',
  'log device of one of several mirrors failed',
  'more marks than one request holds',
  'more clears than one request holds',
  'leg lost writes by a failed flush',
  'witness of a lost cache died',
  'leg exchanged for an empty one',
  'shared leg exchanged for an empty one',
  'reconnect with an exchanged shared leg',
  'failure hidden for want of handle_errors',
  'leg unplugged',
  'leg died for good',
  'leg came back stale',
  'region copied by the daemon',
  'fault during the resync after a power cut',
  'fault during the rebuild of a third leg',
  'leg replaced',
  'power cut while a table is exchanged',
  'boot with a leg missing',
  'boot with a stale leg first',
  'boot without a complete leg',
  'leg failed for one node of several',
  'node died while the mirror stood still',
  'node joined a mirror that lacks a leg',
  'cluster grew its mirror',
  'labelled mirror grew',
  'cluster went back to its old length',
  'cluster wrote without its log device',
  'local mirror wrote without its log device',
  'log device failed as a table began',
  'log device taken back',
  'read went to a leg directly',
  'direct read went to the next leg',
  'direct read beside a stale leg that works',
  'leg of direct reads lost its cache',
  'read took the indirect path',
  'read waited for the read path',
  'suspend of the read path waited for the mirror',
  'command for the read path outlived its daemon',
  'bad sector rewritten by the daemon',
  'hot write acknowledged',
  'hot write held for a failed leg',
  'hot write went through the mirror',
  'daemon died while an extent was hot',
  'extent cooled under a write',
  'power cut under a hot write',
  'write of a label torn',
  'write of a copy of the log torn',
  'region made equal before its first write',
  'witness failed',
  'disks moved to another machine',
  'command killed',
  'start without a member, by the witness',
  'start refused',
  'daemon waited for a leg or its witness, and said so',
  'start forced',
  'labelled mirror seen whole',
  'machine fenced',
  'fencing failed',
  'late write while recovery waits for fencing',
] as const;
/** Counted where they are allowed for; a run need not come to them. */
const UNWANTED: readonly string[] = [
  'returned kernel may miss what others wrote on one leg',
  'write let through for a suspend while others read either leg',
  'write let go by an image that was written too late',
];
export type Situation = (typeof SITUATIONS)[number];

/** How often each situation was come to. */
export class Coverage {
  readonly counts: Record<Situation, number>;

  constructor() {
    this.counts = Object.fromEntries(SITUATIONS.map((name) => [name, 0])) as Record<Situation, number>;
  }

  saw(situation: Situation): void {
    this.counts[situation]++;
  }

  /** Of these there are thousands at each start of a daemon, which asks for what the last one owed. */
  sawLateReply(): void {
    this.counts['late reply']++;
  }

  add(counts: Readonly<Record<Situation, number>>): void {
    for (const name of SITUATIONS) this.counts[name] += counts[name];
  }

  get missing(): Situation[] {
    return SITUATIONS.filter((name) => this.counts[name] === 0 && !UNWANTED.includes(name));
  }
}
