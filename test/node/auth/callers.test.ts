/** Calls every route with every kind of credential, and with none. A route without a row here fails the first test. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { createToken } from '../../../lib/node/auth/create-token.js';
import { deriveKey } from '../../../lib/node/auth/limited-key.js';
import { CALLS, type CallName } from '../../../lib/node/http/calls.js';
import { HELLO_ROUTES } from '../../../lib/node/http/routes.js';
import { METHODS } from '../../../lib/node/protocols/centrifugo/api/methods.js';
import { startNode, TestSocket, until } from '../running.js';

const KEY = 'the API key of the nodes';
const SECRET = 'the token secret of the nodes';

const CREDENTIALS = {
  none: '',
  wrong: 'another key',
  foreign: deriveKey('the key of another cluster', ['metrics', 'inspect', 'publish:*', 'read:*', 'group:jobs']),
  token: await createToken({ user: 'alice', secret: SECRET, channels: { sub: ['room:*'], pub: ['room:*'] } }),
  metrics: deriveKey(KEY, ['metrics']),
  inspect: deriveKey(KEY, ['inspect']),
  publish: deriveKey(KEY, ['publish:room:*']),
  read: deriveKey(KEY, ['read:room:*']),
  group: deriveKey(KEY, ['group:jobs']),
  elsewhere: deriveKey(KEY, ['publish:other:*', 'read:other:*', 'group:other']),
  // last, because it may drain the node
  apiKey: KEY,
} as const;
type Caller = keyof typeof CREDENTIALS;
const ALL = Object.keys(CREDENTIALS) as Caller[];
const UNKNOWN: readonly Caller[] = ['none', 'wrong', 'foreign'];

/** Who is allowed besides the API key, the path, and the body. */
type Row = readonly [allowed: readonly Caller[], path: string, body?: object];

const READERS: Caller[] = ['token', 'read'];
const CONNECTING: Caller[] = ['token', 'publish', 'read', 'group', 'elsewhere'];
const ROOM = { channels: [{ channel: 'room:1' }] };

const ROWS: Readonly<Record<CallName, Row>> = {
  publish: [['token', 'publish'], '/v1/publish', { channel: 'room:1', data: 1 }],
  putWriter: [['publish'], '/v1/writer?channel=room:1'],
  deleteWriter: [['publish'], '/v1/writer?channel=room:1'],
  subscribe: [READERS, '/v1/subscribe?channel=room:1'],
  subscribeByBody: [READERS, '/v1/subscribe', ROOM],
  poll: [READERS, '/v1/poll?channel=room:1&wait=0'],
  pollByBody: [READERS, '/v1/poll', { ...ROOM, waitMs: 0 }],
  history: [READERS, '/v1/history/room:1'],
  historyByQuery: [READERS, '/v1/history?match=room:*'],
  state: [READERS, '/v1/state/room:1'],
  stateByQuery: [READERS, '/v1/state?match=room:*'],
  presence: [READERS, '/v1/presence/room:1'],
  presenceByQuery: [READERS, '/v1/presence?channel=room:1'],
  user: [CONNECTING, '/v1/user'],
  // both check the caller only when a socket is opened, which has a test of its own
  socket: [ALL, '/v1/socket/db'],
  socketPacket: [ALL, '/v1/socket/db', {}],
  groups: [['inspect'], '/v1/groups'],
  groupInfo: [['inspect', 'group'], '/v1/groups/jobs'],
  putGroup: [['group'], '/v1/groups/jobs', { match: 'job:*' }],
  nextOfGroup: [['group'], '/v1/groups/jobs/next', { wait: 0 }],
  renewOfGroup: [['group'], '/v1/groups/jobs/renew', { receipt: 'r.0' }],
  ackOfGroup: [['group'], '/v1/groups/jobs/ack', { receipt: 'r.0' }],
  deleteGroup: [[], '/v1/groups/jobs'],
  cluster: [['token', 'metrics', 'inspect', 'publish', 'group', 'elsewhere'], '/v1/cluster'],
  locate: [['token', 'metrics', 'inspect'], '/v1/locate/room:1'],
  locateByQuery: [['token', 'metrics', 'inspect'], '/v1/locate?channel=room:1'],
  sources: [['metrics', 'inspect'], '/v1/sources'],
  metrics: [['metrics'], '/metrics'],
  channels: [['inspect'], '/v1/channels'],
  channelInfo: [['inspect'], '/v1/channels/room:1'],
  users: [['inspect'], '/v1/users'],
  userInfo: [['inspect'], '/v1/users/?user=alice'],
  why: [['inspect'], '/v1/why?user=alice&channel=room:1'],
  trends: [['inspect'], '/v1/trends'],
  deleteHistory: [[], '/v1/history/room:1'],
  deleteMessage: [[], '/v1/history/room:1/id'],
  deleteByQuery: [[], '/v1/history?channel=room:1'],
  backup: [[], '/v1/backup'],
  disconnect: [[], '/v1/disconnect', { user: 'bob' }],
  kick: [[], '/v1/kick', { user: 'bob', channel: 'room:1' }],
  revoke: [[], '/v1/revoke', { user: 'bob' }],
  refresh: [[], '/v1/refresh', { user: 'bob' }],
  openapi: [ALL, '/v1/openapi.json'],
  live: [ALL, '/livez'],
  ready: [ALL, '/readyz'],
  drain: [[], '/v1/drain', {}],
};

const HELLO_ROWS: Readonly<Record<string, readonly Caller[]>> = { node: ALL, user: CONNECTING };

const NOT_SUPPORTED =
  'subscribe refresh rpc shared_poll_publish map_publish map_remove map_read_state map_read_stream map_stats map_clear';
const API_ROWS: Readonly<Record<string, readonly Caller[]>> = {
  publish: ['publish'],
  broadcast: ['publish'],
  history: ['read'],
  presence: ['read'],
  presence_stats: ['read'],
  channels: ['inspect'],
  info: ['metrics', 'inspect'],
  history_remove: [],
  disconnect: [],
  unsubscribe: [],
  ...Object.fromEntries(NOT_SUPPORTED.split(' ').map((method) => [method, []])),
};

async function securedNode(t: ExecutionContext, adminPort: number | null = null) {
  const service = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  t.teardown(() => void service.close());
  await once(service, 'listening');
  const sockets = [`db=127.0.0.1:${(service.address() as AddressInfo).port}`];
  const options = { apiKey: KEY, tokenSecret: SECRET, centrifugo: true, sockets, adminPort };
  const node = await startNode(t, options);
  await outcomeOf(`${node.url}/v1/groups/jobs`, 'PUT', bearer('apiKey'), { match: 'job:*' });
  return node;
}

function bearer(caller: Caller): Record<string, string> {
  return caller === 'none' ? {} : { authorization: `Bearer ${CREDENTIALS[caller]}` };
}

/** `allowed`, or the status and code of a refusal of the caller. */
async function outcomeOf(url: string, method: string, headers: object, body?: object): Promise<string> {
  const response = await fetch(url, {
    method,
    headers: { accept: 'application/x-ndjson', 'content-type': 'application/json', ...headers },
    ...(body && { body: JSON.stringify(body) }),
  });
  if (response.ok) return response.body!.cancel().then(() => 'allowed');
  const { error } = (await response.json()) as { error: { code: string } };
  // these are refused for their content: no upgrade, and no valid packet
  return url.includes('/v1/socket/') && response.status === 400 ? 'allowed' : `${response.status} ${error.code}`;
}

function expectedOf(caller: Caller, allowed: readonly Caller[]): string {
  if (caller === 'apiKey' || allowed.includes(caller)) return 'allowed';
  return UNKNOWN.includes(caller) || caller === 'token' ? '401 unauthorized' : '403 forbidden';
}

test('every route, question and method of the server API has a row in this file', (t) => {
  t.deepEqual(Object.keys(ROWS).sort(), Object.keys(CALLS).sort());
  t.deepEqual(Object.keys(HELLO_ROWS).sort(), [...HELLO_ROUTES.keys()].sort());
  t.deepEqual(Object.keys(API_ROWS).sort(), [...METHODS.keys()].sort());
});

for (const port of ['public', 'admin']) {
  test(`each route of the ${port} port admits the callers of its row, and no others`, async (t) => {
    const node = await securedNode(t, port === 'admin' ? 0 : null);
    for (const [name, [allowed, path, body]] of Object.entries(ROWS) as [CallName, Row][]) {
      // only the public port has sockets
      const url = name === 'socketPacket' ? node.url : node.adminUrl || node.url;
      for (const caller of ALL) {
        const expected = expectedOf(caller, allowed);
        t.is(await outcomeOf(url + path, CALLS[name].method, bearer(caller), body), expected, `${name}: ${caller}`);
      }
    }
  });
}

test('the questions before a stream or a poll admit the callers of their rows', async (t) => {
  const node = await securedNode(t);
  for (const [question, allowed] of Object.entries(HELLO_ROWS))
    for (const path of ['subscribe', 'poll'])
      for (const caller of ALL) {
        const outcome = await outcomeOf(`${node.url}/v1/${path}?hello=${question}`, 'GET', bearer(caller));
        t.is(outcome, expectedOf(caller, allowed), `${question}: ${caller}`);
      }
});

test("each method of Centrifugo's server API admits the callers of its row, in all three forms", async (t) => {
  const node = await securedNode(t);
  const params = { channel: 'room:1', channels: ['room:1'], data: 1, user: 'bob' };
  for (const [method, allowed] of Object.entries(API_ROWS)) {
    const forms = { [`/${method}`]: params, '/batch': { commands: [{ [method]: params }] }, '': { method, params } };
    for (const [path, body] of Object.entries(forms))
      for (const caller of ALL) {
        const outcome = await outcomeOf(`${node.url}/api${path}`, 'POST', { 'x-api-key': CREDENTIALS[caller] }, body);
        t.is(outcome, expectedOf(caller, allowed), `${method} at /api${path}: ${caller}`);
      }
  }
});

test('a WebSocket admits only callers that may publish, read or work', async (t) => {
  const node = await securedNode(t);
  for (const caller of ALL) {
    const own = new TestSocket(t, `${node.url}/v1/ws`, [], { headers: bearer(caller) });
    own.ws.once('open', () => own.send({ type: 'connect' }));
    await until(() => own.received.length > 0);
    const expected = expectedOf(caller, CONNECTING);
    t.is(own.of('error')[0]?.error.code ?? 'allowed', expected.replace(/^\d+ /, ''), caller);

    const other = await new TestSocket(t, `${node.url}/connection/websocket`, [], { headers: bearer(caller) }).opened();
    other.send({ id: 1, connect: {} });
    await until(() => other.received.length > 0 || other.closed !== undefined);
    t.is('connect' in (other.received[0] ?? {}), expected === 'allowed', `Centrifugo: ${caller}`);
  }
});

test('a socket opens for the API key, but for no limited key, and for no token that does not name it', async (t) => {
  const node = await securedNode(t);
  for (const caller of ALL) {
    const opening = new TestSocket(t, `${node.url}/v1/socket/db`, [], { headers: bearer(caller) }).opened();
    if (caller === 'apiKey') await t.notThrowsAsync(opening);
    else await t.throwsAsync(opening, { message: UNKNOWN.includes(caller) ? /401/ : /403/ }, caller);
  }
});
