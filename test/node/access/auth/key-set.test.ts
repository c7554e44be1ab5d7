/** Tokens that an issuer signs, and the published keys with which a node checks them (`--token-jwks`). */
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { exportJWK, generateKeyPair, type JWK, type JWTPayload, SignJWT } from 'jose';
import { CLOSE } from '../../../../lib/base/errors.js';
import { KEY_SET_TIMES, KeySet } from '../../../../lib/node/access/auth/key-set.js';
import { call, post, startNode, TestSocket, until } from '../../running.js';
import { startWithoutWaiting } from '../../starting.js';

const ISSUER = 'https://issuer.example';
const AUDIENCE = 'chat';

interface Key {
  readonly jwk: JWK;
  readonly sign: (claims: JWTPayload) => Promise<string>;
}

async function makeKey(kid: string): Promise<Key> {
  const { publicKey, privateKey } = await generateKeyPair('ES256', { extractable: true });
  const jwk = { ...(await exportJWK(publicKey)), kid, alg: 'ES256', use: 'sig' };
  const sign = (claims: JWTPayload): Promise<string> =>
    new SignJWT({ sub: 'alice', iss: ISSUER, aud: AUDIENCE, ...claims })
      .setProtectedHeader({ alg: 'ES256', kid })
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(privateKey);
  return { jwk, sign };
}

/** Serves public keys over HTTP, unless `isFailing`. */
class Issuer {
  keys: readonly Key[];
  isFailing = false;
  reads = 0;
  readonly #server: Server;

  constructor(keys: readonly Key[]) {
    this.keys = keys;
    this.#server = createServer((_request, response) => {
      this.reads++;
      response.writeHead(this.isFailing ? 502 : 200).end(JSON.stringify({ keys: this.keys.map(({ jwk }) => jwk) }));
    });
  }

  async listen(t: ExecutionContext): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    t.teardown(() => this.#server.close());
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/keys`;
  }
}

const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` });
const trusted = { tokenAudience: [AUDIENCE], tokenIssuer: ISSUER };

test('a token that the issuer made for another application allows nothing', async (t) => {
  const key = await makeKey('k1');
  const node = await startNode(t, { tokenJwks: await new Issuer([key]).listen(t), ...trusted });
  const status = async (claims: JWTPayload): Promise<number> =>
    (await call(node, '/v1/poll?wait=0', { headers: bearer(await key.sign(claims)) })).status;
  t.is(await status({}), 200);
  t.is(await status({ aud: ['other', AUDIENCE] }), 200);
  t.is(await status({ aud: 'other' }), 401);
  t.is(await status({ iss: 'https://other.example' }), 401);
  t.is(await status({ aud: [] }), 401);
});

test('if the token of an issuer has no `channels` claim, it only allows reading the channel `@user`', async (t) => {
  const key = await makeKey('k1');
  const node = await startNode(t, { tokenJwks: await new Issuer([key]).listen(t), ...trusted });
  const withoutClaim = bearer(await key.sign({}));
  t.is((await call(node, '/v1/history/@alice', { headers: withoutClaim })).status, 200);
  t.is((await call(node, '/v1/history/room', { headers: withoutClaim })).status, 403);
  t.is((await post(node, '/v1/publish', { channel: 'room', data: 1 }, withoutClaim)).status, 403);
  const withClaim = bearer(await key.sign({ channels: ['room'] }));
  t.is((await call(node, '/v1/history/room', { headers: withClaim })).status, 200);
});

test('a token is refused if its HMAC secret is the public key of the issuer', async (t) => {
  const key = await makeKey('k1');
  const node = await startNode(t, { tokenJwks: await new Issuer([key]).listen(t), ...trusted });
  const confused = await new SignJWT({ sub: 'alice', iss: ISSUER, aud: AUDIENCE })
    .setProtectedHeader({ alg: 'HS256', kid: 'k1' })
    .setExpirationTime('1h')
    .sign(new TextEncoder().encode(JSON.stringify(key.jwk)));
  t.is((await call(node, '/v1/poll?wait=0', { headers: bearer(confused) })).status, 401);
});

test('a node does not start if it cannot read its key set file', async (t) => {
  await t.throwsAsync(startNode(t, { tokenJwks: '/no/such/file', ...trusted }), { message: /--token-jwks: .*ENOENT/ });
});

test('a node that has not reached its issuer asks clients to try again, and warns the operator', async (t) => {
  const key = await makeKey('k1');
  const issuer = new Issuer([key]);
  issuer.isFailing = true;
  const { node, warnings } = startWithoutWaiting(t, { tokenJwks: await issuer.listen(t), ...trusted });
  await until(() => warnings.length > 0 && node.url !== '' && node.state === 'serving');
  t.regex(warnings[0]!, /it answered 502; clients with a token must try again/);
  const token = await key.sign({});
  const reply = await call(node, '/v1/poll?wait=0', { headers: bearer(token) });
  t.is(reply.status, 503);
  t.like(reply.body.error, { code: 'unavailable', retry: true });
  const socket = new TestSocket(t, `${node.url}/v1/ws?token=${token}`);
  t.is((await socket.waitForClose()).code, CLOSE.draining, 'so the client tries again');
});

const HOUR_MS = 3_600_000;

async function startKeySet(t: ExecutionContext, issuer: Issuer) {
  const clock = { now: Date.parse('2001-09-09') };
  const warnings: string[] = [];
  const removed: string[] = [];
  const keySet = new KeySet(await issuer.listen(t), {
    now: () => clock.now,
    warn: (text) => warnings.push(text),
    onRemoved: (ids) => removed.push(...ids),
  });
  await keySet.refresh();
  const find = (kid: string) => keySet.keysFor({ alg: 'ES256', kid });
  return { keySet, clock, warnings, removed, find };
}

test('while the issuer cannot be reached, the last keys stay valid for a day', async (t) => {
  const issuer = new Issuer([await makeKey('k1')]);
  const { keySet, clock, warnings, find } = await startKeySet(t, issuer);
  issuer.isFailing = true;
  clock.now += 23 * HOUR_MS;
  await keySet.refresh();
  t.is((await find('k1')).length, 1);
  t.regex(warnings[0]!, /tokens are checked with the last keys until 2001-/);
  await t.throwsAsync(find('new'), { code: 'unavailable' }, 'it may be a new key');
  clock.now += HOUR_MS;
  await keySet.refresh();
  await t.throwsAsync(find('k1'), { code: 'unavailable' });
  t.regex(warnings[1]!, /a day old/);
  issuer.isFailing = false;
  // a token may now make the node read the keys again
  clock.now += KEY_SET_TIMES.onDemandMs;
  t.is((await find('k1')).length, 1);
  t.is(warnings.length, 3, 'one more when the keys can be read again');
});

test('a key that the issuer removes stops working at the next refresh, and is reported', async (t) => {
  const [first, second] = [await makeKey('k1'), await makeKey('k2')];
  const issuer = new Issuer([first, second]);
  const { keySet, clock, removed, find } = await startKeySet(t, issuer);
  const [{ id } = { id: '' }] = await find('k1');
  issuer.keys = [second];
  await keySet.refresh();
  t.deepEqual(removed, [id]);
  await t.throwsAsync(find('k1'), { code: 'unavailable' }, 'it might be a key that was added a moment ago');
  clock.now += KEY_SET_TIMES.onDemandMs;
  t.deepEqual(await find('k1'), []);
  t.is((await find('k2')).length, 1);
});

test('a key removed while the issuer could not be reached for days is reported too', async (t) => {
  const [first, second] = [await makeKey('k1'), await makeKey('k2')];
  const issuer = new Issuer([first, second]);
  const { keySet, clock, removed } = await startKeySet(t, issuer);
  issuer.isFailing = true;
  clock.now += 48 * HOUR_MS;
  await keySet.refresh();
  issuer.isFailing = false;
  issuer.keys = [second];
  await keySet.refresh();
  t.is(removed.length, 1);
});

test('a node does not read the key set again for each token with an unknown key', async (t) => {
  const issuer = new Issuer([await makeKey('k1')]);
  const { clock, find } = await startKeySet(t, issuer);
  for (let i = 0; i < 50; i++) await t.throwsAsync(find(`unknown ${i}`), { code: 'unavailable' });
  t.is(issuer.reads, 1);
  issuer.keys = [await makeKey('k2')];
  clock.now += KEY_SET_TIMES.onDemandMs;
  t.is((await find('k2')).length, 1, 'a new key is found before the next regular refresh');
  t.is(issuer.reads, 2);
});

test('an empty set withdraws the last key, and clients try again until there is a new one', async (t) => {
  const issuer = new Issuer([await makeKey('k1')]);
  const { keySet, removed, warnings, find } = await startKeySet(t, issuer);
  issuer.keys = [];
  t.true(await keySet.reload());
  t.is(removed.length, 1);
  t.regex(warnings[0]!, /withdrawn 1 of its keys/);
  await t.throwsAsync(find('k1'), { code: 'unavailable' });
  issuer.keys = [await makeKey('k2')];
  await keySet.refresh();
  t.is((await find('k2')).length, 1);
});
