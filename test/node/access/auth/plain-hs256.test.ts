/** The shortcut for HS256 must give the verdict of jose's `jwtVerify`, or leave the token to it. */
import { createHmac } from 'node:crypto';
import test from 'ava';
import { type JWTPayload, jwtVerify, UnsecuredJWT } from 'jose';
import { stripValidSignature } from '../../../../lib/node/access/auth/plain-hs256.js';

const SECRET = 'a-secret-with-ü-that-is-long-enough';
const CHECKS = {
  algorithms: ['HS256'],
  requiredClaims: ['sub', 'exp'],
  issuer: 'app',
  clockTolerance: 5,
  currentDate: new Date(1_000_000),
};
const CLAIMS = { sub: 'alice', iss: 'app', exp: 2_000 };

const encode = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString('base64url');
const sign = (text: string, secret = SECRET): string =>
  `${text}.${createHmac('sha256', secret).update(text).digest('base64url')}`;
const HEADER = encode({ alg: 'HS256', typ: 'JWT' });
const UNSIGNED = `${HEADER}.${encode(CLAIMS)}`;

/** The text with one character replaced, added or deleted, at each place. */
function editsOf(text: string): string[] {
  const edits: string[] = [];
  for (let at = 0; at <= text.length; at++)
    for (const other of ['', ...'AB_+=. \nÁŁ'])
      edits.push(text.slice(0, at) + other + text.slice(at + 1), text.slice(0, at) + other + text.slice(at));
  return edits.filter((edit) => edit !== text);
}

async function verdictOf(verify: () => Promise<{ payload: JWTPayload }>): Promise<unknown> {
  return verify().then(({ payload }) => payload, String);
}

test('signed tokens get the same claims or the same error as from jose', async (t) => {
  const values = [undefined, null, '', '2000', [], 994, 995, 996, 1_005, 1_006];
  const changed = ['sub', 'iss', 'exp', 'nbf', 'iat'].flatMap((name) =>
    values.map((value) => ({ ...CLAIMS, [name]: value })),
  );
  const texts = [CLAIMS, null, [], 'text', ...changed].map((claims) => `${HEADER}.${encode(claims)}`);
  for (const text of texts) t.not(stripValidSignature(sign(text), SECRET), null);
  for (const token of [...texts, ...editsOf(UNSIGNED)].map((text) => sign(text))) {
    const verified = stripValidSignature(token, SECRET);
    if (verified === null) continue;
    const expected = await verdictOf(() => jwtVerify(token, Buffer.from(SECRET), CHECKS));
    t.deepEqual(await verdictOf(async () => UnsecuredJWT.decode(verified, CHECKS)), expected, token);
  }
});

test('a changed token, another secret and any other header are left to jose', (t) => {
  const headers = [{ alg: 'none' }, { alg: 'HS512' }, { alg: 'RS256' }, { alg: 'HS256', crit: ['b64'], b64: false }];
  const tokens = [
    ...editsOf(sign(UNSIGNED)),
    ...headers.map((header) => sign(`${encode(header)}.${encode(CLAIMS)}`)),
    sign(UNSIGNED, 'another secret'),
    `${UNSIGNED}.`,
    new UnsecuredJWT(CLAIMS).encode(),
  ];
  t.deepEqual(
    tokens.filter((token) => stripValidSignature(token, SECRET) !== null),
    [],
  );
});
