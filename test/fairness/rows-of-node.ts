/** What a node keeps for its connections and for the app. Requests to the app go to a mock of `fetch`. */
import { EventEmitter, once } from 'node:events';
import { createServer } from 'node:net';
import { mock } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { LIMITS } from '../../lib/base/limits.js';
import { TIMEOUTS } from '../../lib/base/timeouts.js';
import { ALL_GRANTS } from '../../lib/core/delivery/grants.js';
import { AuthService } from '../../lib/node/access/auth/auth-service.js';
import { PublishHook } from '../../lib/node/access/auth/publish-hook.js';
import { UserLog } from '../../lib/node/access/logs/user-log.js';
import { Webhooks } from '../../lib/node/app/webhooks.js';
import { ClientBacklogs } from '../../lib/node/entrances/connections/backlog.js';
import { Stats } from '../../lib/node/process/stats.js';
import { call, post, startNode, TestSocket, until } from '../node/running.js';
import { lowered, type StoreRow, servedBy, servedLaterBy, times } from './row.js';

const APP_URL = 'http://127.0.0.1/app';
const LONG = 'x'.repeat(60_000);

/** An app that answers nothing until `answer` is called, and then everything. */
function mockBusyApp(t: ExecutionContext): { readonly bodies: string[]; answer(): void } {
  const bodies: string[] = [];
  let answer = (): void => undefined;
  const isFree = new Promise<void>((resolve) => {
    answer = resolve;
  });
  const fetch = mock.method(globalThis, 'fetch', async (_url: unknown, { body }: RequestInit) => {
    bodies.push(String(body));
    await isFree;
    return new Response('');
  });
  t.teardown(() => fetch.mock.restore());
  return { bodies, answer };
}

/** Eve asks `count` questions of a busy app, and then each of the three asks one. */
async function afterQuestions(t: ExecutionContext, count: number, ask: (user: string) => Promise<unknown>) {
  const app = mockBusyApp(t);
  const isAnswered = (user: string): Promise<boolean> => ask(user).then(Boolean, () => false);
  const flood = times(count, () => isAnswered('eve'));
  const answers = new Map(['eve', 'bob', ''].map((user) => [user, isAnswered(user)]));
  await nextTurn();
  app.answer();
  await Promise.all(flood);
  return servedLaterBy((user) => answers.get(user)!);
}

const AS_APP = { authorization: 'Bearer the api key' };

/** Eve has as many connections as she may. Then each of the three opens one. */
async function afterConnections(t: ExecutionContext, open: (url: string, user: string) => Promise<boolean>) {
  const service = createServer((socket) => socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
  await once(service, 'listening');
  t.teardown(() => void service.close());
  const sockets = [`echo=127.0.0.1:${(service.address() as { port: number }).port}`];
  const node = await startNode(t, { apiKey: 'the api key', userConnections: 2, sockets, authorize: () => true });
  for (const _ of [1, 2]) await new TestSocket(t, `${node.url}/v1/ws?user=eve`).waitFor('connected');
  return servedLaterBy((user) => open(node.url, user));
}

function opensSocket(t: ExecutionContext, path: string) {
  return async (url: string, user: string): Promise<boolean> => {
    const socket = new TestSocket(t, `${url}${path}?user=${user}`, [], { headers: user === '' ? AS_APP : {} });
    await until(() => socket.ws.readyState !== socket.ws.CONNECTING);
    if (socket.failure !== undefined) return false;
    let hasPong = false;
    socket.ws.once('pong', () => {
      hasPong = true;
    });
    socket.ws.ping();
    await until(() => hasPong || socket.closed !== undefined);
    return socket.closed === undefined;
  };
}

export const ROWS_OF_NODE: readonly StoreRow[] = [
  ['connections', (t) => afterConnections(t, opensSocket(t, '/v1/ws'))],
  ['sockets to services', (t) => afterConnections(t, opensSocket(t, '/v1/socket/echo'))],
  [
    'long-polls',
    (t) =>
      afterConnections(t, async (url, user) => {
        const headers = user === '' ? AS_APP : {};
        return (await call({ url }, `/v1/poll?channel=room&wait=0&user=${user}`, { headers })).status === 200;
      }),
  ],
  [
    'memory for slow clients, with many small queues',
    () => {
      const backlogs = new ClientBacklogs(1_000, new Stats());
      const closed = new Set<string>();
      const wait = (user: string, waitingBytes: number): void =>
        backlogs.update({ user, waitingBytes, terminate: () => void closed.add(user) });
      for (const user of ['bob', '']) wait(user, 100);
      times(200, () => wait('eve', 10));
      return servedBy((user) => !closed.has(user));
    },
  ],
  [
    'publishes that wait for --publish-url',
    async (t) => {
      const { options } = await startNode(t);
      const ports = {
        stats: new Stats(),
        newId: () => 'id',
        publish: () => Promise.reject(new Error('unused')),
        warn: () => undefined,
      };
      const hook = new PublishHook({ ...options, publishUrl: APP_URL }, undefined, ports);
      // the hook is not asked about the app, so '' is an anonymous client here
      const ask = (user: string) => hook.check({ user, grants: ALL_GRANTS }, user, { channel: 'room', data: '1' });
      return afterQuestions(t, LIMITS.authCallsMax, ask);
    },
  ],
  [
    'questions that wait for --auth-url',
    (t) => {
      const waitingMax = lowered(t, 'authCallsWaitingMax');
      const service = new AuthService({ authUrl: APP_URL, apiKey: [], trustProxy: [] }, () => undefined, new Stats());
      const ask = (user: string) => service.authorize({ user, info: undefined }, 'subscribe', 'room');
      return afterQuestions(t, waitingMax + LIMITS.authCallsMax, ask);
    },
  ],
  [
    'messages that wait for a receipt',
    async (t) => {
      // only a lack of room may cause a report, however long the flood takes
      const { unreachedAfterMs } = TIMEOUTS;
      Object.assign(TIMEOUTS, { unreachedAfterMs: 600_000 });
      t.teardown(() => void Object.assign(TIMEOUTS, { unreachedAfterMs }));
      const node = await startNode(t);
      const reported = new Set<string>();
      node.on('unreached', ({ user }) => reported.add(user));
      for (const as of ['', 'bob']) await node.publish(`@to:${as}`, 'hi', { as });
      await Promise.all(times(600, () => node.publish('@to:eve', LONG, { as: 'eve' })));
      await until(() => reported.size > 0);
      return servedBy((user) => !reported.has(`to:${user}`));
    },
  ],
  [
    'unreached messages that wait for --events-url',
    async (t) => {
      const { options } = await startNode(t);
      const app = mockBusyApp(t);
      const settings = { ...options, eventsUrl: APP_URL, eventsSecret: ['a secret for events'] };
      const webhooks = new Webhooks(new EventEmitter(), settings, () => ({ options: settings }) as never);
      times(600, () => webhooks.sendUnreached('ann', `"${LONG}"`, 'eve'));
      for (const user of ['eve', 'bob', '']) webhooks.sendUnreached('ann', `"last of ${user}:${LONG}"`, user);
      app.answer();
      await webhooks.finish(Number.POSITIVE_INFINITY);
      return servedBy((user) => app.bodies.some((body) => body.includes(`last of ${user}:`)));
    },
  ],
  [
    'revocations, which no user can add',
    async (t) => {
      const tokenSecret = 'a secret of more than thirty-two bytes';
      const node = await startNode(t, { apiKey: 'the api key', tokenSecret });
      const succeeds = async (user: string, path: string, body: object): Promise<boolean> => {
        const claims = new SignJWT({ sub: user, channels: ['room'] })
          .setProtectedHeader({ alg: 'HS256' })
          .setExpirationTime('1h');
        const asUser = { authorization: `Bearer ${await claims.sign(Buffer.from(tokenSecret))}` };
        return (await post(node, path, body, user === '' ? AS_APP : asUser)).status === 200;
      };
      return {
        eve: await succeeds('eve', '/v1/revoke', { user: 'bob' }),
        bob: await succeeds('bob', '/v1/publish', { channel: 'room', data: 1 }),
        app: await succeeds('', '/v1/revoke', { user: 'eve' }),
      };
    },
  ],
  [
    'the log of refusals, also under made-up names',
    () => {
      const log = new UserLog();
      const error = { code: 'forbidden', message: 'no', retry: false } as const;
      for (const user of ['', 'bob', 'eve']) log.onRefusal(user, 'subscribe', 'first', error);
      times(10_000, (i) => log.onRefusal('eve', 'subscribe', `room${i}`, error));
      times(10_000, (i) => log.onUnidentified({ user: `name${i}`, token: '', bearer: '' }, error));
      return servedBy((user) => log.eventsOf(user).some(({ channel }) => channel === 'first'));
    },
  ],
];
