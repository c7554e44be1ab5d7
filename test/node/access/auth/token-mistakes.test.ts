/** A token that is refused is told what is wrong with it, and a slip in a claim allows nothing. */
import { createHmac } from 'node:crypto';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../../lib/client/index.js';
import type { GivenOptions } from '../../../../lib/config/options.js';
import { call, startNode } from '../../running.js';

const SECRET = 'a secret of more than thirty-two bytes';

function sign(claims: object, alg = 'HS256'): string {
  const payload = { sub: 'ann', exp: Math.floor(Date.now() / 1_000) + 600, ...claims };
  const text = [{ alg }, payload].map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${text}.${createHmac(alg === 'HS512' ? 'sha512' : 'sha256', SECRET)
    .update(text)
    .digest('base64url')}`;
}

async function start(t: ExecutionContext, options: GivenOptions = {}) {
  const node = await startNode(t, { tokenSecret: SECRET, ...options });
  const warnings: string[] = [];
  node.on('warning', (text) => warnings.push(text));
  const answerTo = async (token: string): Promise<string> =>
    (await call(node, `/v1/history/room?token=${encodeURIComponent(token)}`)).body.error?.message ?? 'allowed';
  return { warnings, answerTo };
}

test('a refusal names the claim, the algorithm, or what is left around the token', async (t) => {
  const { answerTo } = await start(t);
  for (const [token, message] of [
    [sign({ sub: 42 }), /its sub must be a string, not a number/],
    [sign({ sub: null }), /its sub must be a string, not null/],
    [sign({ sub: undefined }), /it has no sub/],
    [sign({ sub: 'a\nb' }), /sub is not valid/],
    [sign({ exp: '2030-01-01' }), /its exp must be a number of seconds/],
    [sign({ iat: '1' }), /its iat must be a number of seconds/],
    [sign({ channels: 'room' }), /its channels must be a list, .* not a string/],
    [sign({ channels: { sub: 'room' } }), /sub and pub in its channels must be lists/],
    [sign({ channels: [7] }), /each pattern in its channels must be a string/],
    [sign({}, 'HS512'), /algorithm \(alg\) is "HS512", and this node accepts HS256$/],
    [sign({}, 'RS256'), /is "RS256"/],
    [sign({}, 'none'), /is "none"/],
    [`b'${sign({})}'`, /Python's bytes/],
    [`"${sign({})}"`, /in quotes/],
    [`Bearer ${sign({})}`, /begins with "Bearer"/],
    [JSON.stringify({ token: sign({}) }), /it is JSON/],
    ['undefined', /three parts/],
  ] as const)
    t.regex(await answerTo(token), message);
});

test('a refusal blames the API key only if the caller may have sent one', async (t) => {
  const { url } = await startNode(t, { tokenSecret: SECRET, apiKey: 'an API key of more than thirty-two bytes' });
  for (const transport of ['websocket', 'sse'] as const) {
    const client = connect(url, { token: 'undefined', transports: [transport] });
    t.teardown(() => client.close());
    await t.throwsAsync(client.ready(), { code: 'unauthorized', message: /the token is not valid: .*three parts/ });
  }
  const response = await fetch(`${url}/v1/history/room`, { headers: { authorization: 'Bearer wrong' } });
  t.regex(await response.text(), /the API key is wrong/);
});

test('a slip in the claim channels allows no shared channel, and the refusal names the claim', async (t) => {
  const { answerTo, warnings } = await start(t);
  for (const claims of [{}, { channel: ['room'] }, { Channels: ['room'] }, { channels: null }])
    t.regex(await answerTo(sign(claims)), /allows no shared channel; list it in the claim channels/);
  t.not(await answerTo(sign({ channels: { subscribe: ['room'] } })), 'allowed');
  t.regex(warnings.join(), /"subscribe" .* only sub and pub count/);
});

test('a token for an audience is refused, unless the node was given that audience', async (t) => {
  const token = sign({ aud: 'shop', channels: ['room'] });
  t.regex(await (await start(t)).answerTo(token), /names an audience.*--token-audience/);
  t.regex(await (await start(t, { tokenAudience: ['chat'] })).answerTo(token), /for another application/);
  t.is(await (await start(t, { tokenAudience: ['shop'] })).answerTo(token), 'allowed');
});

test('with tokenRequireChannels, a token without the claim is refused', async (t) => {
  const { answerTo } = await start(t, { tokenRequireChannels: true });
  t.regex(await answerTo(sign({})), /it has no claim channels/);
  t.regex(await answerTo(sign({ channel: ['room'] })), /no claim channels/);
  t.regex(await answerTo(sign({ channels: null })), /no claim channels/);
  t.is(await answerTo(sign({ channels: ['room'] })), 'allowed');
});
