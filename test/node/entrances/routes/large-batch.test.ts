import test from 'ava';
import { post, startNode } from '../../running.js';

test('a batch for many channels takes several turns, and keeps the order of its messages and results', async (t) => {
  const node = await startNode(t);
  let longestTurn = 0;
  let inTurn = 0;
  const { core } = node;
  const [publish, flush] = [core.publish.bind(core), core.flush.bind(core)];
  core.publish = (...args) => {
    longestTurn = Math.max(longestTurn, ++inTurn);
    publish(...args);
  };
  core.flush = (now) => {
    flush(now);
    inTurn = 0;
  };
  const messages = Array.from({ length: 1_000 }, (_, i) => ({ channel: `room:${i % 250}`, id: `m${i}`, data: i }));
  const { body } = await post(node, '/v1/publish', { messages });
  t.deepEqual(
    body.results.map(({ id }: { id: string }) => id),
    messages.map(({ id }) => id),
  );
  t.true(longestTurn <= 200, `${longestTurn} messages in one turn`);
  t.deepEqual(
    (await node.history('room:7')).messages.map(({ data }) => data),
    [7, 257, 507, 757],
  );
});
