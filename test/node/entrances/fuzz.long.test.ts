/** Random messages and queries. Whatever a client sends, the node keeps running and serves the others. */
import test from 'ava';
import * as fc from 'fast-check';
import { Packr } from 'msgpackr';
import { readServerMsgpack } from '../../wire/client/client-msgpack.js';
import { call, post, startNode, TestSocket, until } from '../running.js';

const packr = new Packr({ useRecords: false });

/** Any JSON value, often one that has a meaning in some field. */
const value = fc.oneof(
  // positions begin with 1~ or 1!
  fc.constantFrom('room', '@u', '@', '', 'now', 'start', '1~', '1~AAAAAAAA.1', '1!x!', null, -1, 0, 1, 1e99, true),
  fc.jsonValue({ maxDepth: 3 }),
);
const message = fc.record(
  {
    type: fc.constantFrom(
      'connect',
      'subscribe',
      'unsubscribe',
      'publish',
      'history',
      'presence',
      'state',
      'refresh',
      'ping',
      'x',
    ),
    ref: value,
    channel: value,
    after: value,
    limit: value,
    user: value,
    token: value,
    relay: value,
    state: value,
    presence: fc.oneof(value, fc.record({ state: value, known: value, ageMs: value }, { requiredKeys: [] })),
    messages: fc.oneof(
      value,
      fc.array(
        fc.record(
          { channel: value, data: value, id: value, publisher: value, seq: value, ageMs: value },
          { requiredKeys: [] },
        ),
        { maxLength: 4 },
      ),
    ),
  },
  { requiredKeys: ['type'] },
);

for (const subprotocol of ['halod.v1.json', 'halod.v1.msgpack']) {
  test(`no sequence of messages in ${subprotocol} affects other clients`, async (t) => {
    const seed = Date.now() % 1e9;
    t.log(`seed ${seed}`);
    const isJson = subprotocol === 'halod.v1.json';
    const node = await startNode(t);
    const decode = (data: Buffer) => (isJson ? JSON.parse(data.toString()) : readServerMsgpack(data));
    const other = await new TestSocket(t, `${node.url}/v1/ws?user=other`).opened();
    await other.waitFor('subscribed');
    for (const messages of await fc.sample(fc.array(message, { minLength: 1, maxLength: 30 }), { seed, numRuns: 60 })) {
      const client = await new TestSocket(t, `${node.url}/v1/ws`, [subprotocol], { decode }).opened();
      for (const each of messages) client.ws.send(isJson ? JSON.stringify(each) : packr.pack(each));
      // the answer to a ping shows that the node has handled all messages before it
      const ping = { type: 'ping' };
      client.ws.send(isJson ? JSON.stringify(ping) : packr.pack(ping));
      await until(() => client.of('pong').length > 0 || client.closed !== undefined);
      client.ws.terminate();
    }
    await post(node, '/v1/publish', { channel: '@other', data: 'still here' });
    await other.waitFor('message');
    t.is(other.closed, undefined);
    await until(() => node.stats.webSockets === 1);
  });
}

test('any query is answered, and never with an internal error', async (t) => {
  const seed = Date.now() % 1e9;
  t.log(`seed ${seed}`);
  const node = await startNode(t);
  const paths = ['/v1/poll', '/v1/history/a', '/v1/presence/a', '/v1/locate/a', '/v1/publish', '/v1/cluster'];
  const query = fc.dictionary(
    fc.constantFrom('channel', 'user', 'after', 'limit', 'wait', 'relay', 'token'),
    fc.oneof(fc.string({ unit: 'binary' }), fc.constantFrom('now', 'start', '0', '1~')),
  );
  for (const [path, fields] of await fc.sample(fc.tuple(fc.constantFrom(...paths), query), { seed, numRuns: 150 })) {
    const { status, body } = await call(node, `${path}?${new URLSearchParams({ ...fields, wait: '0' })}`);
    // 504 only says that the answer took too long
    t.true(status < 500 || status === 504, `${path} ${JSON.stringify(fields)} ${status} ${JSON.stringify(body)}`);
  }
});
