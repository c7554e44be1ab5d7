/** Requests as the HTTP libraries of other languages send them. */
import { once } from 'node:events';
import { request } from 'node:http';
import { gzipSync } from 'node:zlib';
import test from 'ava';
import { SignJWT } from 'jose';
import { createToken } from '../../../../lib/index.js';
import { preferredType } from '../../../../lib/node/entrances/http/request.js';
import { call, startNode } from '../../running.js';

const secret = 'a-secret-of-some-length';
const MESSAGE = '{"channel":"a","data":"é"}';

test('a body in chunks counts with its real size', async (t) => {
  const node = await startNode(t, { tokenSecret: secret, userByteRate: 10_000, usersMay: ['publish:*'] });
  const url = `${node.url}/v1/publish?token=${await createToken({ user: 'ann', secret })}`;
  const statusOf = async (body: string): Promise<number> => {
    const outgoing = request(url, { method: 'POST', agent: false, headers: { 'transfer-encoding': 'chunked' } });
    const [response] = await once(outgoing.end(body), 'response');
    return response.resume().statusCode;
  };
  for (let i = 0; i < 20; i++) t.is(await statusOf(MESSAGE), 200);
  await statusOf(MESSAGE + ' '.repeat(300_000));
  t.is(await statusOf(MESSAGE), 429);
});

test('a body may begin with a byte order mark, but must not be compressed', async (t) => {
  const node = await startNode(t);
  const publish = (body: Buffer<ArrayBuffer>, headers = {}) =>
    call(node, '/v1/publish', { method: 'POST', body, headers });
  for (const encoding of ['utf8', 'utf16le'] as const) await publish(Buffer.from(`\ufeff${MESSAGE}`, encoding));
  t.deepEqual(
    (await node.history('a')).messages.map(({ data }) => data),
    ['é', 'é'],
  );
  t.is((await publish(gzipSync(MESSAGE), { 'content-encoding': 'gzip' })).status, 415);
});

test('the weights in Accept decide', (t) => {
  for (const [accept, type] of [
    ['*/*', 'a/x'],
    ['*/*, B/y', 'b/y'],
    ['a/x;q=0.1, b/y', 'b/y'],
    ['a/x; q=0, */*', 'b/y'],
    ['b/*;q=0.5, c/z', 'b/y'],
    ['a/x;q=0', undefined],
  ] as const) {
    t.is(preferredType(accept, ['a/x', 'b/y']), type, accept);
  }
});

test('a preflight allows DELETE, and a refused handshake names the version of WebSocket', async (t) => {
  const node = await startNode(t);
  const { headers } = await call(node, '/v1/history/a', {
    method: 'OPTIONS',
    headers: { origin: 'http://localhost:1' },
  });
  t.regex(headers.get('access-control-allow-methods')!, /DELETE/);
  const handshake = {
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-key': `${'a'.repeat(22)}==`,
    'sec-websocket-version': '99',
  };
  const [response] = await once(request(`${node.url}/v1/ws`, { headers: handshake, agent: false }).end(), 'response');
  t.is(response.resume().headers['sec-websocket-version'], '13');
});

test('a token from a clock that is ahead may be tried again, and one without aud is checked by its other claims', async (t) => {
  const [node, open] = [
    await startNode(t, { tokenSecret: secret, tokenAudience: ['chat'] }),
    await startNode(t, { tokenSecret: secret, tokenAudience: ['*'] }),
  ];
  const errorOf = async (claims: object, at = node) => {
    const token = await new SignJWT({ sub: 'ann', ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('2h')
      .sign(Buffer.from(secret));
    return (await call(at, `/v1/user?token=${token}`)).body.error;
  };
  for (const claim of ['nbf', 'iat']) {
    const error = await errorOf({ aud: 'chat', [claim]: Math.floor(Date.now() / 1_000) + 600 });
    t.like(error, { code: 'unavailable', retry: true });
    t.regex(error.message, /not valid yet.*clock/);
  }
  for (const claims of [{ azp: 'chat' }, { client_id: 'chat' }]) t.is(await errorOf(claims), undefined);
  t.regex((await errorOf({ aud: 'other', azp: 'chat' })).message, /its aud does not match/);
  t.regex((await errorOf({})).message, /has no aud/);
  t.is(await errorOf({}, open), undefined);
});

test('idle connections stay open for longer than proxies keep them, or as long as the option says', async (t) => {
  const keepAliveOf = async (options = {}): Promise<string | null> =>
    (await call(await startNode(t, options), '/livez')).headers.get('keep-alive');
  t.is(await keepAliveOf(), 'timeout=125');
  t.is(await keepAliveOf({ idleTimeoutMs: 620_000 }), 'timeout=620');
});
