/** The option for the number of channels that one client reads. */
import test from 'ava';
import { connect } from '../../../../lib/client/index.js';
import { post, startNode, TestSocket, until } from '../../running.js';

const CHANNELS = Array.from({ length: 300 }, (_, i) => `room:${i}`);

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  test(`over ${transport}, a client reads as many channels as it and its node allow`, async (t) => {
    const node = await startNode(t, { clientChannels: CHANNELS.length });
    const client = connect(node.url, { user: 'ann', clientChannels: CHANNELS.length, transports: [transport] });
    t.teardown(() => client.close());
    const got = new Set<unknown>();
    for (const channel of CHANNELS)
      client.subscribe(channel, { after: 'start' }).on('message', ({ data }) => got.add(data));
    const oneMore = client.subscribe('one more');
    await t.throwsAsync(oneMore[Symbol.asyncIterator]().next(), { code: 'too-many' });
    t.true(oneMore.closed);
    await Promise.all(CHANNELS.map((channel) => node.publish(channel, channel)));
    await until(() => got.size === CHANNELS.length);
  });
}

test('a node refuses more channels than its option allows', async (t) => {
  const node = await startNode(t, { clientChannels: 2 });
  const socket = new TestSocket(t, `${node.url}/v1/ws?channel=a&channel=b&channel=c`);
  t.like(await socket.waitFor('error'), { channel: 'c', error: { code: 'too-many' } });
  const polled = await post(node, '/v1/poll', { channels: CHANNELS.map((channel) => ({ channel })), waitMs: 0 });
  t.regex(polled.body.error.message, /at most 2/);
});
