/** Options from flags, the environment, a config file and `createNode`. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { completeOptions } from '../../lib/config/complete.js';
import { DEFAULTS, environmentName, OPTIONS, OptionError } from '../../lib/config/options.js';
import { resolveOptions } from '../../lib/config/resolve.js';
import { CHANNELS_DEFAULTS } from '../../lib/core/log/options.js';
import { coreOptions } from '../../lib/node/lifecycle/core-options.js';
import type { Identity } from '../../lib/node/peers/identity.js';

const resolve = (flags: Record<string, unknown>, environment: Record<string, string> = {}, configFile?: string) =>
  resolveOptions({
    launcher: flags['host'] === '0.0.0.0' || String(flags['advertise']).includes('example') ? 'start' : 'dev',
    flags: new Map(Object.entries(flags)),
    environment,
    configFile,
  });

async function withFile<T>(content: string, use: (path: string) => Promise<T>): Promise<T> {
  const directory = await mkdtemp(join(tmpdir(), 'halod-options-'));
  try {
    const path = join(directory, 'halod.json');
    await writeFile(path, content);
    return await use(path);
  } finally {
    await rm(directory, { recursive: true });
  }
}

const rejects = (
  t: { throwsAsync: (p: Promise<unknown>, e: object) => Promise<unknown> },
  promise: Promise<unknown>,
  message: RegExp,
) => t.throwsAsync(promise, { instanceOf: OptionError, message });

test('without any settings, every option has its default', async (t) => {
  const { options, json } = await resolve({});
  t.deepEqual(options, DEFAULTS);
  t.false(json);
});

test('every option has a name, a default of its kind and a help text without a full stop', (t) => {
  for (const spec of OPTIONS) {
    t.regex(spec.name, /^[a-z]+(-[a-z]+)*$/);
    t.regex(spec.help, /[^.]$/);
    t.is(spec.kind.type === 'flag', spec.placeholder === '', spec.name);
    t.notThrows(() => completeOptions({ [spec.key]: spec.default }), spec.name);
  }
  t.is(new Set(OPTIONS.map((spec) => spec.name)).size, OPTIONS.length);
  t.is(new Set(OPTIONS.map((spec) => environmentName(spec.name))).size, OPTIONS.length);
});

test('a flag wins over the environment, the environment over the file, the file over the default', async (t) => {
  await withFile('{"port": 1, "zone": "file", "cluster": "file", "history": 7, "json": true}', async (path) => {
    const environment = { HALOD_PORT: '2', HALOD_ZONE: 'environment', HALOD_CONFIG: path };
    const { options, json } = await resolve({ port: '3' }, environment);
    t.like(options, { port: 3, zone: 'environment', cluster: 'file', history: 7, copies: DEFAULTS.copies });
    t.true(json);
  });
});

test('an unknown name is an error that suggests the nearest name, wherever it is given', async (t) => {
  await rejects(
    t,
    resolve({}, { HALOD_PROT: '1' }),
    /unknown option HALOD_PROT in the environment; did you mean HALOD_PORT\?/,
  );
  await withFile('{"hisotry": 5}', (path) =>
    rejects(t, resolve({}, {}, path), /unknown option hisotry in .*; did you mean history\?/),
  );
  t.throws(() => completeOptions({ seed: ['a'] } as never), {
    instanceOf: OptionError,
    message: /did you mean seeds\?/,
  });
  // not an option either, although every object has this property
  t.throws(() => completeOptions({ constructor: 1 } as never), { instanceOf: OptionError });
});

test('variables that Kubernetes sets for services named halod and halod-… are not mistaken for options', async (t) => {
  const { options } = await resolve(
    {},
    {
      HALOD_PORT: 'tcp://10.0.0.1:7400',
      HALOD_PORT_7400_TCP: 'tcp://10.0.0.1:7400',
      HALOD_PORT_7400_TCP_ADDR: '10.0.0.1',
      HALOD_SERVICE_HOST: '10.0.0.1',
      HALOD_SERVICE_PORT_HTTP: '7400',
      HALOD_LB_SERVICE_HOST: '10.0.0.2',
      HALOD_LB_SERVICE_PORT: '80',
      HALOD_LB_PORT: 'tcp://10.0.0.2:80',
      HALOD_LB_PORT_80_TCP: 'tcp://10.0.0.2:80',
      HALOD_LB_PORT_80_TCP_PROTO: 'tcp',
      HALOD_LB_PORT_80_TCP_PORT: '80',
      HALOD_MY_DNS_PORT_53_UDP_ADDR: '10.0.0.3',
    },
  );
  t.deepEqual(options, DEFAULTS);
  await rejects(t, resolve({}, { HALOD_LB_PORT: '80' }), /unknown option HALOD_LB_PORT/);
  await rejects(t, resolve({}, { HALOD_PROT: 'tcp://10.0.0.1:80' }), /did you mean HALOD_PORT\?/);
});

test('an empty variable counts as not set', async (t) => {
  t.is((await resolve({}, { HALOD_PORT: '' })).options.port, DEFAULTS.port);
});

test('the error for an invalid value says what is valid', async (t) => {
  await rejects(t, resolve({ port: '70000' }), /--port: "70000" is not a whole number from 0 to 65535/);
  await rejects(t, resolve({ port: '7400x' }), /--port/);
  await rejects(t, resolve({ slots: '1000' }), /--slots: "1000" is not a power of two/);
  await rejects(t, resolve({ 'when-short': 'perhaps' }), /one of auto, accept, refuse/);
  await rejects(t, resolve({}, { HALOD_HISTORY_AGE: 'soon' }), /HALOD_HISTORY_AGE: "soon" is not a time/);
  await rejects(t, resolve({ 'history-memory': '8MiB' }), /a size from 16MiB to 64GiB/);
  await rejects(t, resolve({ cluster: '' }), /--cluster: the name must not be empty/);
  await rejects(t, resolve({ cluster: 'a\u0007b' }), /without control characters/);
  await rejects(t, resolve({ advertise: '10.0.0.5:7400' }), /--advertise: .* is not a URL/);
  await rejects(t, resolve({ seed: [''] }), /--seed/);
});

test('the value of a secret is never part of an error', async (t) => {
  const error = await t.throwsAsync(resolve({ 'api-key': 'hush\n' }), { instanceOf: OptionError });
  t.false(error!.message.includes('hush'));
});

test('sizes and times are read with their units', async (t) => {
  const { options } = await resolve({
    'history-bytes': '2MiB',
    'history-memory': '1.5GiB',
    'history-age': '90s',
    'drain-timeout': '1.5m',
  });
  t.like(options, {
    historyBytes: 2 * 1_024 * 1_024,
    historyMemory: 1.5 * 1_024 ** 3,
    historyAgeMs: 90_000,
    drainTimeoutMs: 90_000,
  });
  t.is((await resolve({ 'history-age': '5' })).options.historyAgeMs, 5_000);
});

test('the core gets the history options, whose defaults are the same as its own', async (t) => {
  const identity = { id: 'a', publicKey: new Uint8Array(), generation: 1 } as unknown as Identity;
  const { rules, keyLimits, ...rest } = coreOptions(DEFAULTS, identity, '').channels;
  // the first rule is for the channels in which sources and groups keep their positions
  t.deepEqual({ ...rest, rules: rules?.slice(1), keyLimits: keyLimits?.slice(1) }, CHANNELS_DEFAULTS);
  const { options } = await resolve({ history: 7, 'history-bytes': '2KiB', 'history-memory': '64MiB' });
  t.like(coreOptions(options, identity, '').channels, {
    history: { messages: 7, bytes: 2_048 },
    historyBytesPerNode: 64 * 1_024 ** 2,
  });
});

test('seeds may be given by repeated flags, or separated by commas', async (t) => {
  t.deepEqual((await resolve({ seed: ['a:1', 'b'] })).options.seeds, ['a:1', 'b']);
  t.deepEqual((await resolve({}, { HALOD_SEED: 'a:1, b' })).options.seeds, ['a:1', 'b']);
});

test('secrets may be given by repeated flags or as lines of a file, and may contain commas', async (t) => {
  t.deepEqual((await resolve({ 'api-key': ['new, key', 'old, key'] })).options.apiKey, ['new, key', 'old, key']);
  t.deepEqual((await resolve({}, { HALOD_API_KEY: 'one, key' })).options.apiKey, ['one, key']);
  await withFile('new secret\r\nold secret\n', async (path) => {
    t.deepEqual((await resolve({ 'token-secret-file': path })).options.tokenSecret, ['new secret', 'old secret']);
  });
  await rejects(t, resolve({ 'api-key': new Array(5).fill('one of five') }), /1 to 4 secrets/);
});

test('a node with an empty secret does not start, because it would be unprotected', async (t) => {
  for (const name of ['cluster-secret', 'api-key', 'token-secret']) {
    await rejects(t, resolve({ [name]: [''] }), new RegExp(`--${name}: the secret is empty`));
    const variable = environmentName(name);
    await rejects(t, resolve({}, { [variable]: '' }), new RegExp(`${variable}: the secret is empty`));
  }
});

test('a secret must have at least 8 bytes, or 16 if other machines can reach the node', async (t) => {
  await rejects(t, resolve({ 'api-key': 'seven c' }), /--api-key: a secret must have at least 8 bytes/);
  await rejects(t, resolve({ 'token-secret': ['long enough', 'short'] }), /--token-secret: .*8 bytes/);
  const secrets = { 'cluster-secret': 'a'.repeat(16), 'api-key': 'b'.repeat(16), 'token-secret': 'c'.repeat(16) };
  await rejects(t, resolve({ host: '0.0.0.0', ...secrets, 'api-key': 'b'.repeat(15) }), /--api-key: .*16 bytes/);
  t.is((await resolve({ host: '0.0.0.0', ...secrets })).options.host, '0.0.0.0');
});

test('a secret may come from a file, without the final line break', async (t) => {
  await withFile('hush hush\n', async (path) => {
    t.deepEqual((await resolve({ 'cluster-secret-file': path })).options.clusterSecret, ['hush hush']);
    t.deepEqual((await resolve({}, { HALOD_API_KEY_FILE: path })).options.apiKey, ['hush hush']);
    await rejects(t, resolve({ 'api-key': 'a', 'api-key-file': path }), /given twice/);
    await rejects(t, resolve({ 'api-key-file': `${path}.none` }), /--api-key-file: ENOENT/);
  });
  await withFile('\n', (path) => rejects(t, resolve({ 'api-key-file': path }), /is empty/));
  await rejects(t, resolve({}, { HALOD_API_KEY_FILE: '' }), /the name of a file is missing/);
});

test('a secret given by a flag wins over a file named in the environment', async (t) => {
  const { options } = await resolve({ 'api-key': ['mine alone'] }, { HALOD_API_KEY_FILE: '/nowhere' });
  t.deepEqual(options.apiKey, ['mine alone']);
});

test('a config file that is not an object of options is an error', async (t) => {
  for (const content of ['[]', 'null', '{', '"port"'])
    await withFile(content, (path) => rejects(t, resolve({}, {}, path), /--config/));
  await rejects(t, resolve({}, {}, '/nowhere/halod.json'), /--config: .*ENOENT/);
});

test('a node that other machines can reach requires its secrets, or --insecure', async (t) => {
  const missing = /you must also set: --cluster-secret, --api-key, --token-secret; .*--insecure/;
  await rejects(t, resolve({ host: '0.0.0.0' }), missing);
  await rejects(t, resolve({ 'admin-port': '0', 'admin-host': '0.0.0.0' }), /^--admin-host: other machines/);
  t.is((await resolve({ host: '0.0.0.0', insecure: true })).options.host, '0.0.0.0');
  for (const host of ['127.0.0.1', '127.8.8.8', 'localhost', '::1']) t.is((await resolve({ host })).options.host, host);
});

test('a node behind a proxy on its own machine requires its secrets too', async (t) => {
  const advertise = 'https://halod.example.com';
  await rejects(t, resolve({ host: '127.0.0.1', advertise }), /--advertise: other machines can reach https.*--api-key/);
  t.is((await resolve({ advertise, insecure: true })).options.advertise, advertise);
  for (const local of ['http://localhost:8080', 'http://[::1]:8080', 'http://127.0.0.1:8080']) {
    t.is((await resolve({ advertise: local })).options.advertise, local);
  }
});

test('--token-jwks requires the audience and the issuer of the tokens', async (t) => {
  const all = { 'token-jwks': 'keys.json', 'token-audience': ['chat'], 'token-issuer': 'https://issuer.example' };
  await rejects(t, resolve({ 'token-jwks': 'keys.json' }), /--token-audience and --token-issuer must be set/);
  await rejects(t, resolve({ ...all, 'token-issuer': undefined }), /--token-jwks: --token-issuer must be set/);
  t.like((await resolve(all)).options, { tokenAudience: ['chat'], tokenIssuer: 'https://issuer.example' });
});

test('an origin is a scheme and a host, with optional stars', async (t) => {
  const origins = ['https://example.com', 'https://*.example.com:8443', 'capacitor://localhost', '*'];
  t.deepEqual((await resolve({ origin: origins })).options.origins, origins);
  for (const origin of ['example.com', 'https://example.com/path', 'https://']) {
    await rejects(t, resolve({ origin: [origin] }), /--origin: .* is not an origin/);
  }
});

test('the default of acks is lowered if there are fewer copies, but a given acks must not exceed copies', async (t) => {
  t.is((await resolve({ copies: '1' })).options.acks, 1);
  t.is((await resolve({ copies: '5' })).options.acks, 2);
  await rejects(t, resolve({ copies: '2', acks: '3' }), /--acks: 3 must not exceed copies \(2\)/);
});

test('createNode takes times in milliseconds and refuses text where a number belongs', (t) => {
  t.is(completeOptions({ historyAgeMs: 5_000 }).historyAgeMs, 5_000);
  t.throws(() => completeOptions({ historyAgeMs: '5s' as never }), { instanceOf: OptionError });
  t.throws(() => completeOptions({ port: 1.5 }), { instanceOf: OptionError });
  t.throws(() => completeOptions({ relay: 'perhaps' as never }), { instanceOf: OptionError });
  t.notThrows(() => completeOptions({ port: undefined as never }));
});
