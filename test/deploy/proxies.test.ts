/** The example configurations for nginx and Caddy, with the real proxies in front of real nodes. `.ci/run` installs both. */

import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ExecutionContext } from 'ava';
import type { Node } from '../../lib/node/node.js';
import { findProgram, testsThatNeed } from '../needs.js';
import { call, post, startCluster, TestSocket, TestStream, until } from '../node/running.js';

interface Proxy {
  readonly program: string;
  /** The example configuration for it, in examples/deploy. */
  readonly fileName: string;
  /** Puts the addresses of this test into the text of the example. */
  readonly configure: (example: string, port: number, nodes: readonly string[]) => string;
  readonly args: (directory: string, file: string) => string[];
}

const NGINX: Proxy = {
  program: 'nginx',
  fileName: 'nginx.conf',
  configure(example, port, nodes) {
    const servers = nodes.map((node) => `server ${node} max_fails=1 fail_timeout=5s;`).join(' ');
    const site = example
      .replace(/(server 10\S+ .*;\s+)+/, `${servers}\n`)
      .replace('listen 443 ssl;', `listen 127.0.0.1:${port};`)
      .replace(/ssl_certificate.*;/g, '');
    return `daemon off; pid nginx.pid; error_log stderr; events {} http { access_log off; ${site} }`;
  },
  args: (directory, file) => ['-p', directory, '-c', file],
};

const CADDY: Proxy = {
  program: 'caddy',
  fileName: 'Caddyfile',
  configure: (example, port, nodes) =>
    `{\n  admin off\n  grace_period 100ms\n}\n${example
      .replace('{$SITE:localhost}', `http://127.0.0.1:${port}`)
      .replace(/dynamic a [^}]*:localhost\} 7400 \{[^}]*\}/, `to ${nodes.join(' ')}`)}`,
  args: (_directory, file) => ['run', '--adapter', 'caddyfile', '--config', file],
};

async function freePort(): Promise<number> {
  const server = createServer();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return port;
}

async function startProxy(t: ExecutionContext, proxy: Proxy, nodes: readonly Node[]): Promise<{ url: string }> {
  const directory = await mkdtemp(join(tmpdir(), 'halod-proxy-'));
  const port = await freePort();
  const example = await readFile(`examples/deploy/${proxy.fileName}`, 'utf8');
  const addresses = nodes.map((node) => new URL(node.url).host);
  const file = join(directory, proxy.fileName);
  await writeFile(file, proxy.configure(example, port, addresses));
  const child: ChildProcess = spawn(findProgram(proxy.program)!, proxy.args(directory, file), {
    stdio: 'ignore',
    env: { ...process.env, HOME: directory },
  });
  const ended = new Promise((resolve) => child.once('close', resolve));
  t.teardown(async () => {
    child.kill();
    await ended;
    await rm(directory, { recursive: true });
  });
  const url = `http://127.0.0.1:${port}`;
  let answers = false;
  const ask = async (): Promise<void> => {
    while (!answers && child.exitCode === null) answers = await fetch(url).then(Boolean, () => false);
  };
  void ask();
  await until(() => answers || child.exitCode !== null, `${proxy.program} to answer`);
  t.is(child.exitCode, null, `${proxy.program} refused its configuration`);
  return { url };
}

for (const proxy of [NGINX, CADDY]) {
  const testIfInstalled = testsThatNeed(findProgram(proxy.program), `install ${proxy.program}`);

  testIfInstalled(
    `${proxy.program} forwards messages to streams and WebSockets without buffering, and blocks the private paths`,
    async (t) => {
      const site = await startProxy(t, proxy, await startCluster(t, 2, { relay: true, trustProxy: ['loopback'] }));
      const stream = await TestStream.open(t, `${site.url}/v1/subscribe?channel=room:1`, {
        accept: 'text/event-stream',
      });
      const socket = await new TestSocket(t, `${site.url}/v1/ws?user=alice&channel=room:1`).opened();
      await socket.waitFor('subscribed');
      t.is((await post(site, '/v1/publish', { channel: 'room:1', data: 'hi' })).status, 200);
      t.is((await socket.waitFor('message')).data, 'hi');
      await until(() => stream.messages.length > 0, 'the message on the stream');
      t.is((await call(site, '/v1/history/room%3A1')).body.messages.length, 1);
      for (const path of ['/metrics', '/console', '/v1/peer', '/v1/cluster'])
        t.is((await call(site, path)).status, 404);
      t.is((await post(site, '/v1/drain', {})).status, 404);
    },
  );

  testIfInstalled(
    `while a node leaves, publishes that are retried through ${proxy.program} with the same id are stored only once`,
    async (t) => {
      const nodes = await startCluster(t, 3, { relay: true, trustProxy: ['loopback'] });
      const site = await startProxy(t, proxy, nodes);
      const ids: string[] = [];
      const publish = async (): Promise<void> => {
        const id = `m${ids.length}`;
        ids.push(id);
        // a proxy answers 502 to a publish that reached the node just when it stopped
        while ((await post(site, '/v1/publish', { channel: 'room:1', data: 'hi', id })).status !== 200);
      };
      let isGone = false;
      const closed = nodes[2]!.close().then(() => {
        isGone = true;
      });
      while (!isGone) await Promise.all([publish(), publish(), publish(), publish()]);
      // the port of the node is closed now, so the proxy must choose another node
      for (let i = 0; i < 20; i++) await publish();
      await closed;
      const { messages } = (await call(site, '/v1/history/room%3A1?limit=1000')).body;
      t.deepEqual(messages.map((message: { id: string }) => message.id).sort(), ids.sort());
    },
  );
}
