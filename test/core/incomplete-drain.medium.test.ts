/** Drains with one copy that cannot end in time. Whatever the successor lacks in the end, the leaving node has reported. */
import test from 'ava';
import { TestCluster, type TestNode } from './cluster.js';

const MESSAGES = 2_000;
const DRAIN_TIMEOUT_MS = 10_000;

function filledCluster(nodes: number, drainTimeoutMs = DRAIN_TIMEOUT_MS) {
  const cluster = new TestCluster();
  cluster.startAll(nodes, { slots: 256, drainTimeoutMs, channels: { copies: 1, acks: 1 } });
  const [leaver, successor] = cluster.nodes as [TestNode, TestNode];
  for (let i = 0; i < MESSAGES; i++) {
    cluster.publish(leaver, `c${i % 1_000}`, 'x'.repeat(32_000));
    if (i % 50 === 0) cluster.run(1);
  }
  cluster.run(2_000);
  return { cluster, leaver, successor };
}

/** Drains the node over a link on which all that it holds takes `copyMs`. Returns the number of messages that have not arrived. */
function drainOverSlowLink({ cluster, leaver, successor }: ReturnType<typeof filledCluster>, copyMs: number) {
  const msPerByte = copyMs / leaver.core.channels.store.bytes;
  let freeAt = 0;
  cluster.onOutput = (from, frame) => {
    if (from === leaver && frame !== null) freeAt = Math.max(freeAt, cluster.now) + frame.length * msPerByte;
    Object.assign(cluster, { delayMs: 1 + (from === leaver && frame !== null ? freeAt - cluster.now : 0) });
  };
  leaver.core.drain(cluster.now);
  cluster.runUntil(() => leaver.core.state === 'left', 2 * DRAIN_TIMEOUT_MS);
  return MESSAGES - successor.core.channels.store.sizes.entries;
}

test('a node goes on copying after it has left, although its probes wait behind the copies', (t) => {
  const setup = filledCluster(2);
  t.is(drainOverSlowLink(setup, DRAIN_TIMEOUT_MS + 3_500), 0);
  t.deepEqual(setup.leaver.warnings, []);
});

test('a node that runs out of time says how many messages it has not handed over', (t) => {
  const setup = filledCluster(2);
  const missing = drainOverSlowLink(setup, 2 * DRAIN_TIMEOUT_MS);
  const { entriesLeft } = setup.leaver.drainProgress!;
  t.true(missing > 0 && entriesLeft >= missing, `${missing} are missing, and ${entriesLeft} were reported`);
  t.regex(setup.leaver.warnings.join(), new RegExp(`up to ${entriesLeft} messages .* raise --drain-timeout`));
});

for (const bytes of [20_000, 60_000]) {
  test(`a channel with messages of ${bytes} bytes that was handed over only in part has a gap`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(2, { slots: 256, channels: { copies: 1, acks: 1 } });
    const [leaver, successor] = cluster.nodes as [TestNode, TestNode];
    const channel = ['a', 'b', 'c', 'd', 'e', 'f'].find((name) => leaver.core.homeOf(name).self)!;
    for (let i = 0; i < 15; i++) cluster.publish(leaver, channel, 'x'.repeat(bytes));
    cluster.run(20_000);
    leaver.core.drain(cluster.now);
    const { store } = successor.core.channels;
    for (let ms = 0; ms < DRAIN_TIMEOUT_MS && store.sizes.entries === 0; ms++) cluster.run(1);
    cluster.kill(leaver);
    cluster.run(10_000);
    t.true(store.sizes.entries > 0 && store.sizes.entries < 15);
    const answers: unknown[] = [];
    for (const place of ['', 'start'])
      successor.core.history(channel, place, 100, (answer) => answers.push(answer), cluster.now);
    cluster.run(100);
    t.like(answers, Array(2).fill({ value: { gap: true, gapReason: 'lost' } }));
  });
}

test('a node whose successor dies does not count its messages as handed over', (t) => {
  const { cluster, leaver, successor } = filledCluster(2);
  const { entries } = leaver.core.channels.store.sizes;
  leaver.core.drain(cluster.now);
  cluster.kill(successor);
  cluster.runUntil(() => leaver.core.state === 'left', DRAIN_TIMEOUT_MS / 2);
  t.like(leaver.drainProgress, { phase: 'left', entriesLeft: entries });
  t.regex(leaver.warnings.join(), /all other nodes have failed/);
});

test('a node that is cut off from its only successor waits for it, and then hands everything over', (t) => {
  const { cluster, leaver, successor } = filledCluster(2, 60_000);
  leaver.core.drain(cluster.now);
  cluster.dropsFramesSilently = true;
  cluster.cut(leaver, successor);
  cluster.runUntil(() => leaver.core.membership.get(successor.core.id)?.state === 'failed', 50_000);
  cluster.run(6_000);
  t.is(leaver.core.state, 'draining');
  cluster.heal();
  cluster.runUntil(() => leaver.core.state === 'left', 20_000);
  t.is(successor.core.channels.store.sizes.entries, MESSAGES);
  t.regex(leaver.warnings.join(), /^no other node answers; this node waits up to \d+ s to hand over \d+ messages$/);
});

test('a node whose successor falls silent does not blame its timeout', (t) => {
  const { cluster, leaver, successor } = filledCluster(2);
  const channel = ['a', 'b', 'c', 'd', 'e', 'f'].find((name) => leaver.core.homeOf(name).self)!;
  leaver.core.drain(cluster.now);
  cluster.runUntil(() => leaver.core.handover.offerUnconfirmed(cluster.now).oldestMs === 0, DRAIN_TIMEOUT_MS);
  successor.alive = false;
  cluster.publish(leaver, channel, 'late');
  cluster.runUntil(() => leaver.core.state === 'left', DRAIN_TIMEOUT_MS);
  t.regex(leaver.warnings.join(), /up to 1 messages not handed over: a successor has not confirmed them/);
});

test('a node whose successors cannot reach each other does not blame its timeout', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3, { slots: 256, drainTimeoutMs: DRAIN_TIMEOUT_MS });
  const [leaver, a, b] = cluster.nodes as [TestNode, TestNode, TestNode];
  cluster.cut(a, b);
  for (let i = 0; i < 100; i++) cluster.publish(leaver, `c${i}`, i);
  cluster.run(5_000);
  leaver.core.drain(cluster.now);
  cluster.runUntil(() => leaver.core.state === 'left', 2 * DRAIN_TIMEOUT_MS);
  t.regex(leaver.warnings.join(), /not handed over: copying has hardly advanced; look for a broken or slow link/);
});

test('a cluster with a failed member stops without waiting for it', (t) => {
  const { cluster } = filledCluster(3);
  const [failed, ...rest] = cluster.nodes;
  cluster.kill(failed!);
  cluster.run(2_000);
  for (const { core } of rest) core.drain(cluster.now);
  t.notThrows(() => cluster.runUntil(() => rest.every(({ core }) => core.state === 'left'), 2_000));
});

for (const fate of ['killed', 'silent']) {
  test(`a cluster stops without waiting for a member that was ${fate} a moment before`, (t) => {
    const { cluster } = filledCluster(4, 60_000);
    const [lost, ...rest] = cluster.nodes;
    cluster.dropsFramesSilently = fate === 'silent';
    cluster.kill(lost!);
    cluster.run(4);
    for (const { core } of rest) core.drain(cluster.now);
    t.notThrows(() => cluster.runUntil(() => rest.every(({ core }) => core.state === 'left'), 10_000));
  });
}

test('the last node of a cluster leaves at once, and without a warning', (t) => {
  const { cluster, leaver } = filledCluster(1);
  leaver.core.drain(cluster.now);
  cluster.runUntil(() => leaver.core.state === 'left', 1_000);
  t.deepEqual(leaver.warnings, []);
});
