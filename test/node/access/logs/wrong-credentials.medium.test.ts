import test, { type ExecutionContext } from 'ava';
import { SignJWT } from 'jose';
import { type CreateNodeOptions, createNode } from '../../../../lib/node/create-node.js';
import { call } from '../../running.js';

const apiKey = 'k'.repeat(40);
const tokenSecret = 's'.repeat(40);

function sign(secret: string, expiresIn: string): Promise<string> {
  const token = new SignJWT({ sub: 'ann' }).setProtectedHeader({ alg: 'HS256' }).setExpirationTime(expiresIn);
  return token.sign(Buffer.from(secret));
}

/** Sends 25 requests with this credential, and returns the reasons that the node's warnings give. */
async function reasonsFor(t: ExecutionContext, options: CreateNodeOptions, bearer?: string): Promise<string[]> {
  const node = await createNode({ port: 0, apiKey, ...options });
  t.teardown(() => node.close({ drain: false }));
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const headers = bearer === undefined ? {} : { authorization: `Bearer ${bearer}` };
  for (let count = 0; count < 25; count++) await call(node, '/v1/history/room', { headers });
  return warnings.flatMap((text) => /wrong API key or token .*the last one: (.*)/.exec(text)?.[1] ?? []);
}

test('many wrong keys or tokens cause one warning, with the reason', async (t) => {
  const reason = async (options: CreateNodeOptions, bearer: string) => {
    const reasons = await reasonsFor(t, options, bearer);
    t.is(reasons.length, 1);
    return reasons[0]!;
  };
  t.is(await reason({}, 'old'), 'the API key is wrong');
  t.is(await reason({ tokenSecret }, 'old'), 'the API key is wrong, or the token is not valid');
  t.regex(await reason({ tokenSecret }, await sign('o'.repeat(40), '1h')), /not signed with a key/);
  t.regex(await reason({ tokenSecret, tokenRequireChannels: true }, await sign(tokenSecret, '1h')), /channels/);
  t.regex(await reason({ authenticate: () => null }, 'old'), /API key/);
  t.regex(
    await reason(
      { authenticate: () => Promise.reject(Object.assign(new Error('no session'), { retry: false })) },
      'old',
    ),
    /API key/,
  );
});

test('expired and missing tokens, and those that the app accepts, cause none', async (t) => {
  t.deepEqual(await reasonsFor(t, { tokenSecret }, await sign(tokenSecret, '-1h')), []);
  t.deepEqual(await reasonsFor(t, { tokenSecret }), []);
  t.deepEqual(await reasonsFor(t, { authenticate: () => ({ user: 'ann' }) }, 'a-session-id'), []);
});
