/** A proxy in front of nodes, whose network towards the clients can stall. */

import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';

export class TestLink {
  url = '';
  /** What the nodes have sent during a stall; null at other times. The proxy accepts any amount, so the nodes notice nothing. */
  #buffered: (readonly [client: Socket, chunk: Buffer])[] | null = null;

  /** Each connection goes to the next of these nodes. */
  static async open(t: ExecutionContext, ...nodes: readonly { readonly url: string }[]): Promise<TestLink> {
    const link = new TestLink();
    const sockets: Socket[] = [];
    let accepted = 0;
    const proxy = createServer((client) => {
      const node = connect(Number(new URL(nodes[accepted++ % nodes.length]!.url).port), '127.0.0.1');
      sockets.push(client, node);
      client.on('error', () => {}).pipe(node);
      node.on('error', () => {}).on('close', () => client.end());
      node.on('data', (chunk: Buffer) => link.#buffered?.push([client, chunk]) ?? client.write(chunk));
    }).listen(0, '127.0.0.1');
    t.teardown(() => {
      proxy.close();
      for (const socket of sockets) socket.destroy();
    });
    await once(proxy, 'listening');
    link.url = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    return link;
  }

  stall(): void {
    this.#buffered ??= [];
  }

  resume(): void {
    for (const [client, chunk] of this.#buffered ?? []) client.write(chunk);
    this.#buffered = null;
  }
}
