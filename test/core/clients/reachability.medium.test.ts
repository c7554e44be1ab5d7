import test from 'ava';
import { CLOSE } from '../../../lib/base/errors.js';
import { TIMINGS } from '../../../lib/core/cluster/membership/options.js';
import { type RecordingSink, TestCluster } from '../cluster.js';

const PROMISED_MS = 10_000;

/** A client of the first node reads a channel of the last. */
function startReading(nodes: number, acks = 2) {
  const cluster = new TestCluster();
  cluster.startAll(nodes, { channels: { acks } });
  const first = cluster.nodes[0]!;
  const channels = Array.from({ length: 100 }, (_, i) => `room${i}`);
  const channel = channels.find((name) => first.core.locate(name).owner.id === cluster.nodes.at(-1)!.core.id)!;
  const read = (): RecordingSink => {
    const { sink, session } = cluster.connect(first, '', { relay: true });
    session.onMessage({ type: 'subscribe', channel }, cluster.now);
    return sink;
  };
  const sink = read();
  cluster.run(1_000);
  const silence = (count: number): void => {
    cluster.dropsFramesSilently = true;
    for (const node of cluster.nodes.slice(-count)) node.alive = false;
    cluster.run(PROMISED_MS);
  };
  return { cluster, health: first.core.channels.health, sink, read, silence };
}

const errorsOf = (sink: RecordingSink): string[] => sink.ofType('error').map(({ error }) => error.code);

test('a node that is cut off sends its readers away, and admits none until it is back', (t) => {
  const { cluster, sink, read, silence } = startReading(3);
  silence(2);
  const late = read();
  for (const each of [sink, late]) t.deepEqual([errorsOf(each), each.closed?.code], [['unavailable'], CLOSE.draining]);
  t.deepEqual(late.ofType('connected'), []);
  for (const node of cluster.nodes) node.alive = true;
  cluster.run(PROMISED_MS);
  t.is(read().ofType('connected').length, 1);
});

for (const pauseMs of [300, 900]) {
  test(`a busy node that is cut off does not blame the owner, with pauses of ${pauseMs} ms`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(3, { channels: { acks: 2 }, timing: TIMINGS.lan });
    cluster.run(1_000);
    const [busy, others] = [cluster.nodes[0]!, cluster.nodes.slice(1)];
    for (const other of others) {
      cluster.vanish(other);
      cluster.breakLink(busy, other);
    }
    const reason = () => busy.core.channels.health.whyCannotReach(others[0]!.core.id);
    for (let pauses = 0; pauses < 30 && reason() === null; pauses++) {
      cluster.stall([busy], pauseMs);
      cluster.run(20);
    }
    t.regex(String(reason()), /cut off/);
  });
}

test('a node that hears no other leaves the load balancer only for a minute, because it may be the last', (t) => {
  const { cluster, health, silence } = startReading(3);
  silence(2);
  t.true(health.shouldLeaveBalancer);
  cluster.run(60_000);
  t.deepEqual([health.isCutOff, health.shouldLeaveBalancer], [true, false]);
});

for (const [situation, nodes, silent, acks] of [
  ['the other node of two is silent', 2, 1, 2],
  ['both halves of a split can serve', 4, 2, 2],
  ['neither half of a split can serve', 4, 2, 3],
] as const) {
  test(`a node stays in the load balancer when ${situation}`, (t) => {
    const { health, silence } = startReading(nodes, acks);
    silence(silent);
    t.false(health.shouldLeaveBalancer);
  });
}

test('the survivor of three stays in the load balancer, sends each reader away once, and keeps those that return', (t) => {
  const { cluster, health, sink, read } = startReading(3);
  for (const node of cluster.nodes.slice(1)) cluster.kill(node);
  cluster.run(PROMISED_MS);
  t.deepEqual([errorsOf(sink), sink.closed?.code], [['copies'], CLOSE.draining]);
  const returned = read();
  cluster.run(3 * PROMISED_MS);
  t.deepEqual([errorsOf(returned), returned.closed], [['copies'], undefined]);
  t.false(health.shouldLeaveBalancer);
});

test('with `acks` 1 an isolated node keeps its lease, but its readers learn that the owner is silent', (t) => {
  const { sink, silence } = startReading(3, 1);
  silence(2);
  t.deepEqual(errorsOf(sink), ['unavailable']);
});

test('a reader is left alone when its channel gets a new owner, and when all nodes stall together', (t) => {
  const { cluster, sink, silence } = startReading(3);
  cluster.now += 20_000;
  cluster.run(PROMISED_MS);
  silence(1);
  t.deepEqual([errorsOf(sink), sink.closed], [[], undefined]);
});
