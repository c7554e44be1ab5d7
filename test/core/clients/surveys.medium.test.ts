/** Questions to all nodes about their clients, in virtual time. */
import test from 'ava';
import type { SurveyResult } from '../../../lib/core/clients/surveys.js';
import type { ResultCallback } from '../../../lib/core/runtime/result.js';
import { type Question, SURVEY_CHANNELS_MAX } from '../../../lib/wire/peer/surveys.js';
import { TestCluster, type TestNode } from '../cluster.js';

function threeNodes() {
  const cluster = new TestCluster();
  cluster.startAll(3);
  const nodes = cluster.nodes as [TestNode, TestNode, TestNode];
  const read = (node: TestNode, user: string, ...channels: string[]) => {
    const client = cluster.connect(node, user, { relay: true });
    cluster.run(10);
    for (const channel of channels) client.session.onMessage({ type: 'subscribe', channel }, cluster.now);
    cluster.run(100);
    return client;
  };
  /** The channels, or the code of the error. */
  const ask = (question: Question) => {
    let result: Parameters<ResultCallback<SurveyResult>>[0] | undefined;
    const answer: ResultCallback<SurveyResult> = (given) => {
      result = given;
    };
    nodes[0].core.survey(question, answer, cluster.now);
    cluster.runUntil(() => result !== undefined, 20_000);
    return result!.ok ? Object.fromEntries(result!.value) : result!.error.code;
  };
  return { cluster, nodes, read, ask };
}

test('subscriptions are summed over all nodes, and own channels are only listed if the pattern names them', (t) => {
  const { nodes, read, ask } = threeNodes();
  for (const node of nodes) read(node, 'bob', 'room:1');
  read(nodes[2], '', 'room:2', 'news');
  t.deepEqual(ask({ type: 'list-channels', match: '*' }), { 'room:1': 3, 'room:2': 1, news: 1 });
  t.deepEqual(ask({ type: 'list-channels', match: 'room:*' }), { 'room:1': 3, 'room:2': 1 });
  t.deepEqual(ask({ type: 'list-channels', match: '@*' }), { '@bob': 3 });
});

test('too many channels are an error, and never a part of the list', (t) => {
  const { nodes, read, ask } = threeNodes();
  for (let i = 0; i <= SURVEY_CHANNELS_MAX; i += 100)
    read(nodes[1], '', ...Array.from({ length: 100 }, (_, j) => `room:${i + j}`));
  t.is(ask({ type: 'list-channels', match: '*' }), 'too-large');
  t.deepEqual(ask({ type: 'list-channels', match: 'room:7' }), { 'room:7': 1 });
});

test('a user is unsubscribed on every node, keeps its own channel, and may subscribe again', (t) => {
  const { cluster, nodes, read, ask } = threeNodes();
  const bobs = nodes.map((node) => read(node, 'bob', 'a', 'b', 'c'));
  read(nodes[1], 'alice', 'a');
  ask({ type: 'unsubscribe-user', user: 'bob', channel: 'a' });
  t.deepEqual(ask({ type: 'list-channels', match: '*' }), { a: 1, b: 3, c: 3 });
  for (const { sink } of bobs) t.like(sink.ofType('error'), [{ channel: 'a', error: { code: 'forbidden' } }]);
  ask({ type: 'unsubscribe-user', user: 'bob', channel: '' });
  bobs[2]!.session.onMessage({ type: 'subscribe', channel: 'a' }, cluster.now);
  t.deepEqual(ask({ type: 'list-channels', match: '*' }), { a: 2 });
  t.deepEqual(ask({ type: 'list-channels', match: '@bob' }), { '@bob': 3 });
});

test("a notice reaches each of the user's connections once", (t) => {
  const { nodes, read, ask } = threeNodes();
  const got: string[] = [];
  for (const [i, node] of nodes.entries()) {
    for (const user of ['bob', 'alice'])
      Object.assign(read(node, user).sink, { onAppRequest: (text: string) => got.push(`${user} ${i} ${text}`) });
  }
  ask({ type: 'notify-transports', user: 'bob', notice: 'hi' });
  t.deepEqual(got.sort(), ['bob 0 hi', 'bob 1 hi', 'bob 2 hi']);
});

test('a node that is alive but out of reach makes the survey fail, and one that has died does not', (t) => {
  const { cluster, nodes, read, ask } = threeNodes();
  for (const node of nodes) read(node, '', 'a');
  cluster.cut(nodes[0], nodes[2]);
  t.is(ask({ type: 'list-channels', match: '*' }), 'unavailable');
  cluster.kill(nodes[2]);
  t.deepEqual(ask({ type: 'list-channels', match: '*' }), { a: 2 });
});

test('a survey fails as soon as a link that has lost its question is replaced', (t) => {
  const { cluster, nodes, ask } = threeNodes();
  const askedAt = cluster.now;
  cluster.breakLink(nodes[0], nodes[2]);
  t.is(ask({ type: 'list-channels', match: '*' }), 'unavailable');
  t.true(cluster.now - askedAt < 1_000);
});
