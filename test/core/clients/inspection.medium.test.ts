/** An operator's questions to a large or damaged cluster, in virtual time. */
import test from 'ava';
import { COST_PER_SHARE, COST_PER_TURN } from '../../../lib/core/runtime/slices.js';
import { UserLog } from '../../../lib/node/access/logs/user-log.js';
import { Stats } from '../../../lib/node/process/stats.js';
import { Inspector } from '../../../lib/node/services/inspection/inspector.js';
import { answerQuestion } from '../../../lib/node/services/inspection/questions.js';
import { Trend } from '../../../lib/node/services/inspection/trend.js';
import { TestCluster, type TestNode } from '../cluster.js';

function threeNodes() {
  const cluster = new TestCluster();
  const now = (): number => cluster.now;
  const trend = new Trend(new Stats(), () => ({ core: nodes[0].core, now }));
  const errors: unknown[] = [];
  /** What the questions have cost: by node in its current turn, in the longest turn, and in all. */
  const cost = { ofTurn: new Map<string, number>(), longestTurn: 0, total: 0 };
  cluster.onInspect = function* (core, question) {
    const work = answerQuestion(question, { core, trend, userLog: new UserLog() }, (error) => errors.push(error));
    for (let step = work.next(); ; step = work.next()) {
      if (step.done) return step.value;
      cost.ofTurn.set(core.id, step.value + (cost.ofTurn.get(core.id) ?? 0));
      cost.longestTurn = Math.max(cost.longestTurn, cost.ofTurn.get(core.id)!);
      cost.total += step.value;
      yield step.value;
    }
  };
  cluster.onOutput = ({ core }, frame) => void (frame === null && cost.ofTurn.delete(core.id));
  cluster.startAll(3);
  const nodes = cluster.nodes as [TestNode, TestNode, TestNode];
  const ask = async <T>(question: (inspector: Inspector) => Promise<T>): Promise<T> => {
    let isDone = false;
    const answer = question(new Inspector({ core: nodes[0].core, trend, now })).finally(() => {
      isDone = true;
    });
    for (let ms = 0; !isDone && ms < 10_000; ms++) await Promise.resolve(cluster.run(1));
    return answer;
  };
  const read = (node: TestNode, user: string, channel: string): void => {
    const { session } = cluster.connect(node, user, { relay: true });
    session.onMessage({ type: 'subscribe', channel }, cluster.now);
  };
  return { cluster, nodes, ask, read, cost, errors };
}

test('no turn grows with the number of channels or users', async (t) => {
  const { cluster, nodes, ask, read, cost } = threeNodes();
  for (let i = 0; i < 20_000; i++) {
    cluster.publish(nodes[i % 3]!, `room:${i}`, i === 777 ? 'x'.repeat(999) : 1);
    if (i % 4 === 0) read(nodes[i % 3]!, `user${i}`, i % 400 === 0 ? 'hall' : `room:${i}`);
    if (i % 500 === 0) cluster.run(50);
  }
  cluster.run(1_000);
  t.like(await ask((all) => all.channels({ sort: 'bytes' })), { channels: [{ channel: 'room:777' }], total: 20_001 });
  t.like(await ask((all) => all.channels({ sort: 'readers' })), { channels: [{ channel: 'hall', readers: 50 }] });
  t.is((await ask((all) => all.users({ limit: 5_000 }))).users.length, 1_000);
  t.like(await ask((all) => all.why('user0', 'hall')), { reason: 'nothing-published', missing: [] });
  t.log(cost.longestTurn, cost.total);
  t.true(cost.total > 50 * COST_PER_TURN);
  t.true(cost.longestTurn < COST_PER_TURN + 3 * COST_PER_SHARE);
});

type Cluster = ReturnType<typeof threeNodes>;

/** Gives each of `count` users a connection, and a channel with a message. */
function fill({ cluster, nodes, read }: Cluster, count: number): void {
  for (let i = 0; i < count; i++) {
    cluster.publish(nodes[i % 3]!, `room:${i}`, 1);
    read(nodes[i % 3]!, `user${i}`, `room:${i}`);
    if (i % 100 === 0) cluster.run(50);
  }
  cluster.run(1_000);
}

async function page({ ask }: Cluster, list: 'channels' | 'users', after = '', limit = 100) {
  if (list === 'users') {
    const { users, next } = await ask((all) => all.users({ after, limit }));
    return { names: users.map(({ user }) => user), next };
  }
  const { channels, next } = await ask((all) => all.channels({ after, limit }));
  return { names: channels.map(({ channel }) => channel), next };
}

async function allPages(from: Cluster, list: 'channels' | 'users') {
  const all: string[] = [];
  for (let after: string | null = ''; after !== null;) {
    const { names, next } = await page(from, list, after);
    all.push(...names);
    after = next;
  }
  return all;
}

const namesOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`).sort();

test('the work of reading all pages grows no faster than the number of channels or users', async (t) => {
  const costs = { channels: [] as number[], users: [] as number[] };
  for (const count of [600, 6_000]) {
    const three = threeNodes();
    fill(three, count);
    for (const list of ['channels', 'users'] as const) {
      three.cost.total = 0;
      t.deepEqual(await allPages(three, list), namesOf(list === 'users' ? 'user' : 'room:', count));
      costs[list].push(three.cost.total / count);
    }
  }
  for (const [small, large] of Object.values(costs)) t.true(large! < 1.3 * small!, `${small}, then ${large}`);
});

test('a list has a channel that was created just after another list had sorted the names', async (t) => {
  const three = threeNodes();
  fill(three, 6_000);
  await page(three, 'channels', 'room:1');
  three.cluster.publish(three.nodes[0], 'zoo', 1);
  three.cluster.run(10);
  t.is((await allPages(three, 'channels')).at(-1), 'zoo');
});

test('a later page that is read again and again shows a new channel in the end', async (t) => {
  const three = threeNodes();
  fill(three, 600);
  t.deepEqual((await page(three, 'channels', 'x')).names, []);
  three.cluster.publish(three.nodes[0], 'zoo', 1);
  three.cluster.run(30_000);
  t.deepEqual((await page(three, 'channels', 'x')).names, ['zoo']);
});

test('the pages have each channel once, although slots move between two of them', async (t) => {
  const three = threeNodes();
  const { cluster, nodes } = three;
  fill(three, 6_000);
  const { names, next } = await page(three, 'channels', 'room:0', 1_000);
  const { table } = nodes[0].core.placement;
  cluster.kill(nodes[2]);
  cluster.runUntil(() => [nodes[0], nodes[1]].every(({ core }) => core.placement.table !== table), 10_000);
  const later = await page(three, 'channels', next!, 1_000);
  t.deepEqual([...names, ...later.names], namesOf('room:', 6_000).slice(1, 2_001));
});

test('users who leave between two pages are not listed, and do not end the list', async (t) => {
  const three = threeNodes();
  fill(three, 3_000);
  const names = namesOf('user', 3_000);
  const { next } = await page(three, 'users', names[99]);
  for (const { core } of three.nodes)
    for (const session of core.sessions.ofUsers(new Set(names.slice(200, 250)))) session.close(1_000, 'bye');
  const later = await page(three, 'users', next!);
  t.deepEqual(later.names.slice(0, 50), names.slice(250, 300));
  t.is(later.next, later.names.at(-1)!);
});

test('the rate is the mean of the last ten seconds, for stored and for ephemeral messages', async (t) => {
  const { cluster, nodes, ask } = threeNodes();
  const rates = async () => (await ask((all) => all.channels({}))).channels.map(({ rate }) => Math.round(rate));
  for (let i = 0; i < 250; i++) {
    cluster.publish(nodes[1], 'a', i);
    for (const node of nodes) cluster.publish(node, 'b', i, undefined, 'ephemeral');
    cluster.run(100);
  }
  t.deepEqual(await rates(), [10, 30]);
  cluster.run(20_000);
  t.deepEqual(await rates(), [0]);
});

test('an answer names the nodes that it lacks, and has the share of the others', async (t) => {
  const { cluster, nodes, ask, read } = threeNodes();
  for (const node of nodes) read(node, 'bob', 'room');
  cluster.run(100);
  cluster.cut(nodes[0], nodes[2]);
  const { users, missing } = await ask((all) => all.users({}));
  t.like(users, [{ user: 'bob', connections: 2 }]);
  t.deepEqual(missing, [{ node: nodes[2].core.id, why: 'silent' }]);
  t.true(
    (await ask((all) => all.why('ann', 'room'))).message.endsWith(`(without an answer from ${nodes[2].core.id}).`),
  );
});

test('a question that a node cannot read makes it missing, and harms no node', (t) => {
  const { cluster, nodes, errors } = threeNodes();
  for (const question of ['["groups",1]', '["toString"]', '["rankChannels",null]', '{']) {
    nodes[0].core.inspect(question, [], (result) => t.is(result.ok && result.value.missing.size, 3), cluster.now);
    cluster.run(100);
  }
  t.is(errors.length, 6);
});

test('the log of users stays small whatever clients do, and one user cannot push out another', (t) => {
  const log = new UserLog();
  const refuse = (user: string, channel: string): void =>
    log.onRefusal(user, 'subscribe', channel, { code: 'forbidden', message: 'no' });
  refuse('ann', 'x'.repeat(1_000_000));
  for (let i = 0; i < 20_000; i++) refuse('eve', `room:${i}`);
  t.is(log.eventsOf('eve').length, 10);
  t.is(log.eventsOf('ann')[0]!.channel.length, 401);
  for (let i = 0; i < 50_000; i++) refuse(`user${i % 9_000}`, `room:${i}`);
  t.true([...log.events()].flat().length <= 4_020);
});
