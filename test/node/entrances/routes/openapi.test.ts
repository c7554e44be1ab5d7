/** Checks that nodes answer as `/v1/openapi.json` describes, which is generated from the table of calls that the router uses. */
import test from 'ava';
import { CALLS, type CallName, type CallSpec } from '../../../../lib/node/entrances/routes/calls.js';
import type { Schema } from '../../../../lib/node/entrances/routes/schemas.js';
import { call, startNode } from '../../running.js';

const JSON_BODY = { headers: { 'content-type': 'application/json' } };

/** Returns where an answer differs from its schema. Supports only the parts of JSON Schema that we use. */
function differences(value: unknown, schema: Schema, at = ''): string[] {
  const { type, properties, required, items, anyOf } = schema as {
    type?: string;
    properties?: Record<string, Schema>;
    required?: string[];
    items?: Schema;
    anyOf?: Schema[];
  };
  if (anyOf !== undefined) {
    const all = anyOf.map((each) => differences(value, each, at));
    return all.find((each) => each.length === 0) ?? all[0]!;
  }
  if (type === 'array') {
    if (!Array.isArray(value)) return [`${at}: not a list`];
    return value.flatMap((item, i) => differences(item, items!, `${at}[${i}]`));
  }
  if (type === 'object' && properties !== undefined) {
    if (typeof value !== 'object' || value === null) return [`${at}: not an object`];
    const missing = required!.filter((name) => !(name in value)).map((name) => `${at}.${name}: missing`);
    const fields = Object.entries(value).flatMap(([name, field]) => {
      const described = properties[name];
      if (described === undefined) return [`${at}.${name}: not described`];
      return differences(field, described, `${at}.${name}`);
    });
    return [...missing, ...fields];
  }
  const actual = Number.isInteger(value) && type === 'integer' ? 'integer' : typeof value;
  const isRight = type === undefined || typeof type !== 'string' || type === actual;
  return isRight ? [] : [`${at}: ${typeof value} instead of ${type}`];
}

/** A request for each call whose answer is JSON. */
const REQUESTS: Partial<Record<CallName, { path: string; body?: unknown }>> = {
  publish: { path: '/v1/publish', body: { channel: 'room', data: 1, id: 'one', key: 'topic' } },
  history: { path: '/v1/history/room' },
  state: { path: '/v1/state/room' },
  stateByQuery: { path: '/v1/state?channel=.' },
  poll: { path: '/v1/poll?channel=room&after=start&wait=0' },
  pollByBody: { path: '/v1/poll', body: { channels: [{ channel: 'room', after: 'start' }], waitMs: 0 } },
  presence: { path: '/v1/presence/room' },
  locate: { path: '/v1/locate/room' },
  putWriter: { path: '/v1/writer?channel=answer' },
  deleteWriter: { path: '/v1/writer?channel=answer' },
  user: { path: '/v1/user' },
  cluster: { path: '/v1/cluster' },
  sources: { path: '/v1/sources' },
  groups: { path: '/v1/groups' },
  putGroup: { path: '/v1/groups/work', body: { match: 'room*' } },
  groupInfo: { path: '/v1/groups/work' },
  nextOfGroup: { path: '/v1/groups/work/next', body: { wait: 0 } },
  renewOfGroup: { path: '/v1/groups/work/renew', body: { receipt: 'unknown.0' } },
  ackOfGroup: { path: '/v1/groups/work/ack', body: { receipt: 'unknown.0' } },
  retryOfGroup: { path: '/v1/groups/work/retry', body: {} },
  deleteGroup: { path: '/v1/groups/work' },
  channels: { path: '/v1/channels' },
  channelInfo: { path: '/v1/channels/room' },
  users: { path: '/v1/users' },
  userInfo: { path: '/v1/users/bob' },
  why: { path: '/v1/why?user=bob&channel=room' },
  trends: { path: '/v1/trends' },
  forget: { path: '/v1/forget', body: { nodes: [] } },
  disconnect: { path: '/v1/disconnect', body: { user: 'bob' } },
  kick: { path: '/v1/kick', body: { user: 'bob', channel: 'room' } },
  revoke: { path: '/v1/revoke', body: { user: 'bob' } },
  refresh: { path: '/v1/refresh', body: { user: 'bob' } },
  reauthenticate: { path: '/v1/reauthenticate', body: { user: 'bob' } },
  openapi: { path: '/v1/openapi.json' },
  live: { path: '/livez' },
  ready: { path: '/readyz' },
  deleteMessage: { path: '/v1/history/room/one' },
  deleteHistory: { path: '/v1/history/room' },
  historyByQuery: { path: '/v1/history?channel=..' },
  deleteByQuery: { path: '/v1/history?channel=.&id=..' },
  presenceByQuery: { path: '/v1/presence?channel=.' },
  locateByQuery: { path: '/v1/locate?channel=.' },
  drain: { path: '/v1/drain', body: {} },
};

test('each call answers what its description says', async (t) => {
  const node = await startNode(t);
  for (const [name, spec] of Object.entries<CallSpec>(CALLS)) {
    const request = REQUESTS[name as CallName];
    if (request === undefined) {
      t.true('media' in spec.answer, `${name} must be in REQUESTS, unless its answer is not JSON`);
      continue;
    }
    // called after the loop, because the node then leaves
    if (name === 'drain') continue;
    const body = request.body === undefined ? {} : { ...JSON_BODY, body: JSON.stringify(request.body) };
    const reply = await call(node, request.path, { method: spec.method, ...body });
    t.is(reply.status, spec.status ?? 200, `${name}: ${JSON.stringify(reply.body)}`);
    t.deepEqual(differences(reply.body, spec.answer as Schema, name), []);
  }
  const drained = await call(node, '/v1/drain', { method: 'POST', body: '{}', ...JSON_BODY });
  t.deepEqual(differences(drained.body, CALLS.drain.answer), []);
});

test('the description has every call once, with its parameters', async (t) => {
  const node = await startNode(t);
  const { body } = await call(node, '/v1/openapi.json');
  const named = Object.values(body.paths as Record<string, Record<string, { operationId: string }>>)
    .flatMap((methods) => Object.values(methods))
    .map(({ operationId }) => operationId);
  t.deepEqual(named.sort(), Object.keys(CALLS).sort());
  const { parameters } = body.paths['/v1/history/{channel}'].get;
  t.deepEqual(
    parameters.slice(0, 2).map((each: { name: string }) => each.name),
    ['channel', 'after'],
  );
});

for (const [path, body, hint] of [
  ['/v1/history/room?befor=x', undefined, 'before'],
  ['/v1/publish', { channel: 'room', data: 1, chanel: 'x' }, 'channel'],
  ['/v1/publish', { message: [] }, 'messages'],
  ['/v1/kick', { user: 'bob', chanel: 'room' }, 'channel'],
] as const) {
  test(`a misspelt field in ${path} ${JSON.stringify(body) ?? ''} is refused, and ${hint} is suggested`, async (t) => {
    const node = await startNode(t);
    const init = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body), ...JSON_BODY };
    const reply = await call(node, path, init);
    t.is(reply.status, 400);
    t.regex(reply.body.error.message, new RegExp(`did you mean ${hint}\\?`));
  });
}
