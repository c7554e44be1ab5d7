/** What an app is likely to try first either works or is explained. */
import test from 'ava';
import { connect, publisher } from '../../lib/client/index.js';
import { TokenSource } from '../../lib/client/token-source.js';
import { startNode, until } from '../node/running.js';

test('clients, subscriptions and publishers have a tag, so that Vue and Alpine do not proxy them', async (t) => {
  const { url } = await startNode(t);
  const [client, out] = [connect(url), publisher(url)];
  for (const each of [client, out, client.subscribe('a'), client.subscribe({ match: 'a*' })])
    t.is(Object.prototype.toString.call(each), '[object halod]');
  await Promise.all([client.close(), out.close()]);
});

test('an API key may end with a newline, and one of two lines is refused without being quoted', async (t) => {
  const key = 'k'.repeat(32);
  const { url } = await startNode(t, { apiKey: key });
  for (const open of [connect, publisher]) {
    t.throws(() => open(url, { apiKey: `${key}\n${key}` }), { message: 'apiKey must be one line' });
  }
  const client = connect(url, { apiKey: `${key}\n`, transports: ['websocket'] });
  t.teardown(() => client.close());
  t.like(await client.publish('a', 1), { channel: 'a' });
});

test('the error for a wrong result of getToken names its type, and not its content', async (t) => {
  const source = new TokenSource(() => ({ token: 'secret' }) as never);
  await source.request(t.fail, ({ message }) => t.is(message, 'getToken did not return a token string, but object'));
});

test('a node warns of a pattern among the channels of a group', async (t) => {
  const node = await startNode(t);
  const warnings: string[] = [];
  node.on('warning', (warning) => warnings.push(warning));
  const headers = { 'content-type': 'application/json' };
  const { status } = await fetch(`${node.url}/v1/groups/g`, { method: 'PUT', headers, body: '{"channels":["a*"]}' });
  t.is(status, 200);
  await until(() => warnings.some((warning) => warning.includes('name of one channel')), 'the warning');
});

test('outside a browser, the error for a path mentions server rendering', (t) => {
  t.throws(() => connect('/halod'), { message: /a path works only in a browser, not in server rendering/ });
});
