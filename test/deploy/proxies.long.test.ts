/** The example configurations for nginx and Caddy, with the real proxies in front of real nodes. `.ci/run` installs both. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { freePort } from '../../bench/harness/servers.js';
import { readChannel } from '../compat/stored.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { call, post, startCluster, TestSocket, TestStream, until } from '../node/running.js';
import { CLIENT_PATHS, PRIVATE_PATHS } from './paths.js';
import { CADDY, NGINX, NGINX_FOR_APPS, startProxy } from './proxies.js';

/** How many messages are published during a drain depends on the machine. */
const MESSAGES_MAX = 10_000;
const KEEPING_ALL = { history: 2 * MESSAGES_MAX, historyBytes: 16 << 20 };

for (const proxy of [NGINX, CADDY, NGINX_FOR_APPS]) {
  testsThatNeed(findProgram(proxy.program), `install ${proxy.program}`)(
    `${proxy.fileName} passes on every path for clients, and no private one`,
    async (t) => {
      const server = createServer((_, response) => response.writeHead(204).end()).listen(0, '127.0.0.1');
      t.teardown(() => server.close());
      await once(server, 'listening');
      const site = await startProxy(t, proxy, [{ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }]);
      const prefix = proxy === NGINX_FOR_APPS ? '/halod' : '';
      for (const path of CLIENT_PATHS) t.is((await fetch(site.url + prefix + path)).status, 204, path);
      for (const path of PRIVATE_PATHS) t.is((await fetch(site.url + prefix + path)).status, 404, path);
      for (const name of ['..%2Fws', '%2e%2E%2fws', 'a%2F..%2F.%2e%2Fstate/b', `..%2F..%2F${prefix && '..%2F'}livez`])
        t.is((await fetch(`${site.url}${prefix}/v1/locate/${name}`)).status, 404, name);
      for (const path of ['/v1/history/a..b', '/v1/poll?channel=../a'])
        t.is((await fetch(site.url + prefix + path)).status, 204, path);
      if (proxy !== NGINX_FOR_APPS) return;
      server.close().closeAllConnections();
      t.is((await fetch(`${site.url}/events`)).status, 502);
      t.is((await fetch(`${site.url}/events`, { headers: { accept: 'text/event-stream' } })).status, 200);
    },
  );

  testsThatNeed(findProgram(proxy.program), `install ${proxy.program}`)(
    `a page of another origin can see the 502 of ${proxy.fileName}`,
    async (t) => {
      const site = await startProxy(t, proxy, [{ url: `http://127.0.0.1:${await freePort()}` }]);
      const url = `${site.url}${proxy === NGINX_FOR_APPS ? '/halod' : ''}/v1/publish`;
      const origin = 'https://app.example';
      const { status, headers } = await fetch(url, { method: 'POST', headers: { origin } });
      const allowed = ['origin', 'credentials'].map((name) => headers.get(`access-control-allow-${name}`));
      t.deepEqual([status, ...allowed], [502, origin, 'true']);
    },
  );
}

for (const proxy of [NGINX, CADDY]) {
  const testIfInstalled = testsThatNeed(findProgram(proxy.program), `install ${proxy.program}`);

  testIfInstalled(
    `${proxy.program} forwards messages to streams and WebSockets without buffering, and blocks the private paths`,
    async (t) => {
      const site = await startProxy(
        t,
        proxy,
        await startCluster(t, 2, { relay: true, insecure: true, trustProxy: ['loopback'] }),
      );
      const stream = await TestStream.open(t, `${site.url}/v1/subscribe?channel=room:1`, {
        accept: 'text/event-stream',
      });
      const socket = await new TestSocket(t, `${site.url}/v1/ws?user=alice&channel=room:1`).opened();
      // one of the two is for the user's own channel
      await socket.waitFor('subscribed', 2);
      await until(() => stream.events.some(({ event }) => event === 'subscribed'), 'the subscription of the stream');
      t.is((await post(site, '/v1/publish', { channel: 'room:1', data: 'hi' })).status, 200);
      t.is((await socket.waitFor('message')).data, 'hi');
      await until(() => stream.messages.length > 0, 'the message on the stream');
      t.is((await call(site, '/v1/history/room%3A1')).body.messages.length, 1);
      t.is((await post(site, '/v1/drain', {})).status, 404);
    },
  );

  testIfInstalled(
    `while a node leaves, publishes that are retried through ${proxy.program} with the same id are stored only once`,
    async (t) => {
      const nodes = await startCluster(t, 3, { ...KEEPING_ALL, relay: true, insecure: true, trustProxy: ['loopback'] });
      const site = await startProxy(t, proxy, nodes);
      const ids: string[] = [];
      const publish = async (): Promise<void> => {
        const id = `m${ids.length}`;
        ids.push(id);
        const statuses: number[] = [];
        while (statuses.at(-1) !== 200) {
          statuses.push((await post(site, '/v1/publish', { channel: 'room:1', data: 'hi', id })).status);
          // a proxy may answer 502 if it has chosen the node that stopped, but it must go on choosing the others
          if (statuses.filter((status) => status === 502).length > 100 || statuses.length > 10_000)
            throw new Error(`${id} is refused every time, last with ${statuses.at(-1)}`);
        }
      };
      let isGone = false;
      const closed = nodes[2]!.close().then(() => {
        isGone = true;
      });
      while (!isGone && ids.length < MESSAGES_MAX) await Promise.all([publish(), publish(), publish(), publish()]);
      await closed;
      // the port of the node is closed now, so the proxy must choose another node
      for (let i = 0; i < 20; i++) await Promise.all([publish(), publish(), publish(), publish()]);
      const { messages } = await readChannel(site, 'room:1');
      t.deepEqual(messages.map(({ id }) => id).sort(), ids.sort());
    },
  );
}
