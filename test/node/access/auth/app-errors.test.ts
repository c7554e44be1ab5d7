/** Which errors of `authenticate` are outages, after which a client tries again, and which are refusals. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { inspect } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { createRemoteJWKSet } from 'jose';
import pg from 'pg';
import { createClient } from 'redis';
import { isOutage } from '../../../../lib/node/access/auth/app-errors.js';

const errorWith = (fields: object): Error => Object.assign(new Error('failed'), fields);
const errorOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

async function brokenServer(t: ExecutionContext, onSocket?: (socket: Socket) => void): Promise<number> {
  const server = createServer((socket) => onSocket?.(socket.on('error', () => undefined))).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => void server.close());
  return (server.address() as AddressInfo).port;
}

for (const [what, onSocket] of Object.entries<(socket: Socket) => void>({
  'closes its connections': (socket) => socket.once('data', () => socket.end()),
  'resets its connections': (socket) => socket.once('data', () => socket.resetAndDestroy()),
  'does not answer': (socket) => socket.resume(),
}))
  test(`pg and fetch report an outage if the server ${what}`, async (t) => {
    const port = await brokenServer(t, onSocket);
    const pool = new pg.Pool({ host: '127.0.0.1', port, user: 'app', connectionTimeoutMillis: 200 });
    t.teardown(() => pool.end());
    const ofPool = await errorOf(pool.query('select 1'));
    const ofFetch = await errorOf(fetch(`http://127.0.0.1:${port}`, { signal: AbortSignal.timeout(200) }));
    const wrapped = new Error('Failed query', { cause: ofPool });
    for (const error of [ofPool, ofFetch, wrapped]) t.true(isOutage(error), String(error));
  });

test('redis reports an outage if the server closes its connections', async (t) => {
  const port = await brokenServer(t, (socket) => socket.once('data', () => socket.end()));
  const client = createClient({ socket: { host: '127.0.0.1', port, reconnectStrategy: false } });
  t.true(isOutage(await errorOf(client.on('error', () => undefined).connect())));
});

for (const reply of ['LOADING Redis is loading the dataset in memory', 'READONLY You cannot write', 'OOM not allowed'])
  test(`redis reports an outage if the server answers ${reply.split(' ')[0]}`, async (t) => {
    const answerEach = (socket: Socket) =>
      socket.on('data', (data) => socket.write(String(data).includes('GET') ? `-${reply}\r\n` : '+OK\r\n'));
    const socket = { host: '127.0.0.1', port: await brokenServer(t, answerEach) };
    const client = await createClient({ socket, RESP: 2, disableClientInfo: true }).connect();
    t.teardown(() => client.destroy());
    t.true(isOutage(await errorOf(client.get('session'))));
  });

test('a status of 500 or more, and the codes of a database that is going away, are outages', (t) => {
  const refused = errorWith({ code: 'ECONNREFUSED' });
  for (const error of [
    errorWith({ status: 'INTERNAL_SERVER_ERROR', statusCode: 500 }),
    errorWith({ status: 503 }),
    ...['57P01', '57P03', '53300', '08006', 'P1001', 'PROTOCOL_CONNECTION_LOST'].map((code) => errorWith({ code })),
    errorWith({ name: 'MongoServerSelectionError' }),
    errorWith({ severity: 'FATAL', routine: 'auth_failed', code: '28P01' }),
    errorWith({ name: 'SequelizeDatabaseError', original: errorWith({ code: '57P01' }) }),
    new Error('select * from sessions - Connection terminated unexpectedly'),
    new AggregateError([refused, refused]),
  ])
    t.true(isOutage(error), JSON.stringify(error));
});

test('a login service that is unreachable or limits its rate is an outage', (t) => {
  for (const error of [
    ...[0, 408, 429].map((status) => errorWith({ status })),
    errorWith({ response: new Response(null, { status: 503 }) }),
    errorWith({ response: { statusCode: 429 } }),
    errorWith({ response: { statusCode: 200 }, code: 'ECONNRESET' }),
    errorWith({ errors: [{ code: 'unexpected_error', message: 'fetch failed' }] }),
    errorWith({ name: 'UpstashError' }),
    new Error('Error connecting to database: TypeError: fetch failed'),
    new Error('Server error (HTTP status 503): later'),
  ])
    t.true(isOutage(error), inspect(error));
});

test('jose reports an outage if its key set is unavailable', async (t) => {
  const port = await brokenServer(t, (socket) => socket.once('data', () => socket.end('HTTP/1.1 503 Later\r\n\r\n')));
  t.true(isOutage(await errorOf(createRemoteJWKSet(new URL(`http://127.0.0.1:${port}`)).reload())));
});

test('what an app throws on purpose is a refusal, and so is a bug', (t) => {
  const cause = errorWith({ code: 'ECONNREFUSED' });
  const circular: Error = errorWith({});
  circular.cause = circular;
  for (const error of [
    new Error('banned'),
    new TypeError('Cannot read properties of undefined'),
    errorWith({ code: 'ERR_JWT_EXPIRED' }),
    errorWith({ code: 'P2025' }),
    errorWith({ code: '40001' }),
    errorWith({ severity: 'ERROR', routine: 'string_to_uuid', code: '22P02' }),
    errorWith({ statusCode: 401, cause }),
    errorWith({ response: { status: 401 } }),
    errorWith({ retry: false, status: 429 }),
    errorWith({ retry: false, status: 500, cause }),
    new Response(null, { status: 403 }),
    circular,
    'no',
    null,
    undefined,
  ])
    t.false(isOutage(error), String(error));
});
