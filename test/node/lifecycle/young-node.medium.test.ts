/** A node's monotonic clock begins with its process, so times before its start are negative. */
import test from 'ava';
import { start } from '../../cli/running.js';
import { post } from '../running.js';

test("a publisher's first message is stored although it was first tried before the node's process began", async (t) => {
  // in the process of the tests, the clock may have run for longer than a retry is valid
  const triedAt = performance.now() - 5_000;
  const node = start(['start', '--port', '0', '--json']);
  t.teardown(async () => {
    node.kill('SIGKILL');
    await node.ended;
  });
  const { url } = JSON.parse(await node.line((line) => line.includes('"event":"ready"')));
  const ageMs = Math.ceil(performance.now() - triedAt);
  const message = { channel: 'room', data: 1, publisher: 'publisher-1', seq: 1, ageMs };
  t.is((await post({ url }, '/v1/publish', message)).status, 200);
});
