/** Every route of a node, with a valid request and who may send it. entrances.medium.test.ts fails for a route that is not listed. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import type { ExecutionContext } from 'ava';
import { createToken } from '../../../../lib/node/access/auth/create-token.js';
import { deriveKey } from '../../../../lib/node/access/auth/limited-key.js';
import type { CallName } from '../../../../lib/node/entrances/routes/calls.js';
import type { ServerContext } from '../../../../lib/node/entrances/server/endpoint.js';
import type { Node } from '../../../../lib/node/node.js';
import { startNode } from '../../running.js';

const KEY = 'the API key of the nodes';
export const SECRET = 'the token secret of the nodes';

export const CREDENTIALS = {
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
export type TestCaller = keyof typeof CREDENTIALS;
export const ALL = Object.keys(CREDENTIALS) as TestCaller[];
export const UNKNOWN: readonly TestCaller[] = ['none', 'wrong', 'foreign'];

/** Who is allowed besides the API key, the path, and the body. */
type Row = readonly [allowed: readonly TestCaller[], path: string, body?: object];

const READERS: TestCaller[] = ['token', 'read'];
export const CONNECTING: TestCaller[] = ['token', 'publish', 'read', 'group', 'elsewhere'];
const ROOM = { channels: [{ channel: 'room:1' }] };

export const ROWS: Readonly<Record<CallName, Row>> = {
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
  retryOfGroup: [['group'], '/v1/groups/jobs/retry', {}],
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
  forget: [[], '/v1/forget', { nodes: [] }],
  disconnect: [[], '/v1/disconnect', { user: 'bob' }],
  kick: [[], '/v1/kick', { user: 'bob', channel: 'room:1' }],
  revoke: [[], '/v1/revoke', { user: 'bob' }],
  refresh: [[], '/v1/refresh', { user: 'bob' }],
  reauthenticate: [[], '/v1/reauthenticate', { user: 'bob' }],
  openapi: [ALL, '/v1/openapi.json'],
  live: [ALL, '/livez'],
  ready: [ALL, '/readyz'],
  drain: [[], '/v1/drain', {}],
};

export const HELLO_ROWS: Readonly<Record<string, readonly TestCaller[]>> = { node: ALL, user: CONNECTING, pong: ALL };

export const NOT_SUPPORTED =
  'subscribe refresh rpc shared_poll_publish map_publish map_remove map_read_state map_read_stream map_stats map_clear';
export const API_ROWS: Readonly<Record<string, readonly TestCaller[]>> = {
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

export function contextOf(node: Node): ServerContext {
  return (node as unknown as { context: ServerContext }).context;
}

export async function securedNode(t: ExecutionContext, more: Parameters<typeof startNode>[1] = {}) {
  const service = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  t.teardown(() => void service.close());
  await once(service, 'listening');
  const sockets = [`db=127.0.0.1:${(service.address() as AddressInfo).port}`];
  const options = { apiKey: KEY, tokenSecret: SECRET, centrifugo: true, sockets, ...more };
  const node = await startNode(t, options);
  await contextOf(node).groups.put('jobs', { match: 'job:*' });
  return node;
}

export function bearer(caller: TestCaller): Record<string, string> {
  return caller === 'none' ? {} : { authorization: `Bearer ${CREDENTIALS[caller]}` };
}

export const API_PARAMS = { channel: 'room:1', channels: ['room:1'], data: 1, user: 'bob' };
