/** Nodes that have lost their disks come back under new identities, and the old ones stay failed members for a while. */
import test from 'ava';
import { startCluster, startNode, until } from '../running.js';

test('a retry is answered at once although two former identities are failed members', async (t) => {
  const [first, ...others] = await startCluster(t, 3);
  const channels = Array.from({ length: 9 }, (_, i) => `room:${i}`);
  const setAll = () => Promise.all(channels.map((name) => first!.publish(name, 1, { id: 'once', key: 'topic' })));
  await setAll();
  for (const [i, node] of others.entries()) {
    await node.close({ drain: false });
    await startNode(t, { port: Number(new URL(node.url).port), seeds: [first!.url] });
    await until(() => first!.core.channels.copies.failedMembers.length === i + 1, 'the old identity to fail');
  }
  await t.notThrowsAsync(setAll());
  for (const name of channels) t.is((await first!.history(name)).messages.length, 1);
});
