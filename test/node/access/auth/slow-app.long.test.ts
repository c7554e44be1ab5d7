/** An app that is slow to answer `authenticate`, `authorize` or `onPublish` fails no publish, and sees each message once. */
import { setImmediate as nextTurn, setTimeout as pause } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import { TIMEOUTS } from '../../../../lib/base/timeouts.js';
import { connect } from '../../../../lib/client/index.js';
import { type CreateNodeOptions, createNode, type Node } from '../../../../lib/index.js';
import { post, TestSocket, until } from '../../running.js';

/** Longer than a client waits for a silent node while it publishes. */
const SLOW_MS = TIMEOUTS.suspectMs + TIMEOUTS.suspectGraceMs + 1_000;

async function startApp(t: ExecutionContext, options: CreateNodeOptions): Promise<Node> {
  const node = await createNode({
    port: 0,
    usersMay: ['read:*', 'publish:*'],
    authenticate: () => ({ user: 'ann' }),
    apiKey: 'k'.repeat(32),
    ...options,
  });
  t.teardown(() => node.close({ drain: false }));
  return node;
}

/** A hook that answers when the test lets it. `calls` has the data of each call, and the function that ends it. */
function heldHook() {
  const calls: { data: unknown; pass: () => void }[] = [];
  const onPublish = (_who: unknown, _channel: string, data: unknown) =>
    new Promise<void>((pass) => calls.push({ data, pass }));
  return { calls, onPublish };
}

const stored = async (node: Node, channel: string) =>
  (await node.history(channel, { limit: 1_000 })).messages.map(({ data }) => data);
const numbers = (length: number) => Array.from({ length }, (_, n) => n);

for (const transport of ['websocket', 'sse', 'poll'] as const) {
  for (const [what, hookMs, authorizeMs, count, channels] of [
    ['a slow hook', SLOW_MS, 0, 20, 20],
    ['a slow `authorize` and a hook', 10, SLOW_MS, 40, 4],
    ['a burst to one channel', 80, 0, 80, 1],
    ['a burst to many channels', 700, 0, 300, 300],
  ] as const) {
    test(`over ${transport}, with ${what}, each message is seen once and stored in order`, async (t) => {
      const seen: number[] = [];
      const node = await startApp(t, {
        authorize: () => pause(authorizeMs, true),
        onPublish: (_who, _channel, n) => pause(hookMs, void seen.push(n)),
      });
      const client = connect(node.url, { transports: [transport] });
      t.teardown(() => client.close());
      await client.ready();
      const publishes: Promise<unknown>[] = [];
      for (const n of numbers(count)) {
        // in four frames
        if (n % (count / 4) === 0) await nextTurn();
        publishes.push(client.publish(`c${n % channels}`, n));
      }
      await Promise.all(publishes);
      for (const c of numbers(channels)) {
        const isOfChannel = (n: number) => n % channels === c;
        t.deepEqual(seen.filter(isOfChannel), numbers(count).filter(isOfChannel));
        t.deepEqual(await stored(node, `c${c}`), numbers(count).filter(isOfChannel));
      }
    });
  }
}

test('while the hook is asked, pings are answered and other channels are asked about, but frames take effect in order', async (t) => {
  const { calls, onPublish } = heldHook();
  const node = await startApp(t, { onPublish });
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  for (const [ref, channel] of ['a', 'a', 'b'].entries())
    socket.send({ type: 'publish', ref, messages: [{ channel, data: ref }] });
  socket.send({ type: 'ping' });
  await socket.waitFor('pong');
  await until(() => calls.length === 2);
  t.deepEqual(
    calls.map(({ data }) => data),
    [0, 2],
  );
  for (const { pass } of calls.toReversed()) pass();
  await until(() => calls.length === 3);
  calls[2]!.pass();
  await socket.waitFor('published', 3);
  t.deepEqual(
    socket.of('published').map(({ ref }) => ref),
    [0, 1, 2],
  );
});

test('a flood of messages waits in the socket while the app gets a limited number of questions', async (t) => {
  let [open, mostOpen, isHeld] = [0, 0, true];
  const node = await startApp(t, {
    userMessageRate: 0,
    userByteRate: 0,
    async onPublish() {
      mostOpen = Math.max(mostOpen, ++open);
      await until(() => !isHeld);
      open--;
    },
  });
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  const data = 'x'.repeat(60_000);
  for (const ref of numbers(400))
    socket.send({
      type: 'publish',
      ref,
      messages: numbers(4).map((n) => ({ channel: `c${ref}.${n}`, data: n === 0 ? data : n })),
    });
  await until(() => open === LIMITS.appCallsPerClient);
  t.true(socket.ws.bufferedAmount > 0);
  isHeld = false;
  await socket.waitFor('published', 400);
  t.is(mostOpen, LIMITS.appCallsPerClient);
});

test('the message of a client that closes its connection without waiting is stored', async (t) => {
  const { calls, onPublish } = heldHook();
  const node = await startApp(t, { onPublish });
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  socket.send({ type: 'publish', ref: 1, messages: [{ channel: 'room', data: 'bye' }] });
  socket.ws.close();
  await until(() => calls.length === 1 && node.stats.webSockets === 0);
  calls[0]!.pass();
  await until(() => node.core.sessions.admitted.size === 0);
  t.deepEqual(await stored(node, 'room'), ['bye']);
});

test('the hook does not see the messages of a request that has overtaken an earlier one', async (t) => {
  const seen: unknown[] = [];
  const node = await startApp(t, { onPublish: (_who, _channel, data) => void seen.push(data) });
  const send = async (...seqs: number[]) => {
    const messages = seqs.map((seq) => ({ channel: 'room', publisher: 'publisher', seq, data: seq }));
    await post(node, '/v1/publish', { messages });
  };
  for (const seqs of [[3, 4], [1, 2], [5], [3, 4], [5]]) await send(...seqs);
  t.deepEqual(seen, [1, 2, 3, 4, 5]);
  t.deepEqual(await stored(node, 'room'), seen);
});

test('nor does it see one that skips a number in a socket', async (t) => {
  const seen: unknown[] = [];
  const node = await startApp(t, { onPublish: (_who, _channel, data) => void seen.push(data) });
  const socket = await new TestSocket(t, `${node.url}/v1/ws`).opened();
  for (const [ref, seq] of [1, 3, 2, 3].entries()) {
    socket.send({ type: 'publish', ref, messages: [{ channel: 'room', publisher: 'publisher', seq, data: seq }] });
    await socket.waitFor('published', ref + 1);
  }
  t.deepEqual(seen, [1, 2, 3]);
});

test('a numbered message that is sent again is not shown to the hook again, unless it has changed', async (t) => {
  const seen: unknown[] = [];
  const node = await startApp(t, { onPublish: (_who, _channel, data) => ({ data: `${data} ${seen.push(data)}` }) });
  const send = (seq: number, data: string) =>
    post(node, '/v1/publish', { channel: 'room', publisher: 'publisher', seq, data });
  for (const data of ['a', 'a', 'other']) await send(1, data);
  t.deepEqual(seen, ['a', 'other']);
  t.deepEqual(await stored(node, 'room'), ['a 1']);
});

test('a message that was not stored at first is stored as the hook has changed it then', async (t) => {
  let calls = 0;
  const node = await startApp(t, { onPublish: (_who, _channel, data) => ({ data: `${data} ${++calls}` }) });
  const claim = { channel: 'room', publisher: 'publisher', seq: 1, key: 'seat', ifAbsent: true, data: 'ann' };
  await node.publish('room', 'bob', { key: 'seat' });
  t.is((await post(node, '/v1/publish', claim)).status, 409);
  await node.publish('room', null, { key: 'seat' });
  t.is((await post(node, '/v1/publish', claim)).status, 200);
  t.deepEqual(await node.channelState('room'), new Map([['seat', 'ann 1']]));
  t.is(calls, 1);
});

test('the hook does not see the message that follows one which it could not check', async (t) => {
  const seen: unknown[] = [];
  const node = await startApp(t, {
    onPublish(_who, _channel, data) {
      if (seen.push(data) === 1) throw Object.assign(new Error('busy'), { retry: true });
    },
  });
  node.on('warning', () => undefined);
  for (const seq of [1, 2, 1, 2])
    await post(node, '/v1/publish', { channel: 'room', publisher: 'publisher', seq, data: seq });
  t.deepEqual(seen, [1, 1, 2]);
  t.deepEqual(await stored(node, 'room'), [1, 2]);
});

for (const hook of ['authenticate', 'authorize', 'onPublish'])
  test(`the log says that ${hook} does not answer`, async (t) => {
    const node = await startApp(t, {
      usersMay: hook === 'authorize' ? [] : ['publish:*'],
      [hook]: () => new Promise(() => undefined),
    });
    const warnings: string[] = [];
    node.on('warning', (text) => warnings.push(text));
    await fetch(`${node.url}/v1/publish`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: '{"channel":"room","data":1}',
    });
    t.regex(warnings.join(), new RegExp(`${hook}.* failed, .*did not answer`));
  });
