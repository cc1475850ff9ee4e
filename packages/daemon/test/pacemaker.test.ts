import { afterEach, describe, expect, it, vi } from 'vitest';
import { askPacemaker } from '../src/cluster/fencing/pacemaker.js';

const LOST = { nodeId: 7, lostAtMs: Date.parse('2024-03-01T10:00:00.900Z') };

/** As Pacemaker 2.1.5 prints it. */
function event(time: string | null, status = 'success', action = 'reboot'): string {
  const completed = time === null ? '' : ` completed="2024-03-01 ${time}"`;
  return `<fence_event action="${action}" target="b" client="pacemaker-controld.823" origin="a" status="${status}"${completed}/>`;
}
const PENDING = event(null, 'pending');

interface Situation {
  readonly seconds: number;
  readonly history: readonly string[];
  readonly member?: 'joined';
  /** What a request adds to the history. */
  readonly result?: string;
  readonly nodeId?: number;
  readonly commandMs?: number;
}

/** Asks so many seconds after the loss. */
async function ask({
  seconds,
  history,
  member,
  result = '',
  nodeId = LOST.nodeId,
  commandMs = 0,
}: Situation) {
  vi.setSystemTime(LOST.lostAtMs + seconds * 1000);
  const requests: string[] = [];
  const run = async (program: string, args: readonly string[]) => {
    vi.setSystemTime(Date.now() + commandMs);
    if (program === 'corosync-cmapctl')
      return [
        'nodelist.node.0.name (str) = a',
        'nodelist.node.0.nodeid (u32) = 71',
        'nodelist.node.1.name (str) = b',
        'nodelist.node.1.nodeid (u32) = 7',
        'nodelist.node.2.nodeid (u32) = 8',
        'runtime.members.71.status (str) = joined',
        `runtime.members.7.status (str) = ${member ?? 'left'}`,
      ].join('\n');
    if (args[0] !== '--history') requests.push(args.slice(0, 4).join(' '));
    return `<list>${history.join('')}${requests.length > 0 ? result : ''}</list><status code="0" message="OK"/>`;
  };
  const answer = await askPacemaker({ ...LOST, nodeId }, run).then(
    () => 'fenced',
    (error: Error) => error.message,
  );
  return { answer, requests };
}

afterEach(() => void vi.useRealTimers());

describe('a fencing counts', () => {
  it.each<[string, Situation]>([
    ['after the loss', { seconds: 5, history: [event('09:00:00Z'), event('10:00:04Z')] }],
    ['just before the loss was noticed', { seconds: 0, history: [event('09:59:59Z')] }],
    ['in another time zone', { seconds: 5, history: [event('06:30:04.123456 -03:30')] }],
    ['when the node has booted again', { seconds: 300, history: [event('10:00:04Z')], member: 'joined' }],
  ])('%s', async (_, situation) => {
    expect(await ask(situation)).toEqual({ answer: 'fenced', requests: [] });
  });
});

describe('nothing is confirmed or requested', () => {
  it.each<[string, Situation, string]>([
    ['after an older fencing', { seconds: 5, history: [event('09:59:50Z')] }, 'has not begun'],
    ['by a time in the future', { seconds: 5, history: [event('11:00:00Z')] }, 'has not begun'],
    ['by an unreadable time', { seconds: 60, history: [event('noon')] }, 'readable time'],
    [
      'when the node has its disks back',
      { seconds: 5, history: [event('10:00:01Z', 'success', 'off'), event('10:00:03Z', 'success', 'on')] },
      'has not begun',
    ],
    ['because commands are slow', { seconds: 5, history: [], commandMs: 5000 }, 'has not begun'],
    ['while Pacemaker fences', { seconds: 60, history: [PENDING] }, 'is fencing it'],
    ['right after a failure', { seconds: 60, history: [event('10:00:55Z', 'failed')] }, 'fence device'],
    ['for a node that is back', { seconds: 60, history: [], member: 'joined' }, 'is back'],
    ['for a node without a name', { seconds: 60, history: [], nodeId: 8 }, 'corosync.conf'],
  ])('%s', async (_, situation, reason) => {
    expect(await ask(situation)).toEqual({ answer: expect.stringContaining(reason), requests: [] });
  });
});

describe('clusterd has the node fenced', () => {
  it.each([
    ['if nobody else does', [event('09:00:00Z')], '--reboot'],
    ['if a fencing stays pending', [PENDING], '--reboot'],
    ['with the action that Pacemaker has tried', [event('10:00:30Z', 'failed', 'off')], '--fence'],
  ])('%s', async (_, history, flag) => {
    expect(await ask({ seconds: 180, history, result: event('10:03:00Z') })).toEqual({
      answer: 'fenced',
      requests: [`${flag} b --tolerance 180`],
    });
  });

  it('and believes only the history', async () => {
    expect((await ask({ seconds: 60, history: [] })).answer).toContain('has no fencing of b');
  });
});
