/** What readers get who arrive while a channel changes its owner, or whose node is the last one alive. */
import test from 'ava';
import type { HistoryResult } from '../../../../lib/core/delivery/history/history-answer.js';
import type { ResultCallback } from '../../../../lib/core/runtime/result.js';
import { type RecordingSink, TestCluster, type TestNode } from '../../cluster.js';

const CHANNELS = Array.from({ length: 12 }, (_, i) => `room:${i}`);

function clusterWithMessages(count: number, options: Parameters<TestCluster['start']>[0] = {}): TestCluster {
  const cluster = new TestCluster();
  cluster.startAll(count, options);
  for (const channel of CHANNELS) for (let n = 1; n <= 8; n++) cluster.publish(cluster.nodes[0]!, channel, n);
  cluster.run(500);
  return cluster;
}

function subscribe(cluster: TestCluster, node: TestNode, channel: string, after: string): RecordingSink {
  const { sink, session } = cluster.connect(node, '', { relay: true });
  session.onMessage({ type: 'subscribe', channel, after }, cluster.now);
  return sink;
}

const dataOf = (sink: RecordingSink): unknown[] => sink.entries.map(({ data }) => data);

/** The data of the messages, and `gap` if some are missing; or the code of the error. */
function history(cluster: TestCluster, node: TestNode, channel: string, after = ''): string {
  let result: Parameters<ResultCallback<HistoryResult>>[0] | undefined;
  node.core.history(channel, after, 100, (answer) => (result = answer), cluster.now);
  cluster.runUntil(() => result !== undefined, 6_000);
  if (!result!.ok) return result!.error.code;
  return [...(result!.value.gap ? ['gap'] : []), ...result!.value.entries.map(({ data }) => data)].join(' ');
}

const CHANGES: Record<string, (cluster: TestCluster) => void> = {
  dies: (cluster) => cluster.kill(cluster.nodes[1]!),
  leaves: (cluster) => cluster.nodes[1]!.core.drain(cluster.now),
  joins: (cluster) => void cluster.start({ seeds: [0] }),
};

/** Calls `arrive` for every channel on every node that stays, each 20 ms for two seconds. */
function arriveThroughout(cluster: TestCluster, arrive: (node: TestNode, channel: string) => void): void {
  for (let step = 0; step < 100; step++) {
    for (const node of cluster.nodes) {
      if (node.index !== 1 && node.core.state === 'serving') arrive(node, CHANNELS[step % CHANNELS.length]!);
    }
    cluster.run(20);
  }
  cluster.run(3_000);
}

for (const [name, change] of Object.entries(CHANGES)) {
  test(`while a node ${name}, readers from now get no older message, and those of the last three get three`, (t) => {
    const cluster = clusterWithMessages(3);
    const fromNow: RecordingSink[] = [];
    const lastThree: RecordingSink[] = [];
    change(cluster);
    arriveThroughout(cluster, (node) => {
      for (const channel of CHANNELS) {
        fromNow.push(subscribe(cluster, node, channel, 'now'));
        lastThree.push(subscribe(cluster, node, channel, 'last-3'));
      }
    });
    t.deepEqual(new Set(fromNow.map((sink) => `${sink.ofType('subscribed').length}:${dataOf(sink)}`)), new Set(['1:']));
    t.deepEqual(new Set(lastThree.map((sink) => dataOf(sink).join())), new Set(['6,7,8']));
  });

  test(`while a node ${name}, a reader from now gets a message that was published right after it asked`, (t) => {
    const cluster = clusterWithMessages(3);
    const readers: RecordingSink[] = [];
    change(cluster);
    arriveThroughout(cluster, (node, channel) => {
      readers.push(subscribe(cluster, node, channel, 'now'));
      cluster.publish(node, channel, `for ${readers.length - 1}`);
    });
    t.deepEqual(
      readers.flatMap((sink, i) => (dataOf(sink).includes(`for ${i}`) ? [] : [i])),
      [],
    );
  });

  test(`while a node ${name}, readers learn that a channel has ended, and only once they have all of it`, (t) => {
    const cluster = clusterWithMessages(3);
    const ends = CHANNELS.map((channel) => cluster.publish(cluster.nodes[0]!, channel, null, 'end', 'end'));
    cluster.run(100);
    const atEnd: RecordingSink[] = [];
    const fromStart: RecordingSink[] = [];
    change(cluster);
    arriveThroughout(cluster, (node, channel) => {
      const { position } = ends[CHANNELS.indexOf(channel)]!.result as { position: string };
      atEnd.push(subscribe(cluster, node, channel, position), subscribe(cluster, node, channel, 'now'));
      fromStart.push(subscribe(cluster, node, channel, 'start'));
    });
    const told = (sink: RecordingSink) =>
      `${sink.ofType('subscribed').map(({ ended }) => ended === true)} ${sink.entries.length}`;
    t.deepEqual(new Set(atEnd.map(told)), new Set(['true 0']));
    t.deepEqual(new Set(fromStart.map(told)), new Set(['false 9']));
  });
}

test('after two changes of owner, a reader from now that resumes gets no older message', (t) => {
  const cluster = clusterWithMessages(4);
  const staying = [cluster.nodes[0]!, cluster.nodes[3]!];
  const channels = Array.from({ length: 60 }, (_, i) => `long:${i}`);
  for (const node of staying) for (const channel of channels) subscribe(cluster, node, channel, 'now');
  for (const dying of cluster.nodes.slice(1, 3)) {
    for (const channel of channels) for (let n = 1; n <= 6; n++) cluster.publish(cluster.nodes[0]!, channel, n);
    cluster.run(500);
    cluster.kill(dying);
    cluster.run(5_000);
  }
  const arrived = staying.flatMap((node) => channels.map((channel) => subscribe(cluster, node, channel, 'now')));
  cluster.run(500);
  const resumed = arrived.map((sink) => {
    const { channel, position } = sink.ofType('subscribed')[0]!;
    return subscribe(cluster, cluster.nodes[0]!, channel, position);
  });
  cluster.run(500);
  t.deepEqual(resumed.flatMap(dataOf), []);
});

test('the last node of three lists what it holds', (t) => {
  const cluster = clusterWithMessages(3);
  for (const node of cluster.nodes.slice(1)) cluster.kill(node);
  cluster.run(10_000);
  const listed = CHANNELS.map((channel) => history(cluster, cluster.nodes[0]!, channel));
  t.deepEqual(new Set(listed), new Set(['1 2 3 4 5 6 7 8']));
});

test('a last node that cannot know what was acknowledged says so, and does not call a channel empty', (t) => {
  const cluster = clusterWithMessages(3, { channels: { acks: 3 } });
  for (const node of cluster.nodes.slice(1)) cluster.kill(node);
  cluster.run(10_000);
  for (const after of ['', 'start']) {
    const listed = CHANNELS.map((channel) => history(cluster, cluster.nodes[0]!, channel, after));
    t.deepEqual([...new Set(listed)].sort(), ['1 2 3 4 5 6 7 8', 'copies']);
  }
  const readers = CHANNELS.map((channel) => subscribe(cluster, cluster.nodes[0]!, channel, 'start'));
  cluster.run(4_000);
  const got = readers.map((sink) => (sink.ofType('subscribed').length > 0 ? dataOf(sink).join(' ') : 'not started'));
  t.deepEqual([...new Set(got)].sort(), ['1 2 3 4 5 6 7 8', 'not started']);
  for (const sink of readers) t.like(sink.ofType('error'), [{ error: { code: 'copies' } }]);
});

test('a last node that cannot list its groups gives the remedy', (t) => {
  const cluster = clusterWithMessages(3, { channels: { acks: 3 } });
  for (const node of cluster.nodes.slice(1)) cluster.kill(node);
  cluster.run(10_000);
  const answers: string[] = [];
  cluster.nodes[0]!.core.groupNames((result) => answers.push(JSON.stringify(result)), cluster.now);
  cluster.runUntil(() => answers.length > 0, 20_000);
  t.regex(answers[0]!, /too few nodes.*--when-short accept/);
});

test('the history of a channel whose holders have all died has a gap', (t) => {
  const cluster = clusterWithMessages(3, { channels: { copies: 1, acks: 1 } });
  // copies that a new node had asked for have ended by then
  cluster.run(30_000);
  for (const channel of CHANNELS) cluster.publish(cluster.nodes[0]!, `new ${channel}`, 1);
  cluster.run(100);
  cluster.kill(cluster.nodes[1]!);
  cluster.run(10_000);
  for (const after of ['', 'start']) {
    const listed = CHANNELS.map((channel) => history(cluster, cluster.nodes[0]!, `new ${channel}`, after));
    t.deepEqual([...new Set(listed)].sort(), ['1', 'gap']);
  }
});

test('the history after a position that no node knows has a gap', (t) => {
  const cluster = clusterWithMessages(3);
  t.is(history(cluster, cluster.nodes[0]!, 'empty', '1~AAAAAAAA.5'), 'gap');
});

test('a loss is reported once, however often the reader resumes', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const node = cluster.nodes[0]!;
  let position = '1~AAAAAAAA.5';
  const got: unknown[] = [];
  for (let n = 1; n <= 3; n++) {
    const sink = subscribe(cluster, node, 'room', position);
    cluster.publish(node, 'room', n);
    cluster.runUntil(() => sink.entries.length > 0, 1_500);
    cluster.run(100);
    got.push(...sink.ofType('gap').map(({ type }) => type), ...dataOf(sink));
    position = sink.entries.at(-1)!.position;
  }
  t.deepEqual(got, ['gap', 1, 2, 3]);
});

test('with one copy, readers and publishers go on as soon as the channel of a dead node has a new owner', (t) => {
  const cluster = clusterWithMessages(3, { channels: { copies: 1, acks: 1 } });
  const node = cluster.nodes[0]!;
  const publish = (channel: string, publisher: string, seq: number) =>
    cluster.publish(node, channel, publisher, '', undefined, { publisher, seq });
  // copies that a new node had asked for have ended by then
  cluster.run(30_000);
  const sinks = CHANNELS.map((channel) => subscribe(cluster, node, channel, 'now'));
  cluster.run(100);
  for (const channel of CHANNELS) publish(channel, 'old', 1);
  cluster.run(100);
  cluster.kill(cluster.nodes[1]!);
  cluster.run(400);
  const continued = CHANNELS.map((channel) => publish(channel, 'old', 2));
  for (const channel of CHANNELS) publish(channel, 'new', 1);
  cluster.run(100);
  const outcomes = continued.map(({ result }) => (result?.ok ? 'stored' : result?.code));
  t.deepEqual([...new Set(outcomes)].sort(), ['publisher-unknown', 'stored']);
  for (const sink of sinks) t.is(dataOf(sink).at(-1), 'new');
});

test('a single node that has restarted without data tells a publisher at once to begin a new sequence', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(1);
  const continued = cluster.publish(cluster.nodes[0]!, 'room', 2, '', undefined, { publisher: 'old', seq: 2 });
  cluster.run(100);
  t.like(continued.result, { code: 'publisher-unknown' });
});

test('a failed attempt to reach a dead node does not count as a change of links', (t) => {
  const cluster = clusterWithMessages(3);
  const [{ core }, dead] = cluster.nodes as [TestNode, TestNode];
  cluster.kill(dead);
  cluster.run(1_000);
  const { changedAt } = core.channels.copies;
  core.onLinkDown(dead.core.id, 'refused', cluster.now);
  t.is(core.channels.copies.changedAt, changedAt);
});
