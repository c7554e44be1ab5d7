/** Nodes behind one public name, each with its own path prefix, which the proxy removes. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, request as send } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { connect, type TransportName } from '../../../../lib/client/index.js';
import { createNode, type Node } from '../../../../lib/index.js';
import { until } from '../../running.js';

/** Forwards /0/… to `ports[0]`, and /1/… to `ports[1]`. */
async function startProxy(t: ExecutionContext): Promise<{ url: string; ports: string[] }> {
  const ports: string[] = [];
  const forward = ({ url, method, headers }: IncomingMessage) => {
    const [, index, path] = /^\/(\d)(.*)$/.exec(url!)!;
    return send({ host: '127.0.0.1', port: ports[Number(index)], path: path!, method: method!, headers });
  };
  const server = createServer((request, response) => {
    const forwarded = forward(request);
    forwarded.on('response', (answer) => {
      response.writeHead(answer.statusCode!, answer.headers);
      answer.pipe(response);
    });
    forwarded.on('error', () => response.destroy());
    response.on('close', () => forwarded.destroy());
    request.pipe(forwarded);
  });
  server.on('upgrade', (request, client) => {
    const forwarded = forward(request).end();
    forwarded.on('upgrade', ({ rawHeaders }, node, head) => {
      const headers = rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`)).join('');
      client.write(`HTTP/1.1 101 Switching Protocols\r\n${headers}\r\n`);
      client.write(head);
      client.pipe(node).pipe(client);
      client.on('error', () => node.destroy()).on('close', () => node.destroy());
      node.on('error', () => client.destroy()).on('close', () => client.destroy());
    });
    forwarded.on('error', () => client.destroy()).on('response', () => client.destroy());
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, ports };
}

async function startBehindProxy(t: ExecutionContext): Promise<Node[]> {
  const { url, ports } = await startProxy(t);
  const nodes: Node[] = [];
  for (const index of [0, 1]) {
    const server = createServer().listen(0, '127.0.0.1');
    await once(server, 'listening');
    ports.push(String((server.address() as AddressInfo).port));
    const seeds = nodes.map((node) => node.url);
    // on a given server, nodes use the path /halod
    const node = await createNode({ server, insecure: true, advertise: `${url}/${index}/halod`, seeds });
    t.teardown(async () => {
      await node.close({ drain: false });
      server.close().closeAllConnections();
    });
    nodes.push(node);
  }
  await until(() => nodes.every(({ core }) => core.cluster().nodes.filter((n) => n.state === 'alive').length === 2));
  return nodes;
}

for (const transport of ['websocket', 'sse', 'poll'] satisfies TransportName[]) {
  test(`over ${transport}: a client is sent to the path of the node that serves it best`, async (t) => {
    const nodes = await startBehindProxy(t);
    // for each node, a user that it serves best
    const names = Array.from({ length: 100 }, (_, i) => `user${i}`);
    const users = nodes.map(({ url }) => names.find((name) => nodes[0]!.core.homeOf(`@${name}`).url === url)!);
    for (const user of users) {
      const client = connect(nodes[0]!.url, { user, transports: [transport] });
      t.teardown(() => client.close());
      const got: unknown[] = [];
      client.on('message', (m) => got.push(m.data));
      await client.ready();
      await client.publish(`@${user}`, 'hi');
      await until(() => got.length > 0, `the message for ${user}`);
      t.deepEqual(got, ['hi']);
      const home = nodes[users.indexOf(user)]!;
      t.true(home.stats.clientsAccepted + home.stats.httpRequests > 0, 'the right node serves the user');
    }
  });
}
