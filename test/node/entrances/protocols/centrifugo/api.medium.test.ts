/** Centrifugo's server API on real nodes, with halod's own clients as readers. */
import test from 'ava';
import { post as headOfPost, PipelinedHttp } from '../../../../../bench/peers/wires/pipelined-http.js';
import { CLOSE } from '../../../../../lib/base/errors.js';
import type { Node } from '../../../../../lib/node/node.js';
import { call, post, startCluster, startNode, TestSocket, until } from '../../../running.js';

const ON = { centrifugo: true };

async function api(node: Node, method: string, body: unknown) {
  return (await post(node, `/api/${method}`, body)).body;
}

async function dataOf(node: Node, channel: string): Promise<unknown[]> {
  return (await node.history(channel, { limit: 1_000 })).messages.map(({ data }) => data);
}

async function reader(t: Parameters<typeof startNode>[0], node: Node, user: string, channel: string) {
  const socket = await new TestSocket(t, `${node.url}/v1/ws?relay=1`).opened();
  socket.send([
    { type: 'connect', user, relay: true },
    { type: 'subscribe', channel },
  ]);
  await socket.waitFor('subscribed', 2);
  return socket;
}

test.serial('data is stored as it was written, or as bytes, in each form of the API', async (t) => {
  const node = await startNode(t, ON);
  const params = '{"channel":"a","data":{"id":12345678901234567890}}';
  await api(node, 'publish', params);
  await api(node, 'batch', `{"commands":[{"publish":${params}}]}`);
  await post(node, '/api', `{"method":"publish","params":${params}}`);
  const text = await (
    await fetch(`${node.url}/api/history`, { method: 'POST', body: Buffer.from('{"channel":"a","limit":9}') })
  ).text();
  t.is(text.split('"data":{"id":12345678901234567890}').length - 1, 3);
  await api(node, 'publish', { channel: 'b', b64data: '/wA=' });
  t.deepEqual([...((await dataOf(node, 'b'))[0] as Uint8Array)], [255, 0]);
});

test.serial(
  'an idempotency key of any length makes one message, with one offset, whichever node gets it',
  async (t) => {
    const nodes = await startCluster(t, 3, ON);
    for (const key of ['order-1', 'ü\n'.repeat(500)]) {
      const request = { channel: 'a', data: key.length, idempotency_key: key };
      const answers = await Promise.all(nodes.map((node) => api(node, 'publish', request)));
      t.true(answers[0].result.offset > 0);
      for (const answer of answers) t.deepEqual(answer, answers[0]);
    }
    t.deepEqual(await dataOf(nodes[0]!, 'a'), [7, 1_000]);
  },
);

test.serial('a batch keeps its order, and each command has its own result or error', async (t) => {
  const [node] = (await startCluster(t, 3, ON)) as [Node];
  const numbers = Array.from({ length: 50 }, (_, i) => i);
  const publishes = numbers.flatMap((data) => ['a', 'b'].map((channel) => ({ publish: { channel, data } })));
  const others = [
    { publish: { channel: 'a' } },
    { history: { channel: 'a', limit: -1 } },
    { nothing: {} },
    { rpc: {} },
  ];
  const { replies } = await api(node, 'batch', { commands: [...publishes, ...others] });
  t.true(replies.slice(0, 100).every((reply: object) => 'publish' in reply));
  t.like(replies.slice(100), [
    { error: { code: 107 } },
    { history: { publications: numbers.map((data) => ({ data })) } },
    { error: { code: 104 } },
    { error: { code: 108 } },
  ]);
  t.deepEqual(await dataOf(node, 'b'), numbers);
});

test.serial("a broadcast may name more channels than a request to halod's own API", async (t) => {
  const node = await startNode(t, ON);
  const channels = ['', ...Array.from({ length: 2_500 }, (_, i) => `room:${i}`)];
  const { responses } = (await api(node, 'broadcast', { channels, data: 1 })).result;
  t.is(responses[0].error.code, 107);
  t.is(responses.filter((response: object) => 'result' in response).length, 2_500);
  t.deepEqual(await dataOf(node, 'room:2499'), [1]);
});

test.serial('a message that skips history reaches readers, and is not stored', async (t) => {
  const node = await startNode(t, ON);
  const bob = await reader(t, node, 'bob', 'a');
  t.deepEqual(await api(node, 'publish', { channel: 'a', data: 1, skip_history: true }), { result: {} });
  await bob.waitFor('message');
  t.deepEqual(await dataOf(node, 'a'), []);
});

test.serial('a command that is not valid, or asks for what is left out, has an error and no effect', async (t) => {
  const node = await startNode(t, { ...ON, channels: { plain: { history: 0 } } });
  const message = { channel: 'a', data: 1 };
  const cases: [code: number, method: string, params: object][] = [
    [106, 'publish', { ...message, data: 'x'.repeat(70_000) }],
    [107, 'publish', { ...message, channel: 7 }],
    [107, 'publish', { ...message, skip_history: 'no' }],
    [107, 'publish', { ...message, b64data: '!' }],
    [107, 'publish', { ...message, data: JSON.parse('['.repeat(40) + ']'.repeat(40)) }],
    [107, 'broadcast', { channels: ['a', 1], data: 1 }],
    [107, 'history', { channel: 'a', limit: 1.5 }],
    [107, 'history', { channel: 'a', since: 'now' }],
    [107, 'history_remove', { channel: '#source:orders' }],
    [107, 'disconnect', {}],
    [107, 'disconnect', { user: 'bob', disconnect: { code: 1006 } }],
    [107, 'disconnect', { user: 'bob', disconnect: { code: 4000, reason: 'ü'.repeat(62) } }],
    [108, 'publish', { ...message, tags: { a: 'b' } }],
    [108, 'publish', { ...message, version: 2 }],
    [108, 'history', { channel: 'plain' }],
    [108, 'disconnect', { user: 'bob', session: 'a' }],
    [108, 'channels', { pattern: 'room:?' }],
    [108, 'map_publish', message],
    [112, 'history', { channel: 'a', limit: 1, since: { offset: 1, epoch: 'other' } }],
  ];
  for (const [code, method, params] of cases)
    t.is((await api(node, method, params)).error?.code, code, `${method} ${JSON.stringify(params).slice(0, 99)}`);
  t.deepEqual(await dataOf(node, 'a'), []);
  t.truthy((await api(node, 'publish', { ...message, tags: {}, version: 0, delta: true, b64data: null })).result);
});

test.serial(
  'a request that cannot be read has an HTTP status, and the API is absent unless it is switched on',
  async (t) => {
    const node = await startNode(t, ON);
    for (const body of ['', '{', '[]', '{}{}', '{"commands":1}', '{"commands":[1]}'])
      t.is((await post(node, '/api/batch', body)).status, 400, body);
    for (const method of ['nothing', 'constructor']) t.is((await post(node, `/api/${method}`, {})).status, 404);
    t.is((await call(node, '/api/info')).status, 405);
    t.is((await post(await startNode(t), '/api/info', {})).status, 404);
  },
);

test.serial('a batch cannot ask for an answer of any size', async (t) => {
  const node = await startNode(t, ON);
  for (let i = 0; i < 8; i++) await node.publish('a', 'x'.repeat(60_000));
  const { replies } = await api(node, 'batch', { commands: Array(200).fill({ history: { channel: 'a', limit: 8 } }) });
  t.is(replies[0].history.publications.length, 8);
  t.is(replies[199].error.code, 106);
});

test.serial("channels, presence, unsubscribe and disconnect include halod's own clients on every node", async (t) => {
  const nodes = (await startCluster(t, 3, ON)) as [Node, Node, Node];
  const bobs = [await reader(t, nodes[1], 'bob', '__proto__'), await reader(t, nodes[2], 'bob', '__proto__')];
  const channels = async () => Object.entries((await api(nodes[0], 'channels', {})).result.channels);
  t.deepEqual(await channels(), [['__proto__', { num_clients: 2 }]]);
  t.like(await api(nodes[0], 'presence', { channel: '__proto__' }), { result: { presence: { bob: { user: 'bob' } } } });

  t.deepEqual(await api(nodes[0], 'unsubscribe', { user: 'bob', channel: '__proto__' }), { result: {} });
  t.deepEqual(await channels(), []);
  for (const bob of bobs) t.is((await bob.waitFor('error')).error.code, 'forbidden');
  bobs[0]!.send({ type: 'subscribe', channel: '__proto__' });
  await bobs[0]!.waitFor('subscribed', 3);

  await api(nodes[0], 'disconnect', { user: 'bob', disconnect: { code: 4501 } });
  for (const bob of bobs) t.is((await bob.waitForClose()).code, CLOSE.forbidden);
});

test.serial('calls that are sent on one connection without waiting take effect in their order', async (t) => {
  const [node] = (await startCluster(t, 3, ON)) as [Node];
  const statuses: number[] = [];
  const endpoint = { host: '127.0.0.1', port: Number(new URL(node.url).port) };
  const http = new PipelinedHttp(endpoint, (_, status) => statuses.push(status), t.log);
  for (let call = 0; call < 50; call++) {
    const commands = [0, 1, 2].map((i) => ({ publish: { channel: 'a', data: 3 * call + i } }));
    const body = JSON.stringify({ commands });
    http.write(headOfPost('/api/batch', body) + body, [call]);
  }
  await until(() => statuses.length === 50, 'all answers');
  t.deepEqual(await dataOf(node, 'a'), [...Array(150).keys()]);
});

test.serial('escapes do not count towards the size of data', async (t) => {
  const node = await startNode(t, ON);
  const publish = (letters: number) => api(node, 'publish', `{"channel":"a","data":"${'\\u044f'.repeat(letters)}"}`);
  t.deepEqual([(await publish(32_000)).error, (await publish(33_000)).error.code], [undefined, 106]);
  t.deepEqual(await dataOf(node, 'a'), ['я'.repeat(32_000)]);
});

test.serial('a backend may send any content type, and a batch above 1 MiB', async (t) => {
  const apiKey = 'the key of this test';
  const node = await startNode(t, { ...ON, apiKey });
  const body = JSON.stringify({ commands: Array(40).fill({ publish: { channel: 'a', data: 'x'.repeat(30_000) } }) });
  const response = await fetch(`${node.url}/api/batch`, { method: 'POST', headers: { 'x-api-key': apiKey }, body });
  t.is((await response.text()).match(/"offset"/g)?.length, 40);
});
