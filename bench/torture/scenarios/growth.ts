/**
 * Three nodes become four, then three again, while 300 users get 500 messages a second. Measures which users move, and what
 * they notice.
 */
import { setTimeout as pause } from 'node:timers/promises';
import type { ClusterInfo } from '../../../lib/core/cluster/cluster-info.js';
import type { Figure } from '../../harness/figures.js';
import { monotonicMs } from '../harness/recorder.js';
import { RecordedEvents, timeFigures, usersByNode } from '../recorded-events.js';
import { settleAndCheck, type TortureScenario } from '../scenario.js';
import { Users } from '../users.js';

const MESSAGES_PER_SECOND = 500;
const WARM_UP_MS = 4_000;
const BETWEEN_CHANGES_MS = 4_000;
const LAST_DELIVERY_TIMEOUT_MS = 20_000;

/** A node joins or leaves. */
interface Change {
  readonly name: string;
  readonly startedAt: number;
  readonly endedAt: number;
  readonly oldView: ClusterInfo;
  readonly newView: ClusterInfo;
  /** How many users were not at home in the end. */
  readonly notHome: number;
}

export const growth: TortureScenario = {
  title: '3 → 4 → 3 nodes at 500 messages/s to 300 users',
  testbed: { nodes: 3, network: 'loopback' },
  async run(testbed, { users: count, say }) {
    const { cluster } = testbed;
    const users = await Users.connect(testbed, count, MESSAGES_PER_SECOND);
    let view = await cluster.untilAgreed();
    await users.untilHome(view);
    await users.publisher.startPublishing();
    await pause(WARM_UP_MS);
    const measuredFrom = monotonicMs();
    await pause(BETWEEN_CHANGES_MS);
    const changes: Change[] = [];
    const runChange = async (name: string, act: () => Promise<unknown>) => {
      const startedAt = monotonicMs();
      await act();
      const newView = await cluster.untilAgreed();
      const notHome = await users.untilHome(newView);
      const endedAt = monotonicMs();
      changes.push({ name, startedAt, endedAt, oldView: view, newView, notHome });
      view = newView;
      say(`${name}: ${notHome} users not at home after ${((endedAt - startedAt) / 1_000).toFixed(1)} s`);
      await pause(BETWEEN_CHANGES_MS);
    };
    await runChange('join', () => cluster.start('n4'));
    await runChange('leave', async () => {
      await cluster.drain('n4');
      cluster.remove('n4');
    });
    const events = new RecordedEvents();
    const { figures, failures } = await settleAndCheck(testbed, LAST_DELIVERY_TIMEOUT_MS, events);
    const baseline = events.arrivals(measuredFrom, changes[0]!.startedAt).map(({ t, publishedAt }) => t - publishedAt);
    const timeline = events.timeline(measuredFrom, monotonicMs());
    return {
      failures,
      figures: [
        ...changes.flatMap((change) => figuresOf(change, users, events)),
        ...timeFigures('before the join: publish to arrival', baseline),
        ...figures,
      ],
      chart: usersByNode('Users by node while a fourth joins and leaves', timeline, cluster.namesById),
    };
  },
};

function figuresOf(change: Change, users: Users, events: RecordedEvents): Figure[] {
  const { startedAt, endedAt, oldView, newView } = change;
  const [oldHomes, newHomes] = [users.homes(oldView), users.homes(newView)];
  const usersOfMovedSlots = users.names.filter((user) => oldHomes.get(user) !== newHomes.get(user)).length;
  // '' means disconnected
  const connections = events.connectionChanges(startedAt, endedAt).filter(({ node }) => node !== '');
  const reconnected = new Set(connections.map(({ client }) => client));
  const ownerOf = ({ nodes, owners }: ClusterInfo, slot: number) => nodes[owners[slot]!]!.id;
  const slotsMoved = oldView.owners.filter((_, slot) => ownerOf(oldView, slot) !== ownerOf(newView, slot)).length;
  // at least the share of the node that joins or leaves must move
  const ownerCounts = [oldView, newView].map(({ nodes }) => nodes.filter(({ slots }) => slots > 0).length);
  const slotsMovedMin = oldView.slots / Math.max(...ownerCounts);
  const arrivals = events.arrivals(startedAt, endedAt).filter(({ client }) => reconnected.has(client));
  const latencies = arrivals.map(({ t, publishedAt }) => t - publishedAt);
  const figures: Figure[] = [
    { name: 'slots moved', value: slotsMoved },
    { name: 'slots moved ÷ least possible', value: slotsMoved / slotsMovedMin, goalMax: 1.05 },
    { name: 'users whose slot moved', value: usersOfMovedSlots },
    {
      name: 'users that reconnected ÷ those whose slot moved',
      value: reconnected.size / usersOfMovedSlots,
      goalMax: 1.05,
    },
    { name: 'users not at home in the end', value: change.notHome, goalMax: 0 },
    {
      name: 'longest time without a connection',
      value: Math.max(0, ...events.outages(startedAt, endedAt)),
      unit: 'ms',
      goalMax: 0,
    },
    { name: 'until all were at home', value: endedAt - startedAt, unit: 'ms' },
    ...timeFigures('publish to arrival at those who reconnected', latencies),
  ];
  return figures.map((figure) => ({ ...figure, name: `${change.name}: ${figure.name}` }));
}
