/** With `--auth-url`, an app in any language identifies clients and decides what they may do. */

import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { LIMITS } from '../../../../lib/base/limits.js';
import type { Node } from '../../../../lib/index.js';
import { AuthService } from '../../../../lib/node/access/auth/auth-service.js';
import { Stats } from '../../../../lib/node/process/stats.js';
import { call, post, startNode, TestSocket, until } from '../../running.js';

const KEY = 'the api key of this test';

interface Question {
  readonly action: string;
  readonly channel?: string;
  readonly user?: string;
  readonly headers: IncomingHttpHeaders;
}

interface App {
  readonly asked: Question[];
  readonly node: Node;
  /** If not 0, the app answers every question with this HTTP status. */
  status: number;
}

/** The app knows Alice by her cookie, refuses the cookie `banned`, and allows only the channel `open`. */
async function start(t: ExecutionContext): Promise<App> {
  const asked: Question[] = [];
  const server = createServer(async (request, response) => {
    let body = '';
    for await (const part of request) body += part;
    const question = { ...JSON.parse(body), headers: request.headers } as Question;
    asked.push(question);
    const isAllowed = question.action === 'connect' ? request.headers.cookie !== 'banned' : question.channel === 'open';
    response.statusCode = app.status || (isAllowed ? 200 : 403);
    const identity = request.headers.cookie === 'sid=1' ? { user: 'alice', info: { name: 'Alice' } } : {};
    response.end(question.action === 'connect' ? JSON.stringify(identity) : '');
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const authUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}/auth`;
  const app: App = { asked, status: 0, node: await startNode(t, { authUrl, apiKey: KEY }) };
  return app;
}

test('the app gets the cookies of a client, names the user and decides about each channel', async (t) => {
  const { node, asked } = await start(t);
  const socket = new TestSocket(t, `${node.url}/v1/ws?channel=open&channel=closed`, [], {
    headers: { cookie: 'sid=1' },
  });
  t.is((await socket.waitFor('connected')).user, 'alice');
  t.like(await socket.waitFor('error'), { channel: 'closed', error: { code: 'forbidden' } });
  await until(() => socket.received.some((m) => m.type === 'subscribed' && m.channel === 'open'));
  t.deepEqual((await node.presence('open')).members, [{ user: 'alice', info: { name: 'Alice' }, states: [] }]);
  t.like(asked[0], { action: 'connect', headers: { cookie: 'sid=1' } });
  t.like(asked[1], {
    action: 'subscribe',
    channel: 'open',
    user: 'alice',
    headers: { authorization: `Bearer ${KEY}` },
  });
});

test('the app is asked only once about repeated requests of a client, and again after a refresh', async (t) => {
  const { node, asked } = await start(t);
  const publish = () => post(node, '/v1/publish', { channel: 'open', data: 1 }, { cookie: 'sid=1' });
  for (let i = 0; i < 3; i++) t.is((await publish()).status, 200);
  t.deepEqual(
    asked.map(({ action }) => action),
    ['connect', 'publish'],
  );
  await node.refresh('alice');
  await publish();
  t.deepEqual(
    asked.slice(2).map(({ action }) => action),
    ['connect', 'publish'],
  );
});

test('a client that the app refuses gets 401, and any client gets 503 while the app fails', async (t) => {
  const app = await start(t);
  const warnings: string[] = [];
  app.node.on('warning', (text) => warnings.push(text));
  const status = async (cookie: string) => (await call(app.node, '/v1/history/open', { headers: { cookie } })).status;
  t.is(await status('banned'), 401);
  app.status = 500;
  t.is(await status('sid=1'), 503);
  t.regex(warnings[0]!, /`authUrl` .* answered 500/);
  app.status = 0;
  t.is(await status('sid=1'), 200);
});

test('more than a thousand questions about one user do not block a question about another', async (t) => {
  // the app answers ten questions about Eve, but no more until it has been asked about Alice
  const waiting: ServerResponse[] = [];
  let aboutEve = 0;
  let isAliceAnswered = false;
  const server = createServer((request, response) => {
    void json(request).then((question) => {
      if ((question as { user: string }).user === 'alice') isAliceAnswered = true;
      else if (!isAliceAnswered && ++aboutEve > 10) return void waiting.push(response);
      response.end();
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const authUrl = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const service = new AuthService({ authUrl, apiKey: [KEY], trustProxy: [] }, () => undefined, new Stats());
  const ask = (user: string, channel: string): Promise<boolean> =>
    service.authorize({ user, info: undefined }, 'subscribe', channel);
  // more questions than may be unanswered at the same time
  const questions = Array.from({ length: LIMITS.authCallsMax + 200 }, (_, i) => ask('eve', `room${i}`));
  t.true(await ask('alice', 'open'));
  for (const response of waiting) response.end();
  const errors = (await Promise.allSettled(questions)).map(
    (result) => result.status === 'rejected' && result.reason.code,
  );
  t.false(errors.includes('overloaded'));
});
