import {
  type GroupHandlers,
  LeaveReason,
  type OrderedGroup,
  type SimulatedMember,
  type SimulatedNetwork,
} from '@dmlog/cluster';
import { type ClusterAccess, openNodeDevices } from '@dmlog/daemon';
import type { Dmsetup } from '@dmlog/device-mapper';
import { playsSeries } from './excuses.js';
import type { Ground } from './ground.js';
import type { SystemUser } from './system/system.js';
import { inNameOf } from './virtual-time.js';

interface JoiningProcess extends SystemUser {
  readonly dead: boolean;
  readonly members: Set<SimulatedMember>;
  needsSettling: boolean;
}

/** How a process reaches the simulated groups, the fence device and its tables. */
export function clusterAccess(daemon: JoiningProcess, ground: Ground): ClusterAccess {
  const dmsetup: Dmsetup = (args, input = '') => daemon.dmsetup(args, input);
  const { nodeIds, splitNodeIds } = ground;
  return {
    joinGroup: (name, handlers) =>
      joinGroup(daemon, ground, { name, handlers, later: (make) => daemon.later(make) }),
    confirmFenced: ({ nodeId }) =>
      new Promise((resolve, reject) =>
        ground.askFence?.(nodeId, (error) => void daemon.later(() => (error ? reject(error) : resolve()))),
      ),
    check: async () => {},
    bootId: ground.bootId,
    joinsNodeGroup: splitNodeIds !== undefined || playsSeries(daemon.system === null ? 150 : 145),
    dmsetup,
    ...(splitNodeIds === undefined ? {} : { listNodes: async () => splitNodeIds() }),
    ...(nodeIds === undefined ? {} : { listNodes: () => daemon.later(() => nodeIds) }),
    ...(daemon.system === null
      ? {}
      : {
          nodeDevices: {
            ...openNodeDevices(),
            prepare: () => {},
            lock: () => ground.lockTables?.(daemon) ?? null,
            ask: dmsetup,
            act: dmsetup,
            actAlone: dmsetup,
          },
        }),
  };
}

/**
 * The process joins a group of the simulated network. What the group says, it says in the name of the
 * process, and not to a dead one.
 */
function joinGroup(
  daemon: JoiningProcess,
  { clusterNetwork, nodeId, coverage, fail, onJoin }: Ground,
  {
    name,
    handlers,
    later,
  }: {
    name: string;
    handlers: GroupHandlers;
    /** Resolves with what `make` makes, in a step of its own. */
    later: <T>(make: () => T) => Promise<T>;
  },
): Promise<OrderedGroup> {
  const guarded =
    <A extends unknown[]>(handle: (...args: A) => void) =>
    (...args: A) => {
      if (daemon.dead) return;
      try {
        inNameOf(daemon, () => handle(...args));
      } catch (error) {
        fail(error);
      }
    };
  return later(() => {
    onJoin();
    const member = (clusterNetwork as SimulatedNetwork).join(nodeId, name, {
      deliver: guarded(handlers.deliver),
      confchg: guarded((members, left, joined) => {
        if (left.some(({ reason }) => reason === LeaveReason.NODEDOWN)) daemon.needsSettling = true;
        handlers.confchg(members, left, joined);
      }),
      ring: guarded(handlers.ring),
      drain: guarded(() => {
        coverage.saw('member refused by a full queue');
        handlers.drain();
      }),
      died: guarded((error) => {
        daemon.needsSettling = true;
        handlers.died(error);
      }),
    });
    daemon.members.add(member);
    return {
      self: member.self,
      maxMessageBytes: member.maxMessageBytes,
      send: (bytes: Uint8Array) => member.send(bytes),
      leave: () =>
        new Promise<void>((resolve) => {
          member.leave().then(() => void later(resolve));
        }),
      close: () => member.close(),
    };
  });
}
