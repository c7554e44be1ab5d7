/** Each owner of a slot begins a new log, but a position has room for only `positionLogsMax` of them. */
import test from 'ava';
import { LIMITS } from '../../../lib/base/limits.js';
import { newLogName } from '../../../lib/wire/position/log-name.js';
import { formatPosition, lostName, parsePosition } from '../../../lib/wire/position/position.js';
import { TestCluster, type TestNode } from '../cluster.js';

function publish(cluster: TestCluster, node: TestNode, data: number): void {
  const call = cluster.publish(node, 'room', data);
  cluster.runUntil(() => call.result?.ok === true, 5_000);
}

function subscribe(cluster: TestCluster, node: TestNode, after: string) {
  const { sink, session } = cluster.connect(node, 'ann', { relay: true });
  session.onMessage({ type: 'subscribe', channel: 'room', after }, cluster.now);
  cluster.run(100);
  return sink;
}

test('readers get each message once if its owner restarts a hundred times within minutes', (t) => {
  const cluster = new TestCluster();
  cluster.hasDisks = true;
  let node = cluster.start({ slots: 16 });
  const sent = Array.from({ length: 100 }, (_, i) => i);
  const positions = ['start'];
  const dataOf = ({ data }: { data: unknown }) => data;
  for (const number of sent) {
    cluster.kill(node);
    node = cluster.restart(node);
    cluster.runUntil(() => cluster.agreed(1), 5_000);
    publish(cluster, node, number);
    const sink = subscribe(cluster, node, positions.at(-1)!);
    t.deepEqual(sink.entries.map(dataOf), [number]);
    t.deepEqual(sink.ofType('gap'), []);
    positions.push(sink.entries[0]!.position);
  }
  for (const from of [0, 39, 56, 81, 100])
    t.deepEqual(subscribe(cluster, node, positions[from]!).entries.map(dataOf), sent.slice(from));
});

for (const kind of ['lost', 'unknown'])
  for (const s of [0, 1])
    test(`a position that is full of ${kind} logs at entry ${s} harms no node`, (t) => {
      const cluster = new TestCluster();
      cluster.startAll(3, { slots: 16 });
      const first = cluster.nodes[0]!;
      publish(cluster, first, 1);
      const logs = Array.from({ length: LIMITS.positionLogsMax }, (_, i) =>
        newLogName(cluster.wallNow, `${10_000 + i}`),
      );
      const after = formatPosition(new Map(logs.map((log) => [kind === 'lost' ? lostName(log) : log, s])));
      const sinks = cluster.nodes.map((node) => subscribe(cluster, node, after));
      cluster.run(12_000);
      publish(cluster, first, 2);
      // an ephemeral message may overtake a stored one
      cluster.run(1_000);
      cluster.publish(first, 'room', 3, undefined, 'ephemeral');
      cluster.run(1_000);
      for (const { entries } of sinks) {
        t.deepEqual(
          entries.map(({ data }) => data),
          [1, 2, 3],
        );
        for (const { position } of entries) t.notThrows(() => parsePosition(position));
      }
      t.true(cluster.agreed(3));
    });
