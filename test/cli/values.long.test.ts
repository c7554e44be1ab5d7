/** Commands pass names and data on unchanged, or refuse them. */

import test from 'ava';
import { testWithOpenssl } from '../needs.js';
import { Authority } from '../node/process/tls/certificates.js';
import { startNode } from '../node/running.js';
import { run, start } from './running.js';

test('delete acts on a channel named . and on no other', async (t) => {
  const node = await startNode(t);
  for (const channel of ['.', 'other']) for (const id of ['..', 'other']) await node.publish(channel, 1, { id });
  t.is((await run(['delete', '.', 'other', '--node', node.url])).code, 0);
  const idsOf = async (channel: string) => (await node.history(channel)).messages.map(({ id }) => id);
  t.deepEqual([await idsOf('.'), await idsOf('other')], [['..'], ['..', 'other']]);
});

test("delete --as leaves another sender's message with that id", async (t) => {
  const node = await startNode(t);
  for (const as of ['ann', 'a&b']) await node.publish('room', 1, { id: 'm', as });
  const result = await run(['delete', 'room', 'm', '--as', 'a&b', '--node', node.url]);
  t.like(result, { code: 0, stdout: 'message m of room is deleted if a&b sent it\n' });
  t.deepEqual(
    (await node.history('room')).messages.map(({ user }) => user),
    ['ann'],
  );
});

test('lines of an open pipe are sent at once, and subscribe prints them as they were written', async (t) => {
  const node = await startNode(t);
  const lines = ['{"id":1234567890123456789}', '"Zürich \u202e"', ...Array<string>(200).fill(`"${'x'.repeat(6_000)}"`)];
  const input = Buffer.from(`\ufeff${lines.join('\r\n')}\r\n`, 'utf16le');
  await node.publish('a', Uint8Array.of(1, 2, 3));
  const reader = start(['subscribe', 'a', '--json', '--after', 'start', '--count', '203', '--node', node.url]);
  t.teardown(() => reader.kill('SIGKILL'));
  t.regex(await reader.line(() => true), /"data":"AQID","encoding":"base64"/);
  const writer = start(['publish', 'a', '-', '--node', node.url], { input, staysOpen: true });
  t.teardown(() => writer.kill('SIGKILL'));
  const printed = (await reader.ended).stdout.trim().split('\n').slice(1);
  t.deepEqual(
    printed.map((line) => /"data":(.*),"position"/.exec(line)?.[1]),
    lines.map((line) => line.replace('\u202e', '\\u202e')),
  );
});

test('publish refuses input that is not text, and says how much it has sent', async (t) => {
  const node = await startNode(t);
  for (const encoding of ['latin1', 'utf16le'] as const) {
    const input = Buffer.from(encoding === 'latin1' ? 'Bern\nZürich\n' : 'Bern\nChur\n', encoding);
    const { code, stderr } = await run(['publish', 'a', '-', '--node', node.url], { input });
    t.is(code, 1);
    t.regex(stderr, new RegExp(`line ${encoding === 'latin1' ? 2 : 1} is not text in UTF-8.*; 0 lines sent`));
  }
  t.deepEqual((await node.history('a')).messages, []);
});

test('publish takes any line ending and joined files, and names a line that is not JSON', async (t) => {
  const node = await startNode(t);
  const input = Buffer.from('1\r\n\ufeff2\r{Bern}\n"a\u2028b"\r');
  const { stderr } = await run(['publish', 'a', '-', '--node', node.url], { input });
  t.regex(stderr, /line 3 is not valid JSON/);
  t.deepEqual(
    (await node.history('a')).messages.map(({ data }) => data),
    [1, 2, '{Bern}', 'a\u2028b'],
  );
});

test('publish skips blank lines unless they are text, and still counts them', async (t) => {
  const node = await startNode(t);
  const input = '1\n\n \r\n{Bern}\n\n';
  t.regex((await run(['publish', 'json', '-', '--node', node.url], { input })).stderr, /line 4 is not valid JSON/);
  await run(['publish', 'text', '-', '--text', '--node', node.url], { input });
  const dataOf = async (channel: string) => (await node.history(channel)).messages.map(({ data }) => data);
  t.deepEqual(await dataOf('json'), [1, '{Bern}']);
  t.deepEqual(await dataOf('text'), ['1', '', ' ', '{Bern}', '']);
});

testWithOpenssl(
  'commands trust --tls-ca, say when the API key is missing, and print the time that they revoke until',
  async (t) => {
    const authority = await Authority.make(t);
    const node = await startNode(t, {
      ...(await authority.issue('a')),
      apiKey: 'some-long-key',
      tokenSecret: 'some-long-secret',
    });
    const revoke = ['revoke', '--before', '2025-12-25 13:00+01', '--node', node.url];
    const trusting = ['--tls-ca', authority.file];
    const key = ['--api-key', 'some-long-key'];
    await node.publish('a', 'hello');
    const [plain, untrusted, keyless, done, read] = await Promise.all([
      run(['status', '--node', node.url.replace('https', 'http')]),
      run(revoke),
      run([...revoke, ...trusting]),
      run([...revoke, ...trusting, ...key]),
      run(['subscribe', 'a', '--last', '1', '--count', '1', '--node', node.url, ...trusting, ...key]),
    ]);
    t.regex(plain.stderr, /use https/);
    t.regex(untrusted.stderr, /--tls-ca/);
    t.regex(keyless.stderr, /API key .*missing; give it with --api-key/);
    t.regex(done.stdout, /until 2025-12-25T12:00:00.000Z are revoked/);
    t.regex(read.stdout, /hello/);
  },
);
