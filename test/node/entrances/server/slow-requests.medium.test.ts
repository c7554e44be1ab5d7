/** Requests that arrive slowly or never completely, at an HTTP server with short timeouts and a fake core. */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import test, { type ExecutionContext } from 'ava';
import { completeOptions } from '../../../../lib/config/complete.js';
import { Permissions } from '../../../../lib/core/clients/access/permissions.js';
import { Revocations } from '../../../../lib/core/clients/access/revocations.js';
import type { AppendRequest } from '../../../../lib/core/log/append.js';
import { Slices } from '../../../../lib/core/runtime/slices.js';
import { Authenticator } from '../../../../lib/node/access/auth/authenticator.js';
import { Authorizer } from '../../../../lib/node/access/auth/authorizer.js';
import { openChannelsOf } from '../../../../lib/node/access/auth/open-channels.js';
import { TokenExpiry } from '../../../../lib/node/access/auth/token-expiry.js';
import { Intake } from '../../../../lib/node/access/limits/intake.js';
import { Quotas } from '../../../../lib/node/access/limits/quotas.js';
import { ClientMistakes } from '../../../../lib/node/access/logs/client-mistakes.js';
import { ClientBacklogs } from '../../../../lib/node/entrances/connections/backlog.js';
import { BodyBudget } from '../../../../lib/node/entrances/pipeline/body-budget.js';
import type { ServerContext } from '../../../../lib/node/entrances/server/endpoint.js';
import { HttpListener } from '../../../../lib/node/entrances/server/http-listener.js';
import { Boundary } from '../../../../lib/node/process/boundary.js';
import { Stats } from '../../../../lib/node/process/stats.js';
import { Certificate } from '../../../../lib/node/process/tls/certificate.js';
import { Authority } from '../../process/tls/certificates.js';
import { until, within } from '../../running.js';

interface TestServer {
  readonly stats: Stats;
  readonly port: number;
  /** Publishes that the core has received. The test answers them. */
  readonly publishes: AppendRequest[];
}

async function listen(t: ExecutionContext, certificate: Certificate | null = null): Promise<TestServer> {
  const stats = new Stats();
  const listener = new HttpListener(stats, { headersMs: 150, requestMs: 150, checkMs: 20 });
  t.teardown(() => listener.close());
  const publishes: AppendRequest[] = [];
  const options = completeOptions({ port: 0 });
  const permissions = new Permissions(new Revocations(Date.now, 0));
  const authorizer = new Authorizer({}, openChannelsOf(options, {}), {
    warn: () => {},
    permissions: () => permissions,
  } as never);
  const authenticator = new Authenticator(options, authorizer, {
    stats,
    expiry: new TokenExpiry(() => new Slices(() => {})),
    permissions: () => permissions,
    warn: () => {},
  });
  const backlog = new ClientBacklogs(options.clientMemory, stats);
  const intake = new Intake({ stats, hasRoom: () => true, now: () => 0 });
  const bodies = new BodyBudget({ backlog, intake, now: () => 0 });
  const context = {
    options,
    stats,
    authenticator,
    authorizer,
    mistakes: new ClientMistakes(stats, () => {}),
    choices: { attachTo: (access: unknown) => access },
    origins: { check: () => {} },
    random: { name: () => 'name' },
    publishChecks: { isNeeded: () => false },
    publishHook: { appliesTo: () => false },
    core: {
      permissions,
      slices: new Slices(() => {}),
      channels: { lease: { isStale: () => false } },
      publish: (request: AppendRequest) => void publishes.push(request),
    },
    quotas: new Quotas(options, { stats, now: () => 0, warn: (text) => t.fail(text) }),
    backlog,
    intake,
    bodies: { ofApps: bodies, ofClients: bodies },
    boundary: new Boundary(
      stats,
      () => {},
      (error) => t.fail(error.message),
    ),
    now: () => 0,
    onConnectionAccepted: () => undefined,
    wasStalled: () => false,
  } as unknown as ServerContext;
  const port = Number(new URL(await listener.listen('127.0.0.1', 0, certificate)).port);
  await listener.endpoint.prepare(context, { accept: () => {} });
  listener.endpoint.serve();
  return { port, publishes, stats };
}

const BODY = JSON.stringify({ channel: 'room', data: 1, id: 'a' });
const REQUEST = [
  'POST /v1/publish HTTP/1.1',
  'host: 127.0.0.1',
  'content-type: application/json',
  `content-length: ${BODY.length}`,
  '',
  BODY,
].join('\r\n');

async function dial(
  t: ExecutionContext,
  { port }: TestServer,
  allowHalfOpen = false,
): Promise<{ socket: Socket; text: () => string }> {
  // with `allowHalfOpen` the client never closes its side by itself, as a hostile one may do
  const socket = connect({ port, host: '127.0.0.1', allowHalfOpen });
  t.teardown(() => socket.destroy());
  let text = '';
  socket.on('data', (chunk) => {
    text += chunk;
  });
  socket.on('error', () => {});
  await within(once(socket, 'connect'), 'the connection');
  return { socket, text: () => text };
}

const stored = { ok: true, id: 'a', position: '1~', copies: 1 } as const;

test('a publish whose body arrives too slowly is not stored, and gets an error that allows a retry', async (t) => {
  const server = await listen(t);
  const { socket, text } = await dial(t, server);
  socket.write(REQUEST.slice(0, -5));
  await within(once(socket, 'close'), 'the end of the connection');
  t.regex(text(), /"error":\{"code":"timeout","message":"[^"]+","retry":true\}/);
  t.is(server.publishes.length, 0);
});

test('clients that send nothing or half a header, and never close, do not keep their file descriptors', async (t) => {
  const server = await listen(t);
  const clients = [await dial(t, server, true), await dial(t, server, true)];
  clients[1]!.socket.write(REQUEST.slice(0, 40));
  await until(() => clients.every(({ text }) => text().includes('"timeout"')));
  await t.notThrowsAsync(until(() => server.stats.sockets === 0, 'the end of both connections at the node'));
});

test('the time limit for a header applies with TLS too', async (t) => {
  const authority = await Authority.make(t);
  const certificate = new Certificate(completeOptions(await authority.issue('node')), (text) => t.fail(text));
  await certificate.open();
  t.teardown(() => certificate.close());
  const { port } = await listen(t, certificate);
  const socket = connectTls({ port, host: '127.0.0.1', ca: await authority.readCertificate() });
  t.teardown(() => socket.destroy());
  socket.write(REQUEST.slice(0, 40));
  const [answer] = await within(once(socket, 'data'), 'the answer');
  t.regex(String(answer), /"code":"timeout"/);
});

test('the time limit for a request to arrive does not apply to its answer', async (t) => {
  const server = await listen(t);
  const { socket, text } = await dial(t, server);
  socket.write(REQUEST);
  await until(() => server.publishes.length === 1);
  // the server checks all connections together, so once it has closed a slow one, it has checked the first one too
  const slow = await dial(t, server);
  slow.socket.write('POST ');
  await within(once(slow.socket, 'close'), 'the end of the slow connection');
  t.is(text(), '');
  server.publishes[0]!.done(stored);
  await until(() => text().includes('"position"'));
  t.regex(text(), /^HTTP\/1\.1 200 /);
});

test("invalid bytes after a publish get no error, because the client would take it for the publish's answer", async (t) => {
  const server = await listen(t);
  const { socket, text } = await dial(t, server);
  socket.write(`${REQUEST}NOISE\r\n\r\n`);
  await within(once(socket, 'close'), 'the end of the connection');
  t.is(text(), '');
});

// serial, because it blocks the event loop
test.serial(
  'requests that waited while the node was stalled are stored or can be retried, never refused for good',
  async (t) => {
    const server = await listen(t);
    const whole = await dial(t, server);
    const half = await dial(t, server);
    half.socket.write(REQUEST.slice(0, 40));
    whole.socket.write(REQUEST);
    // like SIGSTOP, for longer than the timeouts: sent data waits in the kernel, and every timer is due afterwards
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 400);
    half.socket.write(REQUEST.slice(40));
    const answered = () => [whole, half].every(({ socket, text }) => text() !== '' || socket.destroyed);
    await until(() => {
      for (const request of server.publishes) request.done(stored);
      return answered();
    });
    for (const { text } of [whole, half]) t.notRegex(text(), /"retry":false/);
  },
);
