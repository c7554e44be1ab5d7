/** Sends the same odd names and data through every way into a cluster. Each is refused there, or other nodes deliver it unchanged. */
import test, { type ExecutionContext } from 'ava';
import * as fc from 'fast-check';
import { HalodError } from '../../../../lib/base/errors.js';
import { connect, publisher } from '../../../../lib/client/index.js';
import { createNode } from '../../../../lib/index.js';
import type { Node } from '../../../../lib/node/node.js';
import type { CoreAccess } from '../../../../lib/node/process/core-queries.js';
import type { AppendResult } from '../../../../lib/wire/entry/entry.js';
import type { ServerMessage } from '../../../../lib/wire/messages.js';
import { clientMsgpack, readServerMsgpack } from '../../../wire/client/client-msgpack.js';
import { call, post, startCluster, startNode, TestSocket, TestStream, until, within } from '../../running.js';

interface Message {
  readonly channel: string;
  readonly id: string;
  readonly data: unknown;
}

/** Resolves with `stored`, or with the code of the refusal. */
type EntryPoint = (message: Message) => Promise<string>;

function nested(levels: number): unknown {
  return JSON.parse(`${'['.repeat(levels)}1${']'.repeat(levels)}`);
}

function outcomeOf(act: () => Promise<unknown>): Promise<string> {
  return (async () => act())().then(
    () => 'stored',
    (error: unknown) => (error instanceof HalodError ? error.code : Promise.reject(error)),
  );
}

async function socketTo(t: ExecutionContext, node: Node, format: 'json' | 'msgpack') {
  const options = format === 'msgpack' ? { decode: readServerMsgpack } : {};
  const socket = await new TestSocket(t, `${node.url}/v1/ws?relay=1&user=`, [`halod.v1.${format}`], options).opened();
  const send = (message: object): void =>
    format === 'json' ? socket.send(message) : socket.ws.send(clientMsgpack(message));
  let refs = 0;
  const ask = async (request: object): Promise<ServerMessage> => {
    const ref = ++refs;
    send({ type: '', ref, ...request });
    const answer = () => socket.received.find((each) => 'ref' in each && each.ref === ref);
    await until(() => answer() !== undefined, 'an answer');
    return answer()!;
  };
  const entryPoint: EntryPoint = async (message) => {
    const answer = await ask({ type: 'publish', messages: [message] });
    const result = answer.type === 'published' ? answer.results[0]! : answer;
    return 'error' in result ? result.error.code : 'stored';
  };
  return { socket, send, ask, entryPoint };
}

/** The entry points that take values of JavaScript. */
function programEntryPoints(t: ExecutionContext, node: Node): Record<string, EntryPoint> {
  const options = { relay: true };
  const targets = {
    node,
    websocket: connect(node.url, { ...options, transports: ['websocket'] }),
    poll: connect(node.url, { ...options, transports: ['poll'] }),
    publisher: publisher(node.url),
  };
  t.teardown(() => Promise.all([targets.websocket.close(), targets.poll.close(), targets.publisher.close()]));
  return Object.fromEntries(
    Object.entries(targets).map(([name, target]): [string, EntryPoint] => [
      name,
      ({ channel, data, id }) => outcomeOf(() => target.publish(channel, data, { id })),
    ]),
  );
}

async function allEntryPoints(t: ExecutionContext, node: Node): Promise<Record<string, EntryPoint>> {
  return {
    ...programEntryPoints(t, node),
    http: async (message) => (await post(node, '/v1/publish', message)).body.error?.code ?? 'stored',
    json: (await socketTo(t, node, 'json')).entryPoint,
    msgpack: (await socketTo(t, node, 'msgpack')).entryPoint,
  };
}

const PIECES = [
  '.',
  '..',
  '/',
  '%',
  '%2e',
  '+',
  ' ',
  '?',
  '#',
  '&',
  '"',
  '\\',
  '\ufeff',
  '\ufffd',
  '\u2028',
  '😀',
  'é',
  'e\u0301',
  '__proto__',
  'constructor',
  'toJSON',
  'x'.repeat(70),
];
const oddText = fc.array(fc.constantFrom(...PIECES), { minLength: 1, maxLength: 3 }).map((pieces) => pieces.join(''));
const oddName = fc.oneof(
  { arbitrary: oddText, weight: 8 },
  fc.constantFrom('', '@', 'a\nb', '\u0085', 'ü'.repeat(128)),
);
const oddLeaf = fc.oneof(
  oddText,
  fc.jsonValue({ maxDepth: 1 }),
  fc.constantFrom(2 ** 32, -(2 ** 53) + 1, 1e21, 0.1, '\0', '\r\n'),
);
const oddData = fc
  .oneof(
    oddLeaf,
    fc.array(fc.tuple(oddText, oddLeaf), { maxLength: 3 }).map(Object.fromEntries),
    fc.constantFrom(32, 33, 50).map(nested),
  )
  // JSON has no -0
  .map((value): unknown => JSON.parse(JSON.stringify(value)));

test('all entry points agree about a message, and another node returns it unchanged in every format', async (t) => {
  const [first, second, third] = (await startCluster(t, 3, { copies: 2, slots: 64 })) as [Node, Node, Node];
  const entryPoints = Object.entries({
    ...(await allEntryPoints(t, first)),
    other: programEntryPoints(t, second)['node']!,
  });
  const overHttp = connect(third.url, { transports: ['sse'], relay: true });
  t.teardown(() => overHttp.close());
  const { ask } = await socketTo(t, third, 'msgpack');
  const outcomes = new Set<string>();
  const property = fc.asyncProperty(oddName, oddName, oddData, async (channel, name, data) => {
    const run = runs++;
    // a name that is valid as a channel or an id stays so with this suffix, or is too long for all entry points alike
    const idOf = (entryPoint: number): string =>
      name === '' ? '' : `${name}${String(run).padStart(3, '0')}${entryPoint}`;
    const results = await Promise.all(
      entryPoints.map(([, entryPoint], i) => within(entryPoint({ channel, id: idOf(i), data }), 'a entryPoint')),
    );
    for (const result of results) outcomes.add(result);
    const isStored = results[0] === 'stored';
    for (const [i, result] of results.entries()) {
      if (!(isStored ? /^stored$/ : /^bad-/).test(result)) throw new Error(`${entryPoints[i]![0]} answers ${result}`);
    }
    if (!isStored) return;
    const limit = entryPoints.length;
    const readers = [
      third.history(channel, { limit }),
      overHttp.history(channel, { limit }),
      ask({ type: 'history', channel, limit }),
    ];
    for (const { messages } of (await Promise.all(readers)) as unknown as { messages: Message[] }[]) {
      const seen = messages.map((each) => JSON.stringify([each.channel, each.id, each.data])).sort();
      t.deepEqual(seen, entryPoints.map((_, i) => JSON.stringify([channel, idOf(i), data])).sort());
    }
  });
  let runs = 0;
  const examples: [string, string, unknown][] = [
    ['.', '..', JSON.parse('{"__proto__":{"a":1},"constructor":null,"toJSON":1}')],
    [`\ufeff${'x'.repeat(200)}`, `\ufeff${'y'.repeat(100)}`, `\ufeff${'z'.repeat(500)}`],
  ];
  await fc.assert(property, { seed: 20_261_225, numRuns: 60, examples, endOnFailure: true });
  t.deepEqual([...outcomes].sort(), ['bad-channel', 'bad-id', 'bad-request', 'stored']);
  for (const node of [first, second, third]) t.true(node.core.cluster().nodes.every(({ state }) => state === 'alive'));
});

test('half a surrogate pair is refused in every name', async (t) => {
  const node = await startNode(t);
  const { msgpack: _cannotHoldIt, ...entryPoints } = await allEntryPoints(t, node);
  for (const [name, entryPoint] of Object.entries(entryPoints)) {
    t.is(await entryPoint({ channel: 'a\ud83d', id: '1', data: 1 }), 'bad-channel', name);
    t.is(await entryPoint({ channel: 'a', id: '\ude00', data: 1 }), 'bad-id', name);
  }
  t.is(await outcomeOf(() => node.publish('a', 1, { as: '\ud83d' })), 'bad-request');
  t.is(await outcomeOf(() => node.revoke({ id: '\ud83d' })), 'bad-request');
  t.throws(() => connect(node.url, { user: '\ud83d' }), { code: 'bad-request' });
});

test('a value that JSON would lose is refused, and one with a JSON form arrives in that form', async (t) => {
  const node = await startNode(t);
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const writable: EntryPoint = ({ data }) => outcomeOf(() => node.writable(`out:${streams++}`).getWriter().write(data));
  let streams = 0;
  const inside = [
    Number.NaN,
    -1 / 0,
    1n,
    new Map([[1, 2]]),
    new URLSearchParams('a=1'),
    new FormData(),
    new Headers({ a: '1' }),
    new Set([1]),
    /a/,
    new Error('a'),
    new Date(Number.NaN),
    new Uint8Array(1),
    cycle,
    { toJSON: () => nested(33) },
  ];
  for (const [name, entryPoint] of Object.entries({ ...programEntryPoints(t, node), writable })) {
    // a writable skips `undefined`
    const missing = entryPoint === writable ? [] : [undefined];
    for (const data of [...missing, () => 1, Symbol('a'), nested(20_000), ...inside.map((value) => ({ value }))]) {
      t.is(await entryPoint({ channel: 'a', id: name, data }), 'bad-request', name);
    }
  }
  await node.publish('a', { at: new Date(0), left: undefined, url: new URL('http://a/') });
  const { messages } = await node.history('a');
  t.deepEqual(
    messages.map(({ data }) => data),
    [{ at: '1970-01-01T00:00:00.000Z', url: 'http://a/' }],
  );
});

test('a message has the data that it had when publish was called', async (t) => {
  const node = await startNode(t);
  const [counter, bytes] = [{ n: 1 }, Uint8Array.of(1)];
  const published = [node.publish('a', counter), node.publish('a', bytes)];
  counter.n = bytes[0] = 2;
  await Promise.all(published);
  const [first, second] = (await node.history('a')).messages;
  t.deepEqual([first!.data, [...(second!.data as Uint8Array)]], [{ n: 1 }, [1]]);
});

test('text that JSON.parse would change reaches readers as it was written', async (t) => {
  const [first, second] = (await startCluster(t, 2, { slots: 64 })) as [Node, Node];
  const stream = await TestStream.open(t, `${second.url}/v1/subscribe?channel=a&relay=1&after=start`);
  const { socket, send } = await socketTo(t, second, 'msgpack');
  send({ type: 'subscribe', channel: 'a', after: 'start' });
  const texts = [
    '[1234567890123456789,18446744073709551615]',
    '"\\ud83d"',
    '123456789012345678901234567890',
    '{"a":1,"a":2}',
  ];
  for (const text of texts) await post(first, '/v1/publish', `{"channel":"a","data":${text}}`);
  await until(() => stream.messages.length === texts.length && socket.of('message').length === texts.length);
  for (const text of texts)
    t.true(
      stream.blocks.some((block) => block.includes(`"data":${text},`)),
      text,
    );
  t.deepEqual(
    socket.of('message').map((message) => [message.data, (message as { json?: string }).json]),
    [
      [[1234567890123456789n, 18446744073709551615n], undefined],
      ['\ufffd', texts[1]],
      [1.2345678901234568e29, texts[2]],
      [{ a: 2 }, undefined],
    ],
  );
});

test('MessagePack keeps long integers, and refuses what JSON cannot hold', async (t) => {
  const node = await startNode(t);
  const { entryPoint, socket } = await socketTo(t, node, 'msgpack');
  t.is(await entryPoint({ channel: 'a', id: '1', data: [2n ** 63n + 1n] }), 'stored');
  t.regex(await (await fetch(`${node.url}/v1/history/a`)).text(), /"data":\[9223372036854775809\]/);
  for (const data of [[Number.NaN], { bytes: Uint8Array.of(1) }])
    t.is(await entryPoint({ channel: 'a', id: '2', data }), 'bad-request');
  const latin1 = Buffer.from(clientMsgpack({ type: 'subscribe', channel: 'Z_rich' }));
  socket.ws.send(latin1.fill(0xfc, latin1.indexOf('_'), latin1.indexOf('_') + 1));
  t.is((await socket.waitForClose()).code, 4400);
});

test('a deletion acts on the name that it was given, or on none', async (t) => {
  const node = await startNode(t);
  for (const channel of ['.', 'other']) for (const id of ['..', 'other']) await node.publish(channel, 1, { id });
  const remove = async (path: string): Promise<number> => (await call(node, path, { method: 'DELETE' })).status;
  for (const query of [
    '/other?id=other',
    '?channel=other&id=',
    '?channel=other&ids=1',
    '?channel=other&channel=.',
    '/other/',
    '',
  ]) {
    t.is(await remove(`/v1/history${query}`), 400, query);
  }
  for (const id of [null, undefined]) t.is(await outcomeOf(() => node.deleteMessage('other', id as never)), 'bad-id');
  t.is(await remove('/v1/history?channel=.&id=..'), 200);
  const idsOf = async (channel: string) => (await node.history(channel)).messages.map(({ id }) => id);
  t.deepEqual([await idsOf('.'), await idsOf('other')], [['other'], ['..', 'other']]);
});

test('a name in a query is UTF-8', async (t) => {
  const node = await startNode(t);
  t.is((await call(node, '/v1/locate?channel=Z%FCrich')).body.error.code, 'bad-channel');
  t.is((await call(node, '/v1/user?user=Z%FCrich')).body.error.code, 'bad-request');
  t.is((await call(node, '/v1/locate?channel=100%&utm=%FC')).body.channel, '100%');
});

test('a start that is not a position is refused where it was given', async (t) => {
  const nodes = await startCluster(t, 2, { copies: 1, slots: 64 });
  for (const place of ['"', 'é', 'x'.repeat(9_000), 5, {}] as string[]) {
    for (const node of nodes) {
      for (const options of [{ after: place }, { before: place }])
        t.is(await outcomeOf(() => node.history('a', options)), 'bad-position');
      t.throws(() => node.subscribe('a', { after: place }), { code: 'bad-position' });
    }
  }
});

test('authenticate cannot give several users one name by mistake', async (t) => {
  let user: unknown;
  const node = await createNode({ port: 0, authenticate: () => ({ user: user as string }) });
  t.teardown(() => node.close({ drain: false }));
  node.on('warning', () => undefined);
  for (user of [{ id: 1 }, false, Number.NaN, 2 ** 60]) t.is((await call(node, '/v1/user')).status, 503);
  for (user of [7, 7n, { toString: () => '7' }]) t.deepEqual((await call(node, '/v1/user')).body, { user: '7' });
});

test('invalid data that an older node stored or forwards costs only its message', async (t) => {
  const nodes = await startCluster(t, 3, { copies: 2, slots: 64 });
  const owner = nodes.find(({ id }) => id === nodes[0]!.core.locate('a').owner.id)!;
  const other = nodes.find((node) => node !== owner)!;
  let ids = 0;
  const unchecked = (node: Node, data: string): Promise<AppendResult> =>
    new Promise((done) => {
      const { now } = (node as unknown as { context: CoreAccess }).context;
      const message = {
        channel: 'a',
        user: '',
        explicitId: `id${ids++}`,
        publisher: '',
        seq: 0,
        data,
        kind: undefined,
      };
      node.core.publish({ ...message, firstTriedAt: now(), done }, now());
    });
  await owner.publish('a', 'before');
  for (const data of [JSON.stringify(nested(33)), '{"a":', '1\n']) {
    t.like(await unchecked(owner, data), { ok: true });
    t.like(await unchecked(other, data), { ok: false, code: 'bad-request' });
  }
  await other.publish('a', 'after');
  const seen = nodes.map((node) => {
    const data: unknown[] = [];
    node.subscribe('a', { after: 'start' }).on('message', (message) => data.push(message.data));
    return data;
  });
  await until(() => seen.every((data) => data.includes('after')));
  for (const [i, node] of nodes.entries()) {
    t.deepEqual(seen[i], ['before', 'after']);
    t.deepEqual(
      (await node.history('a')).messages.map(({ data }) => data),
      ['before', 'after'],
    );
  }
});
