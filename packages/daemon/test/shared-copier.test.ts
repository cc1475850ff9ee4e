import { RegionBitmap } from '@dmlog/bitmap';
import { ReplicatedState } from '@dmlog/cluster';
import type { CopyPlan, Leg } from '@dmlog/legs/internal';
import { Effects, parseConstructor } from '@dmlog/log';
import { encodeRequestInto, FrameView, RequestType } from '@dmlog/protocol';
import { expect, it } from 'vitest';
import { SharedCopier } from '../src/cluster/resync/shared-copier.js';

const REGION = 3;
const PARAMETERS = parseConstructor('1024 clustered-disk 7:0 128 labelled', { clustered: true });
const [FIRST, TARGET, LAST] = ['a', 'b', 'c'].map((id) => ({ id })) as [Leg, Leg, Leg];
const PLAN: CopyPlan = {
  legs: [FIRST, TARGET, LAST],
  sources: [FIRST, LAST],
  stale: [TARGET],
  copiesBeforeReads: true,
  isFailing: false,
  hasFailedTarget: false,
};

/** Two live nodes. A copy has failed in one region, and no table was reloaded since. All others are in sync. */
function failedState(wasInSync: boolean): ReplicatedState {
  const state = new ReplicatedState(PARAMETERS.regionCount);
  const inSync = new RegionBitmap(PARAMETERS.regionCount);
  inSync.fill(true);
  if (!wasInSync) inSync.clear(REGION);
  state.begin(inSync);
  for (const nodeId of [1, 2]) state.resumed(state.meet(nodeId, 'boot'));
  state.failed(state.meet(2, 'boot'), [REGION]);
  return state;
}

/** Whether node 1 tests its sources for a read of that region. Otherwise the log says "no". */
function testsSources(state: ReplicatedState): boolean {
  const never = (): boolean => false;
  const copies = { isWrittenUncopied: never, isUnannounced: never, isCopiedElsewhere: never, isDue: never };
  const replica = { parameters: PARAMETERS, state, copies, isInSync: never, member: { self: { nodeId: 1 } } };
  const coordinator = { copyPlan: PLAN, devices: { ask: () => new Promise(() => {}) } };
  const init = { host: { uuid: 'm', replica }, coordinator };
  const copier = new SharedCopier(init as unknown as ConstructorParameters<typeof SharedCopier>[0]);
  const arena = new Uint8Array(1024);
  const view = new FrameView(arena);
  const data = new Uint8Array(BigUint64Array.of(BigInt(REGION)).buffer);
  const request = {
    type: RequestType.IN_SYNC,
    version: 3,
    seq: 1,
    luid: { low: 1, high: 0 },
    uuid: 'm',
    data,
  };
  view.decode(0, encodeRequestInto(arena, 0, request));
  return copier.takes(view, 0, new Effects());
}

it.each([
  ['suspect', true],
  ['given up', false],
])('a reloaded node reads a region that is %s from any source of a rebuild', (_, wasInSync) => {
  const state = failedState(wasInSync);
  state.resumed(state.meet(1, 'boot'));
  expect([...state.needReload]).toEqual([2]);
  expect(testsSources(state)).toBe(true);
});

it('leaves a given-up region to the log while the kernel may write it', () => {
  expect(testsSources(failedState(false))).toBe(false);
});
