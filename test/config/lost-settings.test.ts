/** A setting that keeps clients out is never lost without a word. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { Environment } from '../../lib/config/environment.js';
import { lostSettings } from '../../lib/config/lost-settings.js';
import { addEnvironment, resolveOptions } from '../../lib/config/resolve.js';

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
  const { warnings } = await resolveOptions({ flags: new Map(Object.entries(flags)), environment, configFile });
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

test('a variable that was appended to the last line of an env file gets a warning', async (t) => {
  const warnings = await warningsOf(await environmentOf(t, `DATABASE=shop${LINE}\n`));
  t.regex(warnings, /HALOD_TOKEN_SECRET is part of the value of DATABASE/);
  t.false(warnings.includes(SECRET));
});

test('an undefined option does not hide the secret in the environment', async (t) => {
  const { given } = await addEnvironment({ tokenSecret: undefined as never }, { HALOD_TOKEN_SECRET: SECRET });
  t.deepEqual(given.tokenSecret, [SECRET]);
});

test('an empty or misspelt variable, an empty flag and a repeated key each get a warning', async (t) => {
  for (const name of ['ANONYMOUS', 'AUTH_URL', 'TOKEN_JWKS', 'PUBLISH_URL', 'ORIGIN', 'ADMIN_PORT', 'CONFIG'])
    t.regex(await warningsOf({ [`HALOD_${name}`]: '' }), new RegExp(`HALOD_${name} is empty`));
  for (const name of ['halod_token_secret', 'HALOD-TOKEN-SECRET', 'HALO_TOKEN_SECRET_FILE', 'set HALOD_TOKEN_SECRET'])
    t.regex(await warningsOf({ [name]: SECRET }), /without the option --token-secret.*write HALOD_TOKEN_SECRET$/);
  t.regex(await warningsOf({}, { 'auth-url': '' }), /without the option --auth-url, because it has no value/);
  t.regex(await warningsOf({}, {}, ''), /--config is empty/);
  t.regex(await warningsOf({}, { 'token-require-channels': true }), /has no effect/);
  const config = await fileWith(t, '{"anonymous": false, "channels": {"a": {}, "b": {}}, "anonymous": true}');
  t.regex(await warningsOf({}, {}, config), /^\S+ has the key "anonymous" twice[^\n]*$/);
});

test('ordinary settings get no warning', async (t) => {
  const config = await fileWith(t, '{"zone": "\\"zone\\": {", "channels": {"a": {"keys": 1}, "b": {"keys": 1}}}');
  const environment = { HALOD_TOKEN_SECRET: SECRET, HALOD_ANONYMOUS: 'false', HALOD_SEED: '', NEXT_AUTH_URL: 'x' };
  t.is(await warningsOf(environment, { 'token-require-channels': true }, config), '');
});

test('an app that has forgotten env: true gets a warning, unless the variable opens nothing', (t) => {
  const environment = { HALOD_TOKEN_SECRET: SECRET, HALOD_API_KEY: SECRET };
  const sources = { environment, readsEnvironment: false, isInAppServer: true };
  t.regex([...lostSettings({}, sources)].join('\n'), /^[^\n]*ignores HALOD_TOKEN_SECRET; add `env: true`[^\n]*$/);
  t.deepEqual([...lostSettings({ tokenSecret: SECRET }, sources)], []);
});
