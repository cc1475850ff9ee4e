import { describeUnless } from '@dmlog/config/describe-unless';
import { type Cluster, clusterObstacle, type LineClient, startCluster, waitUntil } from '@dmlog/corosync-lab';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Agreement } from '../src/agreement.js';
import { buildMember } from '../src/cluster-world.js';
import type { MemberMethods, MemberView, RingStory } from '../src/member-program.js';

const describeCluster = describeUnless(clusterObstacle());

type Client = LineClient<MemberMethods, never>;

const NODES = [1, 2, 3];
/**
 * Who is cut off by turns. Messages that straddle the merge were seldom seen when it was node 1, which leads
 * the ring.
 */
const CUT = [2, 3];
const CUTS_MIN = 3;
/** Most merges have such a message. None in so many means that the test sends too little. */
const CUTS_MAX = 20;
/** The links must be slower than the members. Otherwise corosync's queue is empty at most merges. */
const LINK_KILOBITS = 8000;
const TIMEOUT_MS = 60_000;

let program: { path: string; remove(): void };
let lab: Cluster | undefined;

beforeAll(async () => {
  program = await buildMember();
});

afterAll(async () => {
  await lab?.destroy();
  program?.remove();
});

/** Messages that came to some members in a ring that all were in, and to others did not. */
function straddlersOf(stories: readonly (readonly RingStory[])[]): string[] {
  const [first = [], ...others] = stories;
  return first.flatMap(({ ring, strays }) => {
    const got = [strays, ...others.map((all) => all.find((one) => one.ring === ring)?.strays)];
    const messages = [...new Set(got.flatMap((all) => all ?? []))];
    if (got.includes(undefined)) return [];
    return messages.filter((message) => got.some((all) => all?.includes(message) !== true));
  });
}

describeCluster('messages that are on their way while rings break and merge', () => {
  it(
    'are applied by all members or by none',
    async () => {
      // A packet at a time: a large message takes many turns of the token, and is cut in two by a merge that
      // comes meanwhile.
      const cluster = await startCluster({ nodes: NODES.length, tokenMs: 300, maxMessages: 1 });
      lab = cluster;
      for (const node of cluster.nodes) await node.limitRate(LINK_KILOBITS);
      const clients = NODES.map((id): Client => cluster.node(id).client(program.path));
      const agreement = new Agreement();
      let views: MemberView[] = [];
      const look = async () => {
        views = await Promise.all(clients.map((client) => client.request('view')));
        for (const [i, client] of clients.entries())
          for (const one of await client.request('stated')) agreement.add(`node ${NODES[i]}`, one);
      };
      const until = (what: string, condition: () => boolean) =>
        waitUntil(
          what,
          async () => {
            await look();
            return condition();
          },
          TIMEOUT_MS,
          () => JSON.stringify(views),
        );
      /** Changes of these nodes that begin from now on are applied. */
      const goOn = async (what: string, ids: readonly number[]) => {
        await look();
        const before = views.map(({ submitted }) => submitted);
        await until(what, () =>
          ids.every((id) => (views[id - 1]?.applied ?? 0) > (before[id - 1] as number) + 10),
        );
      };

      for (const [i, client] of clients.entries())
        await client.request('start', String(NODES[i]).padStart(32, '0'));
      await goOn('all take part', NODES);

      let cuts = 0;
      let straddlers: string[] = [];
      while (cuts < CUTS_MIN || (straddlers.length === 0 && cuts < CUTS_MAX)) {
        // All are in touch. A member that differs now has got messages that others have not, and nothing will
        // set that right before the next ring.
        agreement.finish();
        const cut = CUT[cuts % CUT.length] as number;
        const others = NODES.filter((id) => id !== cut);
        cuts++;
        await cluster.cut(cut);
        await cluster.membership(others);
        await goOn('the others go on', others);
        await cluster.heal(cut);
        await cluster.membership(NODES);
        await goOn('all go on', NODES);
        straddlers = straddlersOf(await Promise.all(clients.map((client) => client.request('rings'))));
      }

      for (const client of clients) await client.request('rest');
      const isAtRest = () => views.every(({ submitted, applied }) => submitted === applied);
      const areAlike = () => new Set(views.map(({ position, digest }) => `${position} ${digest}`)).size === 1;
      await until('every change was applied, and all members have one state', () => isAtRest() && areAlike());
      agreement.finish();

      const otherRing = views.reduce((sum, view) => sum + view.otherRing, 0);
      const { compared, abandoned } = agreement;
      console.log(JSON.stringify({ cuts, otherRing, straddlers, compared, abandoned }));
      expect(compared).toBeGreaterThan(100);
      expect(otherRing).toBeGreaterThan(0);
      expect(straddlers.length, `no message straddled a merge in ${cuts} of them`).toBeGreaterThan(0);
    },
    TIMEOUT_MS * 10,
  );
});
