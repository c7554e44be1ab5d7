/** An id that retention has freed is used again, while a journal or another node still remembers its first message. */
import test from 'ava';
import { TestCluster, type TestNode } from './cluster.js';

const ID_TTL_MS = 2_000;
const LIMITS = {
  age: { messages: 100, bytes: 1 << 20, ageMs: 5_000 },
  count: { messages: 1, bytes: 1 << 20, ageMs: 3_600_000 },
};

function listed(cluster: TestCluster, node: TestNode): unknown[] {
  let data: unknown[] | undefined;
  const answer: Parameters<typeof node.core.history>[3] = (result) => {
    if (result.ok) data = result.value.entries.map((entry) => JSON.parse(entry.data as string));
  };
  node.core.history('room', '', 100, answer, cluster.now);
  cluster.runUntil(() => data !== undefined, 5_000);
  return data!;
}

for (const [limit, history] of Object.entries(LIMITS)) {
  test(`a message whose id was freed by ${limit} is still there after a restart`, (t) => {
    const cluster = new TestCluster();
    const records: Uint8Array[] = [];
    cluster.onWriting = (index, record) => void (index === 0 && records.push(Uint8Array.from(record)));
    const channels = { history, idTtlMs: ID_TTL_MS };
    cluster.startAll(1, { channels });
    const first = cluster.nodes[0]!;
    cluster.publish(first, 'room', 'first', 'id');
    cluster.publish(first, 'room', 'other');
    cluster.run(12_000);
    cluster.publish(first, 'room', 'second', 'id');
    cluster.run(100);
    t.deepEqual(listed(cluster, first), ['second']);
    cluster.kill(first);
    t.deepEqual(listed(cluster, cluster.start({ channels, records })), ['second']);
  });
}
