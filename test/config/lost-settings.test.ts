/** A setting that keeps clients out never opens a door by getting lost. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { Environment } from '../../lib/config/environment.js';
import { addEnvironment, resolveOptions } from '../../lib/config/resolve.js';
import { createNode } from '../../lib/node/create-node.js';
import { call } from '../node/running.js';

const SECRET = 'a secret of sufficient length';
const LINE = `HALOD_TOKEN_SECRET=${SECRET}`;

async function fileWith(t: ExecutionContext, content: string | Buffer): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'halod-settings-'));
  t.teardown(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, 'file'), content);
  return join(folder, 'file');
}

/** The variables that `node --env-file` makes of this file. */
async function environmentOf(t: ExecutionContext, content: string | Buffer): Promise<Environment> {
  const args = [`--env-file=${await fileWith(t, content)}`, '--print', 'JSON.stringify(process.env)'];
  return JSON.parse((await promisify(execFile)(process.execPath, args)).stdout);
}

async function warningsOf(environment: Environment, flags: object = {}, configFile?: string): Promise<string> {
  const { warnings } = await resolveOptions({
    launcher: 'dev',
    flags: new Map(Object.entries(flags)),
    environment,
    configFile,
  });
  return warnings.join('\n');
}

for (const [what, content] of Object.entries({
  'a byte order mark': `\ufeff${LINE}\r\n`,
  'a byte order mark and export': `\ufeffexport ${LINE}\n`,
  'a byte order mark and a comment': `\ufeff# secrets\n${LINE}\n`,
  'a byte order mark and an empty line': `\ufeff\n${LINE}\n`,
  'a byte order mark that was converted twice': `ï»¿${LINE}\n`,
  'a line without a value': `[production]\n${LINE}\n`,
}))
  test(`an env file with ${what} keeps its secret`, async (t) => {
    const { given } = await addEnvironment({}, await environmentOf(t, content));
    t.deepEqual(given.tokenSecret, [SECRET]);
  });

test('a variable in a comment after a byte order mark stays a comment', async (t) => {
  t.deepEqual((await addEnvironment({}, await environmentOf(t, '\ufeff# HALOD_INSECURE=true\n'))).given, {});
});

test('a line with a colon in place of = is refused without showing its secret', async (t) => {
  await t.throwsAsync(addEnvironment({}, { [`HALOD_TOKEN_SECRET: ${SECRET}\nPORT`]: '1' }), {
    message: 'HALOD_TOKEN_SECRET: write HALOD_TOKEN_SECRET=… in the env file',
  });
});

test('an env file in UTF-16 is refused', async (t) => {
  const environment = await environmentOf(t, Buffer.from(`\ufeff${LINE}\r\n`, 'utf16le'));
  await t.throwsAsync(addEnvironment({}, environment), { message: /UTF-16.*save it as UTF-8/ });
});

test('a variable that was appended to the last line of an env file is refused', async (t) => {
  await t.throwsAsync(warningsOf(await environmentOf(t, `DATABASE=shop${LINE}\n`)), {
    message: 'HALOD_TOKEN_SECRET is part of the value of DATABASE; put it on a line of its own',
  });
  t.is(await warningsOf({ npm_lifecycle_script: 'HALOD_PORT=1 node a && MY_HALOD_PORT=1 node b' }), '');
});

test('an undefined option does not hide the secret in the environment', async (t) => {
  const { given } = await addEnvironment({ tokenSecret: undefined as never }, { HALOD_TOKEN_SECRET: SECRET });
  t.deepEqual(given.tokenSecret, [SECRET]);
});

test('an empty variable or flag stops the start if the node would let in more, and false means none', async (t) => {
  for (const name of ['ANONYMOUS', 'AUTH_URL', 'TOKEN_JWKS', 'PUBLISH_URL', 'ADMIN_PORT', 'MUTUAL_TLS']) {
    await t.throwsAsync(warningsOf({ [`HALOD_${name}`]: '' }), { message: new RegExp(`^HALOD_${name}: is empty`) });
    t.is(await warningsOf({ [`HALOD_${name}`]: 'false' }), '');
  }
  await t.throwsAsync(warningsOf({}, { 'publish-url': '' }), { message: /^--publish-url: is empty/ });
  await t.throwsAsync(warningsOf({}, {}, ''), { message: /^--config: is empty/ });
  await t.throwsAsync(warningsOf({ HALOD_CONFIG: '' }), { message: /^HALOD_CONFIG: is empty/ });
  await t.throwsAsync(warningsOf({}, {}, await fileWith(t, '{"publish-url": ""}')), {
    message: /publish-url: is empty/,
  });
  t.is(await warningsOf({ HALOD_TOKEN_JWKS: '', HALOD_ANONYMOUS: '', HALOD_TOKEN_SECRET: SECRET }), '');
});

test('a hook or option of an app that is undefined stops the start, and false means none', async (t) => {
  const narrowing = ['use', 'authorize', 'onPublish', 'channels', 'publishUrl'];
  for (const name of [...narrowing, 'authenticate', 'tokenSecret', 'apiKey']) {
    await t.throwsAsync(createNode({ port: 0, [name]: undefined }), { name: 'OptionError', message: /is empty/ }, name);
    await (await createNode({ port: 0, [name]: false })).close();
  }
  for (const name of ['origins', 'tokenAudience', 'tokenIssuer'])
    await t.throwsAsync(createNode({ port: 0, tokenSecret: SECRET, [name]: undefined }), { message: /is empty/ }, name);
  await t.throwsAsync(createNode({ port: 0, tokenSecret: `${undefined}` }), { message: /missing variable/ });
  await t.throwsAsync(createNode({ port: 0, onPublish: null as never }), { message: /^onPublish: is empty/ });
});

test('a node that stays closed without a secret starts', async (t) => {
  const lost = { tokenSecret: undefined, apiKey: undefined, clusterSecret: undefined } as object;
  const node = await createNode({ port: 0, anonymous: false, ...lost });
  t.teardown(() => node.close());
  t.is((await call(node, '/v1/history/news')).status, 401);
});

test('a repeated key gets a warning', async (t) => {
  const config = await fileWith(t, '{"anonymous": false, "channels": {"a": {}, "b": {}}, "anonymous": true}');
  t.regex(await warningsOf({}, {}, config), /^\S+ has the key "anonymous" twice[^\n]*$/);
});

test('ordinary settings get no warning', async (t) => {
  const config = await fileWith(t, '{"zone": "\\"zone\\": {", "channels": {"a": {"keys": 1}, "b": {"keys": 1}}}');
  const environment = { HALOD_TOKEN_SECRET: SECRET, HALOD_ANONYMOUS: 'false', HALOD_SEED: '', NEXT_AUTH_URL: 'x' };
  t.is(await warningsOf(environment, { 'token-require-channels': true }, config), '');
});
