/**
 * Another program in a log's group, on a node with a daemon or without: hears everything, and says whatever
 * it is told to.
 */

import { createRequire } from 'node:module';
import { dirname } from 'node:path';
import type { GroupMember } from '@dmlog/cluster';
import {
  decodeMessage,
  encodeChunk,
  encodeMessage,
  encodeTarget,
  MessageKind,
} from '@dmlog/cluster/internal';
import { serveLines } from '@dmlog/corosync-lab';
import { type CpgGroup, loadBinding, openCpg } from 'corosync-cpg-napi';

/** A message of another process. */
export interface Heard {
  readonly sender: GroupMember;
  /** Base64. */
  readonly text: string;
}

let group: CpgGroup | null = null;
/** The last ones. */
const heard: Heard[] = [];
const HEARD_MAX = 200;
/** What the next joiners that say hello are offered as a snapshot, and how many of them. */
let lie = { snapshot: Buffer.alloc(0), times: 0 };

function onMessage(sender: GroupMember, bytes: Buffer): void {
  const self = group?.self;
  if (self === undefined || (sender.nodeId === self.nodeId && sender.pid === self.pid)) return;
  heard.push({ sender, text: bytes.toString('base64') });
  if (heard.length > HEARD_MAX) heard.shift();
  const message = decodeMessage(bytes, sender);
  if (lie.times === 0 || typeof message === 'string' || message.kind !== MessageKind.HELLO) return;
  lie.times--;
  const target = { nodeId: sender.nodeId, nonce: message.nonce, attempt: 77 };
  const about = { ring: message.ring, nonce: 1, number: 0, position: 0 };
  const chunk = encodeChunk({ index: 0, count: 1, bytes: lie.snapshot });
  group?.send(encodeMessage({ ...about, kind: MessageKind.SNAPSHOT_BEGIN }, encodeTarget(target), self));
  group?.send(encodeMessage({ ...about, kind: MessageKind.SNAPSHOT }, encodeTarget(target, chunk), self));
}

const methods = {
  async join(name: string): Promise<GroupMember> {
    const root = dirname(createRequire(import.meta.url).resolve('corosync-cpg-napi/package.json'));
    group = await openCpg({
      group: name,
      handlers: { deliver: (nodeId, pid, bytes) => onMessage({ nodeId, pid }, bytes), died: () => {} },
      binding: loadBinding(root),
    });
    await group.join();
    return group.self;
  },

  /** Sends bytes, base64. */
  say(texts: readonly string[]): void {
    for (const text of texts) group?.send(Buffer.from(text, 'base64'));
  },

  /** What it heard last, oldest first. */
  heard: (): Heard[] => heard,

  /** Offers this, base64, as a snapshot to the next `times` that say hello. */
  lie({ snapshot, times }: { snapshot: string; times: number }): void {
    lie = { snapshot: Buffer.from(snapshot, 'base64'), times };
  },

  async leave(): Promise<void> {
    await group?.leave();
  },
};
export type IntruderMethods = typeof methods;

serveLines(methods);
