/** The histograms of publish and delivery latency. */
import test from 'ava';
import type { Node } from '../../../lib/node/node.js';
import { LatencyHistogram } from '../../../lib/node/process/latency-histogram.js';
import { call, post, startCluster, TestSocket, until } from '../running.js';

test('buckets are cumulative and include their bound, and a negative duration counts as 0', (t) => {
  const histogram = new LatencyHistogram();
  for (const ms of [-7, 5, 60_000]) histogram.add(ms);
  histogram.add(6, 10);
  const lines = histogram.render('x', 'help').split('\n');
  const buckets = Object.entries({ '0.0005': 1, '0.005': 2, '0.01': 12, '10': 12, '+Inf': 13 });
  for (const line of [...buckets.map(([le, count]) => `x_bucket{le="${le}"} ${count}`), 'x_sum 60.065', 'x_count 13'])
    t.true(lines.includes(line), line);
});

test('a publish counts once, at the node where it came in, and so does each live delivery', async (t) => {
  const [a, b] = (await startCluster(t, 2)) as [Node, Node];
  const socket = new TestSocket(t, `${b.url}/v1/ws?relay=1&channel=room`);
  await socket.waitFor('subscribed');
  for (let i = 0; i < 17; i++) await a.publish('room', i);
  await post(a, '/v1/publish', { channel: 'room', data: 1 });
  socket.send({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: 1 }] });
  await socket.waitFor('published');
  await until(() => b.stats.deliveryLatency.render('x', '').includes('x_count 19\n'), 'all deliveries to be counted');
  const countsAt = async (node: Node): Promise<string[]> =>
    (await call(node, '/metrics')).body.match(/^halod_\w+_count .*/gm);
  t.deepEqual(await countsAt(a), [
    'halod_publish_duration_seconds_count 18',
    'halod_delivery_duration_seconds_count 0',
  ]);
  t.deepEqual(await countsAt(b), [
    'halod_publish_duration_seconds_count 1',
    'halod_delivery_duration_seconds_count 19',
  ]);
});
