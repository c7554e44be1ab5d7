/** Nodes without secrets, behind an nginx that adds no forwarding headers. */
import { createServer } from 'node:http';
import { createNode } from '../../lib/index.js';
import { PEER_PATH, PEER_SUBPROTOCOL } from '../../lib/wire/peer/handshake.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { call, post, TestSocket, until } from '../node/running.js';
import { startWithoutWaiting } from '../node/starting.js';
import { type ExampleProxy, NGINX, startProxy } from './proxies.js';

const testWithNginx = testsThatNeed(findProgram('nginx'), 'install nginx');
const MESSAGE = { channel: 'news', data: 1 };
const WEBSOCKETS =
  'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade";';

function nginxWith(settings: string): ExampleProxy {
  const siteOf = (port: number, node?: string): string =>
    `server { listen 127.0.0.1:${port}; location / { proxy_pass http://${node}; ${settings} } }`;
  return { ...NGINX, configure: (_, port, [node]) => NGINX.configure(siteOf(port, node), port, []) };
}

testWithNginx(
  'behind the defaults of nginx, a visitor of an embedded node can only read shared channels',
  async (t) => {
    const node = await createNode({ port: 0, slots: 16, centrifugo: true });
    t.teardown(() => node.close({ drain: false }));
    const site = await startProxy(t, nginxWith(''), [node.on('warning', () => undefined)]);

    t.is((await call(site, '/v1/history/news')).status, 200);
    t.is((await call(site, '/v1/history/@alice?user=alice')).status, 403);
    t.is((await post(site, '/v1/publish', MESSAGE)).status, 401);
    for (const path of ['/metrics', '/v1/backup', '/v1/channels', '/v1/cluster'])
      t.is((await call(site, path)).status, 401, path);
    for (const path of ['/api/publish', '/v1/drain']) t.is((await post(site, path, {})).status, 401, path);
  },
);

testWithNginx('a visitor cannot connect to an embedded node as another node', async (t) => {
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
  t.teardown(() => void server.close());
  for (const place of [{ server }, { port: 0 }]) {
    const node = await createNode({ ...place, slots: 16, authenticate: () => null });
    t.teardown(() => node.close({ drain: false }));
    const site = await startProxy(t, nginxWith(WEBSOCKETS), [node]);
    const url = node.url.replace(new URL(node.url).origin, site.url);

    await new TestSocket(t, `${url}/v1/ws?channel=news`).waitFor('connected');
    const link = new TestSocket(t, url + PEER_PATH, [PEER_SUBPROTOCOL]);
    await until(() => link.failure !== undefined);
    t.regex(link.failure!, /403/);
  }
});

testWithNginx('a standalone node with only a token secret warns that visitors could join', async (t) => {
  const { node, warnings } = startWithoutWaiting(t, { tokenSecret: 's'.repeat(32) });
  await until(() => node.state === 'serving');
  await call(await startProxy(t, nginxWith(''), [node]), '/v1/history/news');
  t.regex(warnings.join(), /join the cluster.*--cluster-secret/);
});
