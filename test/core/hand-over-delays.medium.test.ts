/** While slots move, messages wait only for frames between the nodes, and never for a timer, in whatever order those frames arrive. */
import test from 'ava';
import { SeededRandom } from '../sim/world-random.js';
import { TestCluster } from './cluster.js';

const LINK = { delayMs: 0.2, jitterMs: 1.8 };
/** The shortest pause before a refused request is repeated is longer than this many of the slowest trips. */
const TRIPS_MAX = 10;
const ALLOWED_MS = TRIPS_MAX * (LINK.delayMs + LINK.jitterMs);
const USERS = 300;
const SEEDS = [1, 2, 3, 4];

/** The worst time from publish to delivery while a fourth node joins and leaves again. Users stay on their nodes. */
function worstDelaysMs(seed: number, channels: { copies: number; acks: number }) {
  const cluster = Object.assign(new TestCluster(seed), LINK);
  const options = { slots: 4_096, sessionsPerSecond: 1e6, channels };
  cluster.startAll(3, options);
  const sentAt = new Map<number, number>();
  let worstMs = 0;
  for (let user = 0; user < USERS; user++) {
    cluster.connect(cluster.nodes[user % 3]!, `u${user}`, { relay: true }).sink.entry = ({ data }) => {
      worstMs = Math.max(worstMs, cluster.now - sentAt.get(Number(data))!);
      sentAt.delete(Number(data));
    };
  }
  cluster.run(2_000);
  const random = new SeededRandom(seed);
  let sent = 0;
  const publishUntil = (isOver: () => boolean): number => {
    worstMs = 0;
    for (let ms = 0, after = 0; ms < 5_000 && after < 200; ms++, after += isOver() ? 1 : 0) {
      for (const user of Array.from({ length: 4 }, () => Math.floor(random.next() * USERS))) {
        sentAt.set(sent, cluster.now);
        cluster.publish(cluster.nodes[user % 3]!, `@u${user}`, sent++);
      }
      cluster.run(1);
    }
    cluster.runUntil(() => isOver() && sentAt.size === 0, 1_000);
    return worstMs;
  };
  publishUntil(() => true);
  const { core } = cluster.start({ ...options, seeds: [0] });
  const join = publishUntil(() => core.state === 'serving');
  core.drain(cluster.now);
  return { join, leave: publishUntil(() => core.state === 'left') };
}

for (const channels of [
  { copies: 3, acks: 2 },
  { copies: 1, acks: 1 },
]) {
  test(`with copies ${channels.copies}, a join or a drain delays no message by more than ${TRIPS_MAX} trips`, (t) => {
    for (const seed of SEEDS) {
      const worst = worstDelaysMs(seed, channels);
      t.true(Math.max(worst.join, worst.leave) <= ALLOWED_MS, `seed ${seed}: ${JSON.stringify(worst)}`);
    }
  });
}

test(`the history of slots that have just moved is read within ${TRIPS_MAX} trips`, (t) => {
  const cluster = Object.assign(new TestCluster(), LINK);
  cluster.startAll(2, { slots: 16_384 });
  cluster.run(2_000);
  const { core } = cluster.start({ seeds: [0], slots: 16_384 });
  cluster.runUntil(() => core.placement.listsAsLive(core.id), 5_000);
  const answers: boolean[] = [];
  for (let i = 0; i < 60; i++)
    cluster.nodes[i % 3]!.core.history(`c${i}`, '', 1, ({ ok }) => void answers.push(ok), cluster.now);
  cluster.run(ALLOWED_MS);
  t.deepEqual(answers, Array(60).fill(true));
});
