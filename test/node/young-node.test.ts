/** A node's monotonic clock begins with its process, so times before its start are negative. */
import test from 'ava';
import { post, startNode } from './running.js';

test("a publisher's first message is stored although it was first tried before the node's process began", async (t) => {
  const ageMs = Math.ceil(performance.now()) + 5_000;
  const message = { channel: 'room', data: 1, publisher: 'publisher-1', seq: 1, ageMs };
  t.is((await post(await startNode(t), '/v1/publish', message)).status, 200);
});
