/** Files and values as people save and type them give the same result as the clean form, or an error that names the cause. */

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { readChannelPatterns } from '../../lib/config/channel-rules.js';
import { completeOptions } from '../../lib/config/complete.js';
import type { NodeOptions } from '../../lib/config/options.js';
import { resolveOptions } from '../../lib/config/resolve.js';
import { readTime } from '../../lib/config/time.js';
import { Certificate } from '../../lib/node/process/tls/certificate.js';
import { testWithOpenssl } from '../needs.js';
import { Authority } from '../node/process/tls/certificates.js';

const ENCODINGS: readonly ((text: string) => Buffer)[] = [
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\ufeff${text}`),
  (text) => Buffer.from(`\ufeff\ufeff${text}`),
  (text) => Buffer.from(text.replaceAll('\n', '\r\n')),
  (text) => Buffer.from(text.replaceAll('\n', '\r')),
  (text) => Buffer.from(`\ufeff${text.replaceAll('\n', '\r\n')}`, 'utf16le'),
  (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
];

async function fileWith(t: ExecutionContext, content: string | Buffer): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'halod-typed-'));
  t.teardown(() => rm(directory, { recursive: true }));
  await writeFile(join(directory, 'file'), content);
  return join(directory, 'file');
}

async function resolve(flags: object, environment: Record<string, string> = {}): Promise<NodeOptions> {
  return (await resolveOptions({ launcher: 'dev', flags: new Map(Object.entries(flags)), environment })).options;
}

test('a file in another encoding is refused, with the cause', async (t) => {
  const utf32 = Buffer.from(Uint32Array.from('\ufeffs3cret-s3cret', (char) => char.charCodeAt(0)).buffer);
  for (const content of [Buffer.from('s3cret-Zürich', 'latin1'), Buffer.from('s3cret-s3cret', 'utf16le'), utf32])
    for (const variable of ['HALOD_API_KEY_FILE', 'HALOD_CONFIG'])
      await t.throwsAsync(resolve({}, { [variable]: await fileWith(t, content) }), { message: /save it as UTF-8$/ });
});

test('a file of secrets and a config file may have any encoding, and comments are not secrets', async (t) => {
  for (const encode of ENCODINGS) {
    const keys = await fileWith(t, encode('# rotated in May\n the-new-key \n\n#the-old-key\n// note\nanother-key\n'));
    const config = await fileWith(t, encode('{\n"zone": "Zürich"\n}\n'));
    t.like(await resolve({ 'api-key-file': keys }, { HALOD_CONFIG: config }), {
      apiKey: ['the-new-key', 'another-key'],
      zone: 'Zürich',
    });
  }
});

test('a mistake in a file is named, and the secret in it is not quoted', async (t) => {
  for (const [variable, content, cause] of [
    ['HALOD_API_KEY_FILE', '#s3cret-s3cret', /only comments/],
    ['HALOD_API_KEY_FILE', '\n"s3cret-s3cret"', /line 2: .*quotes/],
    ['HALOD_API_KEY_FILE', 's3cret-s3cret # new', /comment/],
    ['HALOD_API_KEY_FILE', 'API_KEY=s3cret-s3cret', /without NAME=/],
    ['HALOD_API_KEY_FILE', 's3cret-s3cret\u200b', /invisible/],
    ['HALOD_CONFIG', `{"api-key": 's3cret-s3cret'}`, /not valid JSON.*double quotes/],
    ['HALOD_CONFIG', '{"api-key": "s3cret//s3cret",\n// note\n"port": 1}', /line 2; .*no comments/],
    ['HALOD_CONFIG', '{\n"api-key": "s3cret-s3cret",\n}', /line 3; .*trailing commas/],
    ['HALOD_CONFIG', '{"data": "C:\\data"}', /single backslash/],
    ['HALOD_CONFIG', '{"relay": true, "port": 1e3,\n"history": NaN}', /not valid JSON/],
    ['HALOD_CONFIG', 'api-key: s3cret-s3cret', /not valid JSON/],
    ['HALOD_CONFIG', '{"port": 1\n"api-key": "s3cret-s3cret"}', /not valid JSON at line 2/],
  ] as const) {
    const error = await t.throwsAsync(resolve({}, { [variable]: await fileWith(t, content) }), { message: cause });
    t.notRegex(error.message, /s3cret/);
  }
});

test('what an env file leaves in a variable is dropped or refused', async (t) => {
  t.like(await resolve({}, { HALOD_PORT: '7401\r', HALOD_RELAY: 'True', HALOD_API_KEY: 'some-long-key\n' }), {
    port: 7401,
    relay: true,
    apiKey: ['some-long-key'],
  });
  for (const [value, cause] of [
    ['"/x"', /quotes/],
    ["'/x'", /quotes/],
    ['/x # disk', /comment/],
    ['~/x', /shell/],
    ['/$(POD_NAME)', /variable/],
  ] as const) {
    await t.throwsAsync(resolve({}, { HALOD_DATA: value }), { message: cause });
  }
});

test('lists, sizes, times and addresses may be spelt in several ways', async (t) => {
  t.deepEqual((await resolve({ seed: ['a, b,', 'c'] })).seeds, ['a', 'b', 'c']);
  t.deepEqual((await resolve({}, { HALOD_SEED: 'a,b,' })).seeds, ['a', 'b']);
  await t.throwsAsync(resolve({ seed: [''] }), { message: /empty/ });
  for (const [text, minutes] of [
    ['1.1h', 66],
    ['2.3H', 138],
    ['90 min', 90],
    ['1h30m', 90],
    ['1w', 10_080],
  ] as const) {
    t.is((await resolve({ 'history-age': text })).historyAgeMs, minutes * 60_000, text);
  }
  for (const text of ['1M', '1h30', '1,5h'])
    await t.throwsAsync(resolve({ 'history-age': text }), { message: /--history-age/ });
  for (const [text, bytes] of [
    ['4.1MB', 4_100_000],
    ['256Mi', 2 ** 28],
    ['2 KiB', 2_048],
  ] as const) {
    t.is((await resolve({ 'history-bytes': text })).historyBytes, bytes, text);
  }
  t.is(completeOptions({ advertise: 'http://localhost:1/чат ' }).advertise, 'http://localhost:1/%D1%87%D0%B0%D1%82');
  t.is(completeOptions({ historyAge: '2h' }).historyAgeMs, 7_200_000);
  t.deepEqual(readChannelPatterns({ a: { historyAgeMs: 5_000 } }), readChannelPatterns({ a: { historyAge: '5s' } }));
});

test('a point in time is accepted only if it means the same everywhere', (t) => {
  const noon = Date.UTC(2026, 11, 25, 12);
  for (const same of [
    noon,
    noon / 1_000,
    `${noon / 1_000}`,
    new Date(noon),
    '2026-12-25T12:00Z',
    '2026-12-25 13:00:00+01',
    '2026-12-25T06:30-0530',
    new Date(noon).toUTCString(),
    String(new Date(noon)),
  ]) {
    t.is(readTime(same, 'before', noon), noon, String(same));
  }
  t.is(readTime('2026-12-25', 'before', noon), Date.UTC(2026, 11, 25));
  for (const unclear of [
    20_261_225,
    '20261225',
    '202612251200',
    '01.12.2026',
    '12/01/2026',
    'Dec 25',
    '2026-12-25 12:00',
    '2026-02-30',
    '',
    null,
  ]) {
    t.throws(() => readTime(unclear, 'before', noon), { code: 'bad-request' }, String(unclear));
  }
});

testWithOpenssl('TLS files may have any encoding, and one that cannot be used is named with the cause', async (t) => {
  const authority = await Authority.make(t);
  const [files, other] = [await authority.issue('a'), await authority.issue('b')];
  const open = async (changes: object): Promise<void> => {
    const certificate = new Certificate({ ...files, tlsCa: '', mutualTls: false, ...changes }, () => undefined);
    await certificate.open();
    certificate.close();
  };
  const [cert, key] = [await readFile(files.tlsCert, 'utf8'), await readFile(files.tlsKey, 'utf8')];
  for (const encode of ENCODINGS)
    await open({ tlsCert: await fileWith(t, encode(cert)), tlsKey: await fileWith(t, encode(key)) });
  for (const [changes, message] of [
    [{ tlsKey: await fileWith(t, '') }, /--tls-key: .*no private key/],
    [{ tlsCa: await fileWith(t, '\n') }, /--tls-ca: .*no certificate/],
    [{ tlsKey: other.tlsKey }, /--tls-key: .*does not belong/],
    [{ tlsCert: files.tlsKey, tlsKey: files.tlsCert }, /--tls-cert: .*no certificate/],
    [{ tlsCert: await fileWith(t, cert.slice(0, 200)) }, /--tls-cert: .*cut off/],
    [
      { tlsCert: await fileWith(t, Buffer.from(cert.replace(/-.*-/g, ''), 'base64')) },
      /--tls-cert: could not read a PEM file/,
    ],
    [{ tlsCert: await fileWith(t, cert.replace(/^/gm, '  ')) }, /--tls-cert: .*indented/],
    [{ tlsKey: await fileWith(t, key.replaceAll('\n', '\n\n')) }, /--tls-key: .*empty lines/],
    [{ tlsKey: await fileWith(t, key.replaceAll('PRIVATE', 'ENCRYPTED PRIVATE')) }, /--tls-key: .*encrypted/],
  ] as const) {
    await t.throwsAsync(open(changes), { message });
  }
});
