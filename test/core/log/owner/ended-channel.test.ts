/** Publishers and readers of a channel that has ended. */
import test from 'ava';
import { CHANNELS_DEFAULTS } from '../../../../lib/core/log/options.js';
import type { AppendResult } from '../../../../lib/wire/entry/entry.js';
import { TestCluster } from '../../cluster.js';

test('after the end, every numbered message is refused with `ended`, not because an earlier one is missing', (t) => {
  const cluster = new TestCluster();
  cluster.startAll(3);
  cluster.publish(cluster.nodes[0]!, 'job', null, 'end', 'end');
  cluster.run(100);
  const codes: string[] = [];
  const done = (result: AppendResult) => void codes.push(result.ok ? 'stored' : result.code);
  for (const { core, index } of cluster.nodes) {
    const message = { channel: 'job', user: '', explicitId: '', publisher: `publisher${index}`, data: '1' };
    for (let seq = 1; seq <= 3; seq++) core.publish({ ...message, seq, firstTriedAt: cluster.now, done }, cluster.now);
  }
  cluster.run(20);
  t.deepEqual(codes, Array(9).fill('ended'));
});

for (const messages of [1, 1_000]) {
  test(`with a history of ${messages}, the last message is the last one that an app can show`, (t) => {
    const cluster = new TestCluster();
    cluster.startAll(1, { channels: { history: { ...CHANNELS_DEFAULTS.history, messages } } });
    const node = cluster.nodes[0]!;
    const lastAfter = (kind: 'end' | 'failure', data: unknown): unknown[] => {
      const channel = `${kind} ${data}`;
      for (const value of ['old', 'new']) cluster.publish(node, channel, value);
      cluster.publish(node, channel, data, 'end', kind);
      cluster.run(100);
      const { sink, session } = cluster.connect(node, '');
      session.onMessage({ type: 'subscribe', channel, after: 'last-1' }, cluster.now);
      return sink.entries.map((entry) => entry.data);
    };
    t.deepEqual(lastAfter('end', null), ['new', null]);
    t.deepEqual(lastAfter('failure', 'crashed'), ['new', 'crashed']);
    t.deepEqual(lastAfter('end', 'final'), ['final']);
  });
}
