/** Nodes that have lost their disks come back under new identities, and the old ones stay failed members for a while. */
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { startNode, until, untilSettled } from '../../running.js';

test('a retry is answered at once although two former identities are failed members', async (t) => {
  const first = await startNode(t);
  const join = (port: number) => startNode(t, { port, seeds: [first.url] });
  const others = [await join(await freePort()), await join(await freePort())];
  await untilSettled([first, ...others]);
  const channels = Array.from({ length: 9 }, (_, i) => `room:${i}`);
  const setAll = () => Promise.all(channels.map((name) => first.publish(name, 1, { id: 'once', key: 'topic' })));
  await setAll();
  // both fail before either is replaced, because a newcomer would forget the member that it has outlived
  await Promise.all(others.map((node) => node.close({ drain: false })));
  await Promise.all(others.map((node) => join(Number(new URL(node.url).port))));
  await until(() => first.core.channels.copies.failedMembers.length === 2, 'the old identities to fail');
  await t.notThrowsAsync(setAll());
  for (const name of channels) t.is((await first.history(name)).messages.length, 1);
});
