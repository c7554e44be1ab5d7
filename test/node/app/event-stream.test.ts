/** `toEventStream`, and the option `signal`. This file mocks a timer, so it runs in a worker of its own. */
import { getEventListeners, once } from 'node:events';
import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { mock } from 'node:test';
import { serve } from '@hono/node-server';
import test, { type ExecutionContext } from 'ava';
import { Hono } from 'hono';
import { TIMEOUTS } from '../../../lib/base/timeouts.js';
import { type Node, toEventStream } from '../../../lib/index.js';
import { call, startNode, TestStream, until } from '../running.js';
import { comeAndGo } from './passing-readers.js';

type Options = Parameters<typeof toEventStream>[3];

const sessionsOf = (node: Node): number => node.core.cluster().nodes[0]!.connections;

async function serveRoute(t: ExecutionContext, node: Node, options?: Options): Promise<string> {
  const app = new Hono().get('/:channel', (c) => toEventStream(node, c.req.param('channel'), c.req.raw, options));
  const server = serve({ fetch: app.fetch, port: 0, hostname: '127.0.0.1', overrideGlobalObjects: false }) as Server;
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function subscribed(t: ExecutionContext, url: string, lastEventId?: string): Promise<TestStream> {
  const stream = await TestStream.open(t, url, lastEventId ? { 'last-event-id': lastEventId } : {});
  await until(() => stream.events.length > 0, 'the first event');
  return stream;
}

/** Reads the body itself, so that no socket buffers it. The function resolves with all text up to the wanted one, or the end. */
function readerOf(node: Node): (wanted: string) => Promise<string> {
  const reader = toEventStream(node, 'a', new Request('http://127.0.0.1/')).body!.getReader();
  return async (wanted) => {
    for (let text = ''; ;) {
      const { done, value } = await reader.read();
      const chunk = done ? '' : Buffer.from(value).toString();
      text += chunk;
      if (done || chunk.includes(wanted)) return text;
    }
  };
}

test.serial('both routes resume from the parameter that a polyfill sends for Last-Event-ID', async (t) => {
  const node = await startNode(t);
  const { position } = await node.publish('a', 1);
  await node.publish('a', 2);
  for (const url of [`${await serveRoute(t, node)}/a?`, `${node.url}/v1/subscribe?channel=a&after=start&`]) {
    const resumed = `${url}lastEventId=${encodeURIComponent(position)}`;
    const stream = await TestStream.open(t, resumed, { accept: 'text/event-stream' });
    await until(() => stream.messages.length > 0);
    t.is(stream.messages[0]!.data.data, 2);
  }
});

test.serial("sends the same events as halod's own route, and no text can forge one", async (t) => {
  const node = await startNode(t);
  const stream = await subscribed(t, `${await serveRoute(t, node)}/a`);
  const own = await TestStream.open(t, `${node.url}/v1/subscribe?channel=a`, { accept: 'text/event-stream' });
  await until(() => own.events.some(({ event }) => event === 'subscribed'));
  const forged = 'ü\n\nevent: gap\r\nid: 1\rdata: {}\n\n';
  const { id } = await node.publish('a', forged);
  await node.publish('a', new Uint8Array([10, 10]));
  const body = '{"channel":"a","data":[\r\n\r\n1\n\n]}';
  await call(node, '/v1/publish', { method: 'POST', body, headers: { 'content-type': 'application/json' } });
  await node.publish('a', 'edited', { replaces: id });
  await node.deleteMessage('a', id);
  await node.publish('a', null, { end: true });
  await until(() => stream.messages.length === 6 && own.messages.length === 6);

  t.deepEqual(stream.events.slice(1), own.messages);
  t.deepEqual(stream.messages.map(({ data }) => data.data).slice(0, 3), [forged, 'Cgo=', [1]]);
  t.notRegex(stream.blocks.join(), /\r/);
});

test.serial('a reader that has got no message resumes where it began, whatever the options say', async (t) => {
  const node = await startNode(t);
  for (const [n, options] of [{}, { last: 1 }, { after: 'start' }].entries()) {
    const url = `${await serveRoute(t, node, options)}/${n}`;
    const [first] = (await subscribed(t, url)).events;
    for (const data of [1, 2]) await node.publish(`${n}`, data);
    const resumed = await subscribed(t, url, first!.id);
    await until(() => resumed.messages.length === 2);
    t.like(resumed.events, [{ event: 'subscribed', id: first!.id }, { data: { data: 1 } }, { data: { data: 2 } }]);
  }
});

test.serial('a gap is an event, whose id continues behind it', async (t) => {
  const node = await startNode(t, { history: 1 });
  const url = `${await serveRoute(t, node)}/a`;
  const { position } = await node.publish('a', 1);
  for (const data of [2, 3]) await node.publish('a', data);
  const stream = await subscribed(t, url, position);
  await until(() => stream.messages.length === 1);
  t.like(stream.events, [{ event: 'subscribed' }, { event: 'gap' }, { data: { data: 3 } }]);
  const resumed = await subscribed(t, url, stream.events[1]!.id);
  await until(() => resumed.messages.length === 1);
  t.like(resumed.events, [{ event: 'subscribed' }, { data: { data: 3 } }]);
});

test.serial('an invalid id or channel gets 400 with the cause', async (t) => {
  const url = await serveRoute(t, await startNode(t));
  const headers = { 'last-event-id': '17' };
  t.like(await call({ url }, '/a', { headers }), { status: 400, body: { error: { code: 'bad-position' } } });
  t.like(await call({ url }, '/a%0Ab'), { status: 400, body: { error: { code: 'bad-channel' } } });
});

test.serial('a stream ends with its node, and later ones get 200, so that an EventSource tries again', async (t) => {
  for (const drain of [true, false]) {
    const node = await startNode(t);
    const url = `${await serveRoute(t, node)}/a`;
    const before = await subscribed(t, url);
    await node.close({ drain });
    const after = await subscribed(t, url);
    await until(() => before.ended && after.ended);
    t.is(after.response.status, 200);
    t.like(after.events, [{ event: 'refused', id: '', data: { error: { code: 'draining' } } }]);
  }
});

test.serial("a slow reader's messages wait in the history", async (t) => {
  const node = await startNode(t, { historyBytes: 16 << 20 });
  const readUpTo = readerOf(node);
  await readUpTo('subscribed');
  const numbers = Array.from({ length: 200 }, (_, n) => n);
  for (const n of numbers) await node.publish('a', [n, 'x'.repeat(50_000)]);
  t.is(sessionsOf(node), 0);
  const text = await readUpTo('"data":[199,');
  t.deepEqual(
    Array.from(text.matchAll(/"data":\[(\d+)/g), ([, n]) => Number(n)),
    numbers,
  );
  t.notRegex(text, /^event:/m);
});

test.serial('a quiet stream sends heartbeats, and ends if even those are not read', async (t) => {
  const node = await startNode(t);
  const timers = mock.method(globalThis, 'setInterval');
  t.teardown(() => timers.mock.restore());
  const readUpTo = readerOf(node);
  await readUpTo('subscribed');
  const beat = timers.mock.calls.find((each) => each.arguments[1] === TIMEOUTS.clientPingMs)!
    .arguments[0] as () => void;
  for (let n = 0; n < 3; n++) {
    const reading = readUpTo(':');
    await node.history('a');
    beat();
    t.is(await reading, ':\n\n');
  }
  t.is(sessionsOf(node), 1);
  beat();
  beat();
  t.is(sessionsOf(node), 0);
});

test.serial('no subscription is left after 1,000 readers have come and gone', async (t) => {
  const node = await startNode(t);
  const stop = new AbortController();
  const url = `${await serveRoute(t, node)}/a`;
  await comeAndGo(url, (count) => until(() => sessionsOf(node) === count, `${count} subscriptions`));
  await fetch(url, { method: 'HEAD' });
  const stopped = await subscribed(t, `${await serveRoute(t, node, { signal: stop.signal })}/a`);
  stop.abort();
  await until(() => stopped.ended && sessionsOf(node) === 0, 'all subscriptions to end');
  t.deepEqual(getEventListeners(stop.signal, 'abort'), []);
});

for (const [kind, target] of [
  ['channel', 'a'],
  ['pattern', { match: '*' }],
] as const)
  test.serial(`a signal ends a loop over a ${kind} without an error, whenever it aborts`, async (t) => {
    const node = await startNode(t);
    for (const data of [1, 2, 3]) await node.publish('a', data);
    const read = async (signal: AbortSignal, onMessage: (data: unknown) => void): Promise<unknown[]> => {
      const seen = [];
      for await (const { data } of node.subscribe(target as string, { after: 'start', signal })) {
        seen.push(data);
        onMessage(data);
      }
      return seen;
    };
    const [busy, waiting, unused] = [new AbortController(), new AbortController(), new AbortController()];
    t.deepEqual(await read(AbortSignal.abort(), () => {}), []);
    t.deepEqual(await read(busy.signal, () => busy.abort()), [1]);
    t.deepEqual(await read(waiting.signal, (data) => data === 3 && setImmediate(() => waiting.abort())), [1, 2, 3]);
    node.subscribe(target as string, { signal: unused.signal }).close();
    t.deepEqual(getEventListeners(unused.signal, 'abort'), []);
    t.is(sessionsOf(node), 0);
  });
