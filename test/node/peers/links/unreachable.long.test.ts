/** Two members that reach their seed, but not each other. */
import test from 'ava';
import { freePort } from '../../../../bench/harness/servers.js';
import { connect } from '../../../../lib/client/index.js';
import { whenServing } from '../../../../lib/node/process/events.js';
import { startNode, until } from '../../running.js';
import { startWithoutWaiting } from '../../starting.js';

test('both nodes warn with the URLs, and a reader that gets nothing receives an error and is then disconnected', async (t) => {
  const seed = await startNode(t);
  const start = async () => {
    const [port, advertise] = [await freePort(), `http://127.0.0.1:${await freePort()}`];
    const started = startWithoutWaiting(t, { port, advertise, seeds: [seed.url], relay: true, anonymous: true });
    await whenServing(started.node);
    return { ...started, address: `http://127.0.0.1:${port}` };
  };
  const [b, c] = [await start(), await start()];
  for (const { warnings } of [b, c])
    await until(() => warnings.some((text) => text.includes(b.node.url) && text.includes(c.node.url)), 'a warning');
  const channels = Array.from({ length: 50 }, (_, i) => `room:${i}`);
  const client = connect(b.address);
  t.teardown(() => client.close());
  const told: string[] = [];
  client.on('error', ({ message }) => told.push(`error: ${message}`));
  client.on('state', ({ state, reason }) => told.push(`${state}: ${reason}`));
  client
    .subscribe(channels.find((channel) => seed.core.locate(channel).owner.id === c.node.id)!)
    .on('message', () => {});
  await until(() => told.some((text) => /^connecting: .*cannot reach/.test(text)), 'the end of the connection');
  t.true(told.some((text) => /^error: .*cannot reach the node that owns/.test(text)));
});
