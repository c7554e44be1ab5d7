/** Who may open a socket, how much it may send, and how it loses the right. */
import test from 'ava';
import { type CreateNodeOptions, createToken } from '../../../../lib/index.js';
import { startCluster, startNode, until } from '../../running.js';
import { openBy, openPlain, settled, startEcho, startService } from './services.js';

const secret = 'a secret for the tokens of these tests';
const tokenFor = (user: string, sockets?: string[]): Promise<string> =>
  createToken({ user, secret, ...(sockets && { sockets }) });

for (const way of ['plain', 'websocket', 'poll'] as const) {
  test(`${way}: a token must name the socket, and a refused client never reaches the service`, async (t) => {
    const service = await startEcho(t);
    const { url } = await startNode(t, { sockets: service.sockets, tokenSecret: secret });
    t.is(await openPlain(t, url).refusal(), 401);
    for (const sockets of [undefined, [], ['other']])
      t.is(await openBy(t, way, url, { token: await tokenFor('ann', sockets) }).refusal(), 403);
    t.is(service.connections.length, 0);
    for (const sockets of [['service'], ['*']])
      await openBy(t, way, url, { token: await tokenFor('ann', sockets) }).opened();
  });

  test(`${way}: authorize decides, and is asked again at a refresh`, async (t) => {
    const allowed = new Set(['ann', 'bob']);
    const options: CreateNodeOptions = {
      sockets: (await startEcho(t)).sockets,
      authorize: ({ user }, action, name) => action === 'socket' && name === 'service' && allowed.has(user),
    };
    const node = await startNode(t, options);
    t.is(await openBy(t, way, node.url, { user: 'eve' }).refusal(), 403);
    const [ann, bob] = [
      await openBy(t, way, node.url, { user: 'ann' }).opened(),
      await openBy(t, way, node.url, { user: 'bob' }).opened(),
    ];
    allowed.delete('bob');
    await Promise.all([node.refresh('ann'), node.refresh('bob')]);
    t.is((await bob.closed()).code, 4403);
    t.is(await ann.echo('still here'), 'still here');
  });

  test(`${way}: a kick, a disconnect and a revocation on another node close the socket`, async (t) => {
    const service = await startEcho(t);
    const [node, other] = await startCluster(t, 2, { sockets: service.sockets, tokenSecret: secret });
    const open = async (user: string) => openBy(t, way, node!.url, { token: await tokenFor(user, ['service']) });
    const [ann, bob, cy, di] = await Promise.all(
      ['ann', 'bob', 'cy', 'di'].map(async (user) => (await open(user)).opened()),
    );
    await Promise.all([
      other!.kick('ann', 'service', { for: '1m' }),
      other!.disconnect('bob'),
      other!.revoke({ user: 'cy' }),
      other!.kick('di', 'room'),
    ]);
    t.is(node!.stats.tunnels, 1);
    t.deepEqual(
      await Promise.all([ann!, bob!, cy!].map(async (each) => (await each.closed()).code)),
      [4403, 4403, 4401],
    );
    t.is(await di!.echo('still here'), 'still here');
    t.is(await (await open('ann')).refusal(), 403);
    await until(() => service.connections.filter((socket) => !socket.destroyed).length === 1);
  });

  test(`${way}: a user who sends too fast has to wait`, async (t) => {
    const service = await startService(t, (socket) => socket.resume());
    const node = await startNode(t, { sockets: service.sockets, tokenSecret: secret, userByteRate: 10_000 });
    const client = await openBy(t, way, node.url, { token: await tokenFor('ann', ['service']) }).opened();
    client.socket.send('a');
    await until(() => node.stats.tunnelBytesIn === 1);
    for (let i = 0; i < 16; i++) client.socket.send(Buffer.alloc(65_536));
    t.true((await settled(() => node.stats.tunnelBytesIn)) < 4 * 65_536);
    t.false(client.isClosed);
  });
}

test('each socket counts as a connection of its user until it is closed', async (t) => {
  const node = await startNode(t, { sockets: (await startEcho(t)).sockets, tokenSecret: secret, userConnections: 2 });
  const open = async (user: string) => openBy(t, 'plain', node.url, { token: await tokenFor(user, ['service']) });
  const first = await (await open('ann')).opened();
  await (await open('ann')).opened();
  t.is(await (await open('ann')).refusal(), 429);
  await (await open('bob')).opened();
  first.socket.close();
  await until(() => node.stats.tunnels === 2);
  await (await open('ann')).opened();
  t.is(await (await open('ann')).refusal(), 429);
});

test('with tokens and authorize, both must allow the socket', async (t) => {
  const options: CreateNodeOptions = {
    sockets: (await startEcho(t)).sockets,
    tokenSecret: secret,
    authorize: ({ user }) => user === 'ann',
  };
  const { url } = await startNode(t, options);
  t.is(await openBy(t, 'plain', url, { token: await tokenFor('ann') }).refusal(), 403);
  t.is(await openBy(t, 'plain', url, { token: await tokenFor('bob', ['service']) }).refusal(), 403);
  await openBy(t, 'plain', url, { token: await tokenFor('ann', ['service']) }).opened();
});

test('where tokens decide, a client that the app knows by its cookie still needs one', async (t) => {
  const options: CreateNodeOptions = {
    sockets: (await startEcho(t)).sockets,
    tokenSecret: secret,
    authenticate: () => ({ user: 'ann' }),
  };
  t.is(await openPlain(t, (await startNode(t, options)).url).refusal(), 403);
});

test('a login alone opens no socket, and neither do public channels', async (t) => {
  const { sockets } = await startEcho(t);
  for (const options of [
    { authenticate: () => ({ user: 'ann' }), usersMay: ['read:*', 'publish:*'] },
    { anonymous: ['*'] },
  ]) {
    const node = await startNode(t, { sockets, ...options });
    node.on('warning', () => undefined);
    t.is(await openPlain(t, node.url, '').refusal(), 403);
    t.is(node.stats.tunnels, 0);
  }
});

test('an open node lets no page of another site open a socket', async (t) => {
  const node = await startNode(t, { sockets: (await startEcho(t)).sockets });
  for (const origin of ['https://other.example', 'null'])
    t.is(await openPlain(t, node.url, '', { origin }).refusal(), 403, origin);
  await openPlain(t, node.url, '', { origin: node.url }).opened();
});
